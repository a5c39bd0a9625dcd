//! Hosts that each have a key directory of their own, for `cluster key rotate`. A script takes the
//! place of `ssh`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::{Lab, Ran, Setup};

/// Runs a command with the files of its host at `$SHARED`, where all hosts expect theirs. The
/// secrets of this machine are hidden, because the commands would erase them.
const ENTER: &str = r#"#!/bin/sh
export CLUSTER_CONF="$SHARED/cluster.conf"
exec unshare -m sh -c 'for real in /etc/cluster /etc/corosync ~root/.ssh; do
    test ! -d $real || mount -t tmpfs none $real || exit
done; mount --bind "$CLUSTER_RUN_DIR/etc" "$SHARED" && exec "$@"' sh "$@"
"#;

/// Runs a command on a host that is not `down`. Kills its caller at the call number `$INTERRUPT`.
/// The repeated calls of a wait count once.
const SSH: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do shift; done
home=$SHARED/../$2
shift 2
test ! -e "$home/down" || { echo "No route to host" >&2; exit 255; }
call=$(echo "$home $*" | cksum)
[ "$call" = "$(tail -n 1 "$SHARED/../calls")" ] || echo "$call" >>"$SHARED/../calls"
if [ "$(wc -l <"$SHARED/../calls")" -ge "${INTERRUPT:-9999}" ]; then kill -9 "$CALLER"; exit 255; fi
export CLUSTER_RUN_DIR="$home" CLUSTER_LIB_DIR="$home/lib" PATH="$home/bin:$PATH"
export CLUSTER_LOG_DIR="$home/log" CMAN_NODENAME="${home##*/}"
exec nsenter --net="$(cat "$home/net")" "$SHARED/../enter" sh -c "$*"
"#;

/// Writes an executable file.
pub fn script(path: &Path, text: &str) {
    fs::write(path, text).expect("the test owns it");
    fs::set_permissions(path, Permissions::from_mode(0o755)).expect("the test owns it");
}

/// The directory with the configuration and the keys of a host.
#[must_use]
pub fn etc(lab: &Lab, host: usize) -> PathBuf {
    lab.home(host).dir().join("etc")
}

/// Gives a host the programs of a release.
pub fn install(lab: &mut Lab, host: usize, programs: &Path) {
    let wrappers = lab.home(host).dir().join("bin");
    // A host has none at first.
    let _ = fs::remove_dir_all(&wrappers);
    fs::create_dir(&wrappers).expect("the test owns it");
    let scratch = lab.scratch();
    let daemon = format!("#!/bin/sh\nexec {scratch:?}/enter {programs:?}/clusterd \"$@\"\n");
    script(&wrappers.join("clusterd"), &daemon);
    for tool in ["cluster", "cman_tool", "cman_keygen", "ccs_config_dump", "corosync-objctl"] {
        symlink(programs.join(tool), wrappers.join(tool)).expect("the test owns it");
    }
    lab.install(host, &wrappers);
}

/// Starts a cluster with this configuration.
#[must_use]
pub fn start(text: &str, hosts: usize) -> Lab {
    let mut lab = Lab::new(&Setup::new("", hosts));
    let (scratch, programs) = (lab.scratch().to_owned(), crate::programs());
    let shared = scratch.join("shared");
    let with_shared = |text: &str| text.replacen('\n', &format!("\nexport SHARED={shared:?}\n"), 1);
    fs::create_dir(&shared).expect("the test owns it");
    script(&scratch.join("enter"), &with_shared(ENTER));
    script(&scratch.join("ssh"), &with_shared(SSH));
    for host in 0..lab.len() {
        fs::create_dir(etc(&lab, host)).expect("the test owns it");
        fs::write(etc(&lab, host).join("cluster.conf"), text).expect("the test owns it");
        fs::write(
            lab.home(host).dir().join("net"),
            lab.network(host).as_os_str().as_encoded_bytes(),
        )
        .expect("the test owns it");
        install(&mut lab, host, &programs);
    }
    lab.start_all();
    lab
}

/// Runs `cluster` on the first host. It is killed at the call of `ssh` with the number `interrupt`.
pub fn cluster(lab: &Lab, words: &str, interrupt: u32) -> Ran {
    let dir = lab.scratch().display();
    let variables = format!("CLUSTER_SSH={dir}/ssh INTERRUPT={interrupt} CALLER=$$");
    lab.run(0, &format!(": >{dir}/calls; {variables} exec {dir}/enter cluster {words} 2>&1"))
}
