use super::*;

#[test]
fn times_are_local_or_relative() {
    let ago = |text: &str| Timestamp::now().as_second() - time(text).expect("a time").as_second();
    assert!((7200..7260).contains(&ago("2h")), "{}", ago("2h"));
    let at = time("2026-11-20 10:40").expect("a time").to_zoned(TimeZone::system());
    assert_eq!(at.strftime("%F %T").to_string(), "2026-11-20 10:40:00");
    for wrong in ["", "yesterday", "10:99"] {
        assert!(time(wrong).is_err(), "{wrong}");
    }
}

/// No node can be reached, and the archive says so.
#[test]
fn missing_nodes_are_named_in_the_archive_and_on_the_terminal() {
    let scratch = tempfile::tempdir().expect("the temporary directory is writable");
    let file = scratch.path().join("report.tar.gz");
    let nodes = ["a.invalid".to_owned(), "b.invalid".to_owned()];
    let options = &crate::cluster::flags::GlobalOptions {
        ssh: "false".into(),
        json: false,
        verbose: false,
        sudo: false,
    };
    let request = ReportOptions { from: None, to: None, file: Some(file.clone()) };
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let streams = &mut crate::terminal::Streams { out: &mut out, err: &mut err };
    let mut session = Session { options, streams, guest: None };
    let [first, again] = [(); 2].map(|()| session.archive_of("alpha", &nodes, &request).ok());
    assert_eq!((first, again), (Some(EXIT_PROBLEM), None), "an existing file is not overwritten");
    let err = String::from_utf8(err).expect("it is text");
    assert!(err.contains("b.invalid is missing in the report: "), "{err}");
    assert!(String::from_utf8_lossy(&out).contains("0 of 2 nodes"), "{out:?}");
    let shown = Command::new("tar").arg("-xzOf").arg(&file).output().expect("tar is installed");
    let text = String::from_utf8_lossy(&shown.stdout).into_owned();
    assert!(text.contains("a.invalid: MISSING: "), "{text}");
    assert_eq!(fs::metadata(&file).expect("it is there").permissions().mode() & 0o777, 0o600);
}
