use core::time::Duration;

use confdb::replica::Digest;

use super::*;

const EVERY: Duration = Duration::from_secs(7);

fn edition(version: u64) -> Edition {
    Edition { version, digest: Digest::of(version.to_string().as_bytes()) }
}

fn follower(on: bool) -> Follower {
    Follower::new(LdapWatch { enabled: on, interval: EVERY }, None)
}

fn texts(line: Option<Line>) -> Option<String> {
    line.map(|line| line.text)
}

#[test]
fn the_directory_is_polled_by_one_node_which_listens_only_if_enabled() {
    assert_eq!((follower(true).asks(true), follower(true).asks(false)), (true, false));
    assert_eq!(follower(true).pace(), EVERY);
    assert_eq!((follower(false).asks(true), follower(false).asks(false)), (true, false));
    assert_eq!((follower(true).listens(true), follower(false).listens(true)), (true, false));
}

#[test]
fn a_configuration_that_a_restart_would_read_is_reported_until_it_is_in_use() {
    let (running, edited) = (edition(5), Edition { version: 5, ..edition(1) });
    for (watches, found, is_reported) in [
        (false, edited, true),
        (true, edited, true),
        (false, edition(6), true),
        (true, edition(6), false),
        (false, edition(4), false),
    ] {
        let mut follower = follower(watches);
        follower.found(found, running, true);
        assert_eq!(follower.differs_from(running), is_reported, "{watches} {found:?}");
        assert!(!follower.differs_from(edition(6)));
        follower.found(running, running, true);
        assert!(!follower.differs_from(running));
    }
}

#[test]
fn only_the_polling_node_proposes_newer_versions() {
    let propose = |on, speaks| follower(on).found(edition(6), edition(5), speaks).propose;
    assert!(propose(true, true));
    assert!(!propose(true, false));
    assert!(!propose(false, true));
    let mut unwatched = follower(false);
    let said = texts(unwatched.found(edition(6), edition(5), true).line).expect("a message");
    assert!(said.contains("version 6") && said.contains("cman_tool version -r"), "{said}");
}

#[test]
fn older_and_equal_versions_are_never_proposed() {
    let mut follower = follower(true);
    assert_eq!(follower.found(edition(5), edition(5), true), Reaction::default());
    let older = follower.found(edition(4), edition(5), true);
    assert!(!older.propose && older.line.is_some());
    assert_eq!(follower.found(edition(4), edition(5), true), Reaction::default(), "logged once");
    let other = Edition { digest: Digest::of(b"other"), ..edition(5) };
    let other = follower.found(other, edition(5), true);
    assert!(!other.propose && other.line.is_some());
}

#[test]
fn a_directory_failure_and_its_recovery_are_logged_once() {
    let mut follower = follower(true);
    let said = texts(follower.failed("a: refused\nb: silent", false));
    assert_eq!(
        said.as_deref(),
        Some("the directory gives no configuration: a: refused; b: silent")
    );
    for _ in 0..3 {
        assert_eq!(follower.failed("a: refused\nb: silent", false), None);
    }
    assert!(follower.failed("a: wrong password", false).is_some(), "another error");
    let back = texts(follower.found(edition(5), edition(5), true).line).expect("a message");
    assert!(back.contains("answers"), "{back}");
    assert_eq!(follower.found(edition(5), edition(5), true), Reaction::default());
    assert!(follower.failed("a: wrong password", false).is_some(), "anew");
}

#[test]
fn a_node_with_a_local_copy_polls_until_the_directory_is_up_to_date() {
    let following = LdapWatch { enabled: false, interval: EVERY };
    let mut follower = Follower::new(following, Some("nobody answers".to_owned()));
    assert_eq!((follower.asks(false), follower.pace()), (true, EVERY));
    follower.found(edition(4), edition(5), false);
    assert_eq!(follower.copy(), Some("nobody answers"), "the version is too old");
    let back = follower.found(edition(5), edition(5), false);
    assert!(texts(back.line).expect("a message").contains("answers"));
    assert_eq!((follower.copy(), follower.asks(false)), (None, false));
}

#[test]
fn a_refused_version_is_proposed_again_with_backoff() {
    let mut follower = follower(true);
    let mut proposed = Vec::new();
    for look in 0..1000 {
        if follower.found(edition(6), edition(5), true).propose {
            proposed.push(look);
            let line = follower.refused(edition(6), "node 2 refuses: no room");
            assert_eq!(line.is_some(), look == 0, "logged once");
        }
    }
    let expected = vec![0, 1, 3, 7, 15, 31, 63, 127, 255, 383, 511, 639, 767, 895];
    assert_eq!(proposed, expected);
    assert!(follower.found(edition(7), edition(5), true).propose, "no backoff for another text");
    follower.taken();
    assert_eq!(follower.found(edition(7), edition(7), true), Reaction::default());
}

#[test]
fn a_node_without_access_to_the_directory_hands_over_and_retries() {
    let mut follower = follower(true);
    for _ in 1..MAX_MISSED {
        follower.failed("a: refused", false);
    }
    assert_eq!((follower.is_readable(), follower.asks(false)), (true, false));
    assert_eq!(follower.copy(), None, "a server may be restarting");
    follower.failed("a: no votes", true);
    follower.failed("a: refused", false);
    assert!(follower.is_readable(), "a server answered with an invalid configuration");
    assert_eq!(follower.copy(), Some("a: no votes"));
    for _ in 1..MAX_MISSED {
        follower.failed("a: refused", false);
    }
    assert_eq!((follower.is_readable(), follower.asks(false)), (false, true));
    assert_eq!(follower.copy(), Some("a: refused"));
    follower.found(edition(5), edition(5), false);
    assert_eq!(follower.copy(), None);
    assert_eq!((follower.is_readable(), follower.asks(false)), (true, false));
}
