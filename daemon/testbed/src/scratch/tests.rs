use super::*;

#[test]
fn dropping_the_owner_deletes_the_directory_and_its_contents() {
    let scratch = Scratch::new("scratch-test").expect("the system has a temporary directory");
    let path = scratch.path().to_owned();
    fs::create_dir(path.join("inner")).expect("the temporary directory is writable");
    fs::write(path.join("inner/file"), "content").expect("the temporary directory is writable");
    drop(scratch);
    assert!(!path.exists());
}

#[test]
fn directories_of_one_process_have_different_paths() {
    let (one, two) = (Scratch::new("scratch-twice"), Scratch::new("scratch-twice"));
    let path = |made: &io::Result<Scratch>| made.as_ref().ok().map(|s| s.path().to_owned());
    assert_ne!(path(&one), path(&two));
}
