//! The shared object exports exactly the symbols and versions of the original libraries.
//!
//! These are listed in `abi/*.txt`. If Debian's libraries are installed, the lists are checked
//! against them.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use cluster_abi::install::{LIBRARIES, built};

/// Types, names and versions of the symbols that an object defines.
fn symbols(object: &Path) -> BTreeSet<String> {
    let run = Command::new("nm")
        .args(["--dynamic", "--defined-only", "--with-symbol-versions"])
        .arg(object)
        .output()
        .expect("binutils are installed");
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
    let text = String::from_utf8(run.stdout).expect("symbol names are UTF-8");
    // Version nodes are not symbols, but some linkers list them.
    let symbol = |line: &str| Some(line.split_once(' ')?.1.to_owned());
    text.lines().filter_map(symbol).filter(|symbol| !symbol.starts_with("A ")).collect()
}

fn checked_in(library: &str) -> BTreeSet<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("abi").join(format!("{library}.txt"));
    let text = std::fs::read_to_string(path).expect("every library has a list");
    text.lines().map(str::to_owned).collect()
}

#[test]
fn the_library_exports_exactly_the_original_symbols() {
    let all: BTreeSet<String> = LIBRARIES.iter().flat_map(|library| checked_in(library)).collect();
    let ours = symbols(&built().expect("cargo has built the library"));
    let missing: Vec<_> = all.difference(&ours).collect();
    assert!(missing.is_empty(), "missing: {missing:#?}");
    let extra: Vec<_> = ours.difference(&all).collect();
    assert!(extra.is_empty(), "no original has: {extra:#?}");
}

#[test]
fn symbol_lists_match_the_installed_originals() {
    let mut compared = 0;
    for library in LIBRARIES {
        let path = Path::new("/usr/lib/x86_64-linux-gnu").join(library);
        if path.is_file() {
            // Corosync 3.1.10 and earlier lack this version.
            let released = |all: BTreeSet<String>| {
                all.into_iter().filter(|it| !it.ends_with("VOTEQUORUM_1.1")).collect::<Vec<_>>()
            };
            assert_eq!(released(symbols(&path)), released(checked_in(library)), "{library}");
            compared += 1;
        }
    }
    println!("{compared} of {} originals are installed here", LIBRARIES.len());
}
