use std::path::PathBuf;

use super::*;

fn secret(letter: u8) -> ClusterKey {
    ClusterKey::new(&[letter; 128]).expect("not empty")
}

fn keys(current: u8, next: Option<u8>) -> Keys {
    let name = |letter: u8| format!("key file /{}", char::from(letter));
    Keys {
        authkey: None,
        current: secret(current),
        next: next.map(secret),
        from: (name(current), next.map(name).unwrap_or_default()),
    }
}

fn node() -> NodeId {
    NodeId::new(1).expect("not zero")
}

#[test]
fn both_key_files_are_read_and_an_invalid_one_is_named() {
    let dir = std::env::temp_dir().join(format!("clusterd-keys-{}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    let write = |name: &str, bytes: &[u8]| -> PathBuf {
        let path = dir.join(name);
        std::fs::write(&path, bytes).unwrap();
        path
    };
    let (one, two) = (write("one", &[b'a'; 128]), write("two", &[b'b'; 128]));
    let short = write("short", b"abc");
    let one = KeySource::File(one);
    let read = Keys::read(&one, Some(&two)).unwrap();
    assert_eq!((read.current, read.next), (secret(b'a'), Some(secret(b'b'))));
    let why = Keys::read(&one, Some(&short)).unwrap_err().to_string();
    assert_eq!(why, format!("key file {}: 3 bytes, at least 128 are needed", short.display()));
    std::fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_key_rotation_must_follow_its_two_steps() {
    let mut seal = keys(b'a', None).seal(7, node(), 1).unwrap();
    let refused = |seal: &Seal<Quick>, keys: &Keys| keys.fits(seal.keys()).unwrap_err().to_string();
    assert_eq!(
        refused(&seal, &keys(b'b', None)),
        "key file /b: it is neither the key in use nor the next one; name it as the next one first"
    );
    assert_eq!(refused(&seal, &keys(b'a', Some(b'a'))), "key file /a: it is the key in use");
    let both = keys(b'a', Some(b'b'));
    both.fits(seal.keys()).unwrap();
    seal.apply_keys(&both.current, both.next).unwrap();
    keys(b'b', None).fits(seal.keys()).unwrap();
    assert!(refused(&seal, &keys(b'b', Some(b'c'))).starts_with("key file /c: some nodes may"));
    // A node that starts during the rotation accepts both keys.
    let started = keys(b'a', Some(b'b')).seal(7, node(), 2).unwrap();
    assert_eq!(started.keys().next(), Some(&secret(b'b')));
}

#[test]
fn the_key_mark_depends_on_the_keys_their_roles_and_the_version() {
    let all = [
        keys(b'a', None),
        keys(b'b', None),
        keys(b'a', Some(b'b')),
        keys(b'a', Some(b'c')),
        keys(b'b', Some(b'a')),
        keys(b'a', Some(b'a')),
    ];
    let marks: std::collections::BTreeSet<u64> = all.iter().map(|keys| keys.mark(7, 5)).collect();
    assert_eq!(marks.len(), all.len());
    assert_eq!(keys(b'a', Some(b'b')).mark(7, 5), all[2].mark(7, 5));
    assert_ne!(all[2].mark(7, 5), all[2].mark(7, 6), "same version");
}
