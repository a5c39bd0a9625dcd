use std::os::unix::fs::PermissionsExt;

use super::*;

const FEW: NonZeroU32 = NonZeroU32::new(10).expect("it is not zero");

#[test]
fn only_the_same_password_matches() {
    let stored = HashedPassword::with_rounds("correct horse", FEW).expect("random numbers");
    assert!(stored.matches("correct horse"));
    assert!(!stored.matches("correct horse ") && !stored.matches(""));
    let again = HashedPassword::with_rounds("correct horse", FEW).expect("random numbers");
    assert_ne!(again.hash, stored.hash, "each has its own salt");
}

#[test]
fn the_file_is_private_and_has_no_password() {
    let dir = tempfile::tempdir().expect("the temporary directory is writable");
    let file = dir.path().join("password");
    let missing = HashedPassword::read(&file).expect_err("there is none").to_string();
    assert!(missing.contains("set one: cluster-monitor password"), "{missing}");
    for password in ["correct horse", "another one"] {
        let stored = HashedPassword::with_rounds(password, FEW).expect("random numbers");
        stored.write(&file).expect("the directory is writable");
        assert_eq!(HashedPassword::read(&file).unwrap(), stored);
        let text = fs::read_to_string(&file).expect("it was written");
        assert!(text.starts_with("pbkdf2-sha256 10 ") && !text.contains(password), "{text}");
    }
    let set_mode = |mode| fs::set_permissions(&file, fs::Permissions::from_mode(mode));
    set_mode(0o640).expect("it is ours");
    assert!(
        HashedPassword::read(&file)
            .expect_err("a group reads it")
            .to_string()
            .contains("chmod 600")
    );
    set_mode(0o600).expect("it is ours");
    for damaged in ["", "pbkdf2-sha256 0 AAAA AAAA", "pbkdf2-sha256 4000000000 AAAA AAAA"] {
        fs::write(&file, damaged).expect("it is ours");
        assert!(HashedPassword::read(&file).expect_err(damaged).to_string().contains("damaged"));
    }
}
