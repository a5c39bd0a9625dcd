use super::{clock_offset, report_failed};
use crate::cluster::remote::RemoteError;

#[test]
fn unreachable_host_is_reported_with_a_remedy() {
    let told = |why: RemoteError| {
        let finding = report_failed(&"iscsi3".to_owned(), "iscsi3", why);
        format!("{}: {}", finding.what, finding.remedy)
    };
    let none = told(RemoteError::Failed(127, "sh: 1: clusterd: not found".to_owned()));
    assert!(none.starts_with("clusterd is not installed"), "{none}");
    let silent = told(RemoteError::Failed(1, String::new()));
    assert!(silent.contains("exit status 1 and no message"), "{silent}");
    for (errors, remedy) in [
        ("root@iscsi3: Permission denied (publickey).", "authorized_keys on iscsi3"),
        ("Host key verification failed.", "ssh iscsi3 once"),
        ("WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!\nfailed.", "ssh-keygen -R iscsi3"),
        ("ssh: Could not resolve hostname iscsi3: unknown", "/etc/hosts"),
        ("ssh: connect to host iscsi3 port 22: No route to host", "check that it is on"),
    ] {
        let told = told(RemoteError::Unreachable(errors.to_owned()));
        assert!(told.contains(remedy), "{told}");
    }
}

#[test]
fn slow_reply_does_not_count_as_clock_offset() {
    assert_eq!(
        [
            clock_offset(5000, 1000, 9000),
            clock_offset(9500, 1000, 9000),
            clock_offset(0, 1000, 9000)
        ],
        [0, 500, -1000]
    );
}
