//! Starts the Debian package of each server type. The server must run as its own user, its failure
//! must be detected after a SIGKILL, and it must start again and stop.
//!
//! The servers run in their own namespaces, with temporary overlays over `/etc` and `/var`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::failed;
use crate::plan::{Plan, Service};
use crate::runner::{Host, Outcome, Runner};
use crate::types::Types;

/// Environment variable that is set inside the namespaces.
const INSIDE: &str = "RESOURCES_SERVERS";

/// Script that sets up the namespaces and runs a program inside.
const HOST: &str = "set -e; mount --make-rprivate /; t=$(mktemp -d); mount -t tmpfs tmpfs $t
for d in etc var; do
    mkdir $t/$d $t/$d.work
    mount -t overlay overlay -o lowerdir=/$d,upperdir=$t/$d,workdir=$t/$d.work /$d
done
for d in /run /usr/local/bin /usr/local/sbin; do mount -t tmpfs tmpfs $d; done
mkdir -p /run/lock; mount -t proc proc /proc; hostname servers; ip link set lo up; cd /
echo '127.0.0.1 localhost servers' >/etc/hosts; echo Listen 8081 >/etc/apache2/ports.conf
sh /usr/share/doc/apache2/examples/setup-instance blog >/dev/null
echo Listen 8082 >/etc/apache2-blog/ports.conf
# The first process has to bury the dead, which this shell does while it waits.
\"$@\" || exit 1; exit 0";

/// Configuration element, pattern of its process, and user. The file names are those of Red Hat.
const SERVERS: [(&str, &str, &str); 10] = [
    (
        "apache name='a' server_root='/etc/httpd' config_file='conf/httpd.conf'",
        "/apache2 .*-f /etc/apache2/",
        "www-data",
    ),
    ("apache name='b' config_file='/etc/apache2-blog/apache2.conf'", "/apache2 .*blog", "www-data"),
    ("ocf type='heartbeat:nginx'", "^nginx:", "www-data"),
    ("mysql name='a' config_file='/etc/my.cnf'", "^/usr/sbin/mysqld", "mysql"),
    (
        "postgres-8 name='a' config_file='/var/lib/pgsql/data/postgresql.conf'",
        "/bin/postgres -D",
        "postgres",
    ),
    ("named name='a' config_file='/etc/named.conf'", "^/usr/sbin/named", "bind"),
    ("openldap name='a' url_list='ldap://127.0.0.1'", "^/usr/sbin/slapd", "openldap"),
    ("samba name='a'", "^/usr/sbin/smbd", "root"),
    ("tomcat-6 name='a' catalina_base='/var/lib/tomcat10'", "/java .*catalina", "tomcat"),
    ("vm name='guest' path='/mnt/gfs:/etc/vms'", "^guest", "root"),
];

/// Fake `virsh`: a virtual machine is a process with its name.
const VIRSH: &str = r#"#!/bin/bash
while [[ $1 == -* ]]; do shift; done
case $1 in
create) setsid bash -c 'exec -a guest sleep infinity' >/dev/null 2>&1 & ;;
shutdown | destroy) pkill -f '^guest' ;;
domstate) pgrep -f '^guest' >/dev/null && echo running || echo 'error: domain not found' ;;
esac
"#;

#[tokio::test]
#[ignore = "root"]
async fn every_type_runs_the_server_of_debians_package() {
    if std::env::var_os(INSIDE).is_some() {
        run_all_servers().await;
    } else {
        repeat_in_namespaces();
    }
}

fn repeat_in_namespaces() {
    let programs = ["apache2", "nginx", "mysqld", "named", "slapd", "smbd"];
    let there = programs.iter().all(|name| Path::new("/usr/sbin").join(name).exists());
    let others = ["/usr/share/tomcat10", "/etc/postgresql", "/usr/lib/ocf/resource.d/heartbeat"];
    let there = there && others.iter().all(|path| Path::new(path).exists());
    let remedy = "as root, run tests/release packages";
    kit::need(there && rustix::process::geteuid().is_root(), remedy);
    let spaces = ["--mount", "--net", "--pid", "--ipc", "--uts", "--fork", "--kill-child"];
    let own = std::env::current_exe().expect("the test has a path");
    let mut host = Command::new("unshare");
    host.args(spaces).args(["sh", "-c", HOST, "sh"]).arg(own).env(INSIDE, "1");
    host.args(["--ignored", "--exact"])
        .arg(std::thread::current().name().expect("a test has a name"));
    let ran = host.output().expect("it starts");
    let output = [ran.stdout, ran.stderr].concat();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&output));
}

async fn run_all_servers() {
    let virsh = "/usr/local/bin/virsh";
    std::fs::write(virsh, VIRSH).expect("it is writable");
    std::fs::set_permissions(virsh, PermissionsExt::from_mode(0o755)).expect("it is writable");
    std::fs::create_dir("/etc/vms").expect("it is writable");
    std::fs::write("/etc/vms/guest.xml", "<name>guest</name>\n").expect("it is writable");
    let mut all = JoinSet::new();
    for (element, process, user) in SERVERS {
        all.spawn(lives(element, process, user));
    }
    all.join_all().await;
}

async fn service(element: &str) -> Service {
    let kind = element.split(' ').next().unwrap_or_default();
    let text = match kind {
        "vm" => format!("<{element}/>"),
        _ => format!("<service name='{kind}'><{element}/></service>"),
    };
    let text = format!("<cluster name='c' config_version='1'><rm>{text}</rm></cluster>");
    let loaded = confdb::load::xml::load("cluster.conf", text.as_bytes());
    let mut types = Types::new();
    types.learn(&loaded.tree, &Host::default().folders).await;
    Plan::read(&loaded.tree, &types).services.remove(0)
}

async fn lives(element: &'static str, process: &'static str, user: &'static str) {
    let shell = |line: String| {
        let ran = Command::new("sh").args(["-c", &line]).output().expect("the shell runs");
        String::from_utf8_lossy(&ran.stdout).into_owned()
    };
    let service = service(element).await;
    let runner = Runner::new(Host::default(), Arc::new(|line| eprintln!("{line}")));
    let start = async || {
        let outcome = runner.start(&service).await;
        assert!(outcome == Outcome::Done, "{element}: {:?}", failed(&outcome));
        assert!(runner.probe(&service).await.is_up, "{element}");
    };
    start().await;
    let users = shell(format!("ps -o user:20= -p \"$(pgrep -d, -f '{process}')\""));
    assert!(users.lines().any(|it| it.trim() == user), "{element} runs as {users}");
    let _ = shell(format!("pkill -KILL -f '{process}'"));
    assert!(!runner.probe(&service).await.is_up, "{element} was killed");
    assert_eq!(runner.stop(&service).await, Outcome::Done, "{element}");
    start().await;
    assert_eq!(runner.stop(&service).await, Outcome::Done, "{element}");
    assert!(runner.probe(&service).await.is_stopped(), "{element}");
}
