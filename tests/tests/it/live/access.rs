//! Access control: programs of other users may read the state of the cluster, and need an `uidgid`
//! entry for everything else.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use client::map::{Map, Value};
use lab::{Lab, Ran, Setup, programs};

use super::THREE;

/// Runs a command with this user id and no other privileges.
fn as_user(lab: &Lab, user: u32, line: &str) -> Ran {
    let who = format!("setpriv --reuid={user} --regid={user} --clear-groups");
    lab.run(0, &format!("exec {who} {line}"))
}

#[test]
#[ignore = "root"]
fn other_users_have_read_access_and_uidgid_users_full_access() {
    let conf = THREE.replace("</cluster>", "  <uidgid uid=\"65533\"/>\n</cluster>");
    let mut lab = Lab::new(&Setup::new(&conf, 1));
    lab.start(0, &[]);
    let socket = lab.home(0).socket();
    // Other users need access to the socket and the programs.
    for dir in socket.ancestors().skip(1).take_while(|dir| dir.starts_with(lab.scratch())) {
        fs::set_permissions(dir, Permissions::from_mode(0o755)).expect("the file is writable");
    }
    let built = programs();
    let [joins, tool] = ["examples/replicated_kv", "cman_tool"].map(|name| {
        let copy = lab.scratch().join(name.replace('/', "-"));
        fs::copy(built.join(name), &copy).expect("it is built: cargo build -p client --examples");
        fs::set_permissions(&copy, Permissions::from_mode(0o755)).expect("the file is writable");
        copy.display().to_string()
    });
    let joins = format!("{joins} {}", socket.display());

    // Its input is empty, so it joins and ends.
    let refused = as_user(&lab, 65534, &joins);
    let why = "Error: Refused { reason: Permission, text: \"user 65534 has read access only\" }\n";
    assert_eq!((refused.code, refused.stderr.as_str()), (Some(1), why));
    assert_eq!(as_user(&lab, 65534, &format!("{tool} status")).code, Some(0));
    let refused = as_user(&lab, 65534, &format!("{tool} expected -e 1"));
    assert_eq!(refused.code, Some(1));
    assert!(refused.stderr.ends_with("permission denied.\n"), "{refused:?}");

    let admitted = as_user(&lab, 65533, &joins);
    assert_eq!((admitted.code, admitted.stderr.as_str()), (Some(0), ""), "the file permits it");
    let mut root = lab.connect(0).expect("the daemon runs");
    root.map_set(Map::Keys, "uidgid.uid.65534", Value::U8(1)).expect("root has access");
    let admitted = as_user(&lab, 65534, &joins);
    assert_eq!((admitted.code, admitted.stderr.as_str()), (Some(0), ""), "a key permits it");
    root.map_delete(Map::Keys, "uidgid.uid.65534").expect("root has access");
    assert_eq!(as_user(&lab, 65534, &joins).code, Some(1));
}

#[test]
#[ignore = "root"]
fn other_users_and_reports_get_no_password_from_a_file_that_an_editor_has_created() {
    let check = r#"<rm><service name="r" autostart="0"><script name="r" file="/bin/true"/>
        <check_command name="c" command="redis-cli -a S3cret ping"/></service></rm>"#;
    let mut lab = Lab::new(&Setup::new(THREE, 2));
    for host in 0..2 {
        fs::set_permissions(lab.home(host).config(), Permissions::from_mode(0o644)).unwrap();
    }
    lab.start_all();
    lab.agree(&[0, 1]);
    let edited = THREE.replace("<rm/>", check).replace("version=\"5\"", "version=\"6\"");
    fs::write(lab.home(0).config(), edited).unwrap();
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(0));
    let public = "find \"$CLUSTER_CONF\"* -perm /007 | xargs -r grep -l S3cret";
    for host in 0..2 {
        let written =
            format!("until grep -q S3cret \"$CLUSTER_CONF\"; do sleep 0.1; done; {public}");
        assert_eq!(lab.run(host, &written).stdout, "");
    }
    let line = "cluster config show; cluster config list; r=$CLUSTER_RUN_DIR/report.tar.gz; \
                cluster --ssh false report $r; tar -xzOf $r";
    let shown = lab.run(0, line).stdout;
    assert!(shown.matches("command=\"(hidden)\"").count() >= 2, "{shown}");
    assert!(!shown.contains("S3cret"), "{shown}");

    // A start corrects the files of the last release.
    lab.kill(1);
    let _ = lab.run(1, "cp \"$CLUSTER_CONF\" \"$CLUSTER_CONF.4\"; chmod 644 \"$CLUSTER_CONF\"*");
    assert_eq!(lab.run(1, public).stdout.lines().count(), 2);
    let credentials = lab.home(1).config().with_file_name("witness.credentials");
    fs::write(&credentials, "").unwrap();
    fs::set_permissions(&credentials, Permissions::from_mode(0o644)).unwrap();
    lab.start(1, &[]);
    assert_eq!(lab.run(1, public).stdout, "");
    assert_eq!(credentials.metadata().unwrap().permissions().mode() & 0o777, 0o640);
}
