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
