use super::*;

#[test]
fn links_lead_to_the_selected_files() {
    let contents = Contents::select(&Needs::default(), &[]);
    let shell = fs::canonicalize("/bin/sh").unwrap();
    assert!(contents.files.contains(&shell), "{shell:?}");
    // Each file is reachable under the names that programs use to open it.
    for path in ["/bin/sh", "/etc/localtime", "/lib64/ld-linux-x86-64.so.2"] {
        let mut path = PathBuf::from(path);
        if !path.exists() {
            continue;
        }
        while !contents.files.contains(&path) {
            let directory = fs::canonicalize(path.parent().unwrap()).unwrap();
            let link = directory.join(path.file_name().unwrap());
            let target = contents.links.get(&link).cloned();
            path = if contents.files.contains(&link) {
                link
            } else {
                directory.join(target.unwrap_or_else(|| panic!("{} is missing", link.display())))
            };
        }
    }
    assert!(contents.size() > 1 << 20);
    let volatile = |path: &PathBuf| is_volatile(path);
    assert!(!contents.files.iter().any(volatile));
}

#[test]
fn small_files_take_a_whole_page_of_any_size() {
    let files = ["/etc/passwd", "/etc/group"].map(PathBuf::from).into();
    let contents = Contents { files, links: BTreeMap::new() };
    assert_eq!(contents.size_in_pages_of(65_536), 2 * 65_536);
    let getconf = std::process::Command::new("getconf").arg("PAGESIZE").output().unwrap();
    let page = String::from_utf8(getconf.stdout).unwrap().trim().parse().unwrap();
    assert_eq!(contents.size(), contents.size_in_pages_of(page));
}
