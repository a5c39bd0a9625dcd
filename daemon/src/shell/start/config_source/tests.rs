use std::fs;

use testbed::scratch::Scratch;

use super::*;

fn text(version: u64) -> Vec<u8> {
    format!(
        "<cluster name=\"c\" config_version=\"{version}\"><clusternodes>\
         <clusternode name=\"a\" nodeid=\"1\"/></clusternodes></cluster>\n"
    )
    .into_bytes()
}

/// The configuration that a node starts with, given the answer of the directory and its local copy.
fn chosen(answer: Result<Vec<u8>, FetchError>, copy: Option<&[u8]>) -> Result<Found, String> {
    let scratch = Scratch::new("origin").expect("writable");
    let path = scratch.path().join("cluster.conf");
    if let Some(copy) = copy {
        fs::write(&path, copy).expect("writable");
    }
    choose(answer, &ConfigFile::new(&path)).map_err(|why| why.to_string())
}

fn silent() -> Result<Vec<u8>, FetchError> {
    Err(FetchError::No("one: refused\ntwo: silent".to_owned()))
}

#[test]
fn the_directory_takes_precedence_over_a_copy_that_is_not_newer() {
    for copy in [None, Some(text(4)), Some(text(5)), Some(b"broken".to_vec())] {
        let origin = chosen(Ok(text(5)), copy.as_deref()).expect("an answer");
        assert_eq!((origin.text, origin.copy, origin.fresh), (text(5), None, true));
    }
}

#[test]
fn the_local_copy_is_used_with_a_reason_if_no_server_answers() {
    let origin = chosen(silent(), Some(&text(5))).expect("a local copy");
    assert_eq!((origin.text, origin.fresh), (text(5), false));
    assert_eq!(origin.copy.as_deref(), Some("one: refused; two: silent"));
}

#[test]
fn a_newer_local_copy_takes_precedence_over_the_directory() {
    let origin = chosen(Ok(text(5)), Some(&text(6))).expect("two valid versions");
    let why = "the directory has version 5 only, this node used 6";
    assert_eq!((origin.text, origin.fresh, origin.copy.as_deref()), (text(6), false, Some(why)));
}

#[test]
fn all_errors_are_reported_without_an_answer_and_a_copy() {
    for copy in [None, Some(&b"broken"[..])] {
        let why = chosen(silent(), copy).expect_err("no configuration");
        assert!(why.starts_with("one: refused\ntwo: silent\nthere is no copy"), "{why}");
    }
}

#[test]
fn a_node_with_unusable_settings_starts_only_from_its_copy() {
    let unusable = || Err(FetchError::Unusable("no password file".to_owned()));
    assert_eq!(chosen(unusable(), None), Err("no password file".to_owned()));
    let origin = chosen(unusable(), Some(&text(5))).expect("it has a copy");
    assert_eq!((origin.text, origin.copy.as_deref()), (text(5), Some("no password file")));
}
