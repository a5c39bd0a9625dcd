use std::fs;

use super::*;

struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Self {
        let dir =
            std::env::temp_dir().join(format!("clusterd-files-{name}-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a temporary directory");
        Self(dir)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn a_run_directory_is_locked_by_one_daemon() {
    let scratch = Scratch::new("lock");
    let first = Lock::take(&scratch.0).expect("not locked");
    let text = Lock::take(&scratch.0).expect_err("locked").to_string();
    assert!(text.starts_with("another clusterd is running: it holds "), "{text}");
    let pid = fs::read_to_string(scratch.0.join("clusterd.lock")).expect("the file exists");
    assert_eq!(pid.trim(), std::process::id().to_string());
    drop(first);
    Lock::take(&scratch.0).expect("not locked");
}

#[test]
fn a_key_file_must_exist_and_be_long_enough() {
    let scratch = Scratch::new("key");
    let path = scratch.0.join("authkey");
    let source = KeySource::File(path.clone());
    let text = secret(&source).expect_err("not there").to_string();
    assert!(text.starts_with("cannot read key file ") && text.contains("authkey"), "{text}");
    fs::write(&path, [7; 127]).expect("writable");
    let text = secret(&source).expect_err("too short").to_string();
    assert!(text.ends_with("authkey: 127 bytes, at least 128 are needed"), "{text}");
    fs::write(&path, [7; 1000]).expect("writable");
    assert_eq!(secret(&source).expect("long enough"), [7; 128]);
}

#[test]
fn a_missing_file_is_named() {
    let text = read("the configuration", Path::new("/nowhere/cluster.conf"))
        .expect_err("not there")
        .to_string();
    let start = "cannot read the configuration /nowhere/cluster.conf: No such file";
    assert!(text.starts_with(start), "{text}");
}

#[test]
fn another_user_cannot_hold_the_lock() {
    let scratch = Scratch::new("public-lock");
    let path = scratch.0.join("clusterd.lock");
    // The file of an older daemon that has ended, locked by a process that could open it.
    fs::write(&path, format!("{}\n", i32::MAX)).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    let _other = Flock::lock(File::open(&path).unwrap(), FlockArg::LockExclusive).unwrap();
    let _lock = Lock::take(&scratch.0).unwrap();
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    // An older daemon that still runs keeps its lock.
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    assert!(matches!(Lock::take(&scratch.0), Err(StartError::Running(_))));
}
