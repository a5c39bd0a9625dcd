//! Tests of nodes that read their configuration from an LDAP directory, with real servers and
//! daemons.
//!
//! A broken directory is reported, and has no other effect. Each failure is tried at startup, with
//! and without a local copy, and on a running node.

use std::io::{Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use client::Change;
use lab::{Lab, Ran, Setup};
use tools::ldif::to_ldif;

use super::transcripts::check;
use super::{LISTING1, THREE, figure};
use crate::directory::server::{ADMIN, BASE, PASSWORD, Server};
use crate::directory::tool;

/// The topmost entry, as `Server::set` expects it.
const TOP: &str = "name=cluster";

/// Creates hosts whose configuration is only in the directory.
fn lab(server: &Server, conf: &str, hosts: usize) -> Lab {
    let setup = Setup::new(conf, hosts).with(&[
        ("CONFIG_LOADER", "ldapconfig"),
        ("COROSYNC_LDAP_URL", &server.url()),
        ("COROSYNC_LDAP_BASEDN", BASE),
        ("COROSYNC_LDAP_TIMEOUT", "1"),
        ("CLUSTER_LOADER_TIMEOUT", "4"),
    ]);
    let lab = Lab::new(&setup);
    for host in 0..hosts {
        fs::remove_file(lab.home(host).config()).expect("the directory is ours");
    }
    lab
}

/// Starts an LDAP server with this cluster configuration.
fn server(name: &str, conf: &str) -> Server {
    server_with(name, conf, "referral ldap://elsewhere.example")
}

/// The same, with more lines in the configuration of the server itself.
fn server_with(name: &str, conf: &str, more: &str) -> Server {
    let server = Server::start(&format!("live-{name}"), more);
    let file = server.file("cluster.conf");
    fs::write(&file, conf).expect("it can be written");
    server.add(&tool(to_ldif, &[BASE, "--from", &file]));
    server
}

/// Returns a configuration with this many nodes, and these attributes of `<cman>`.
fn conf(nodes: usize, cman: &str) -> String {
    let node = |n: usize| format!("<clusternode name=\"iscsi{n}\" nodeid=\"{n}\"/>");
    let nodes: String = (1..=nodes).map(node).collect();
    format!(
        "<cluster name=\"some\" config_version=\"5\"><cman {cman}/><totem token=\"1000\"/>\
         <clusternodes>{nodes}</clusternodes></cluster>"
    )
}

fn version(lab: &Lab, host: usize) -> String {
    lab.run(host, "cman_tool version").stdout
}

/// Waits until all these hosts report that a version is in force.
fn in_force(lab: &Lab, hosts: &[usize], version: u64, change: impl FnOnce()) {
    let mut watching: Vec<_> =
        hosts.iter().map(|&host| lab.connect(host).expect("it runs")).collect();
    watching.iter_mut().for_each(|daemon| daemon.watch(true).expect("everybody may"));
    change();
    let end = Some(Instant::now() + Duration::from_secs(30));
    for daemon in &mut watching {
        while daemon.change(end).expect("it lives").expect("it is notified")
            != Change::ConfigUpdate(version)
        {}
    }
}

/// Counts the log lines of a host that contain a text.
fn count(lab: &Lab, host: usize, text: &str) -> usize {
    lab.whole_log(host).lines().filter(|line| line.contains(text)).count()
}

#[test]
#[ignore = "root"]
fn nodes_with_a_directory_print_the_output_of_cman() {
    let server = server("two", LISTING1);
    let mut lab = lab(&server, LISTING1, 2);
    lab.start_all();
    check(&mut lab, include_str!("two-nodes.txt"));
    for host in 0..2 {
        let copy = lab.home(host).dir().join("lib/cluster.conf");
        let mode = copy.metadata().expect("it is kept").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "it holds passwords");
        assert!(!lab.home(host).config().exists(), "nobody makes a file");
    }
}

/// Starts a second server with the same content on the first host, with `more` at the start of its
/// configuration. It ends with the lab, and logs to the file `log-PORT`. Returns its URL.
fn serve(lab: &Lab, server: &Server, port: u16, more: &str) -> String {
    let [conf, log] = ["conf", "log"].map(|name| server.file(&format!("{name}-{port}")));
    let first = fs::read_to_string(server.file("slapd.conf")).expect("it exists");
    fs::write(&conf, format!("{more}\n{first}")).expect("it can be written");
    let url = format!("ldap://192.168.10.11:{port}");
    let _ = lab.run(0, &format!("setsid slapd -d 256 -f {conf} -h {url} >{log} 2>&1 &"));
    // `slapd` does not report when it is ready.
    let end = Instant::now() + Duration::from_secs(30);
    while lab.run(0, &format!("ldapsearch -x -H {url} -s base -b ''")).code != Some(0) {
        assert!(Instant::now() < end, "slapd does not serve at {url}");
    }
    url
}

#[test]
#[ignore = "root"]
fn a_password_leaves_its_host_only_encrypted_and_tls_is_never_given_up() {
    let server = server("starttls", THREE);
    let lab = lab(&server, "", 2);
    let [key, certificate] = ["key", "certificate"].map(|name| server.file(name));
    let create = format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ldap \
         -addext subjectAltName=IP:192.168.10.11 -keyout {key} -out {certificate}"
    );
    assert_eq!(lab.run(0, &create).code, Some(0));
    let tls = format!("TLSCertificateFile {certificate}\nTLSCertificateKeyFile {key}");
    let (plain, offering) = (serve(&lab, &server, 389, ""), serve(&lab, &server, 390, &tls));
    let login = format!("COROSYNC_LDAP_BINDDN={ADMIN} COROSYNC_LDAP_BINDPWD={PASSWORD}");
    // Checks the result of each program, and returns whether each login so far was encrypted.
    let ask = |host, urls: &str, variables: &str, refusal: Option<&str>| {
        for program in ["clusterd directory", &format!("ldap2confdb {BASE}"), "ccs_config_dump"] {
            let set = format!("COROSYNC_LDAP_TIMEOUT=10 COROSYNC_LDAP_URL='{urls}' {variables}");
            let ran = lab.run(host, &format!("env -u CLUSTER_CONF {set} {program}"));
            assert_eq!(ran.code == Some(0), refusal.is_none(), "{set} {program}: {ran:?}");
            assert!(ran.stderr.contains(refusal.unwrap_or_default()), "{set} {program}: {ran:?}");
        }
        let log = ["log-389", "log-390"].map(|it| fs::read_to_string(server.file(it)).unwrap());
        let log = log.concat();
        let logins = log.lines().filter(|it| it.contains(ADMIN) && it.contains("mech=SIMPLE"));
        Vec::from_iter(logins.map(|it| !it.ends_with(" ssf=0")))
    };
    let both = format!("{plain} {offering}");
    assert_eq!(ask(1, &both, "", None), [false; 0], "anonymous access needs no TLS");
    assert_eq!(ask(1, &both, &login, Some("the password needs it")), [false; 0]);
    let anonymous = format!("COROSYNC_LDAP_CACERT={certificate}");
    ask(1, &plain, &anonymous, Some("certificates are configured for it"));
    let trusting = format!("{login} COROSYNC_LDAP_CACERT={certificate}");
    assert_eq!(ask(1, &both, &trusting, None), [true; 3]);
    ask(1, &plain, "", Some("has used TLS before"));
    ask(1, &plain, &format!("{login} COROSYNC_LDAP_STARTTLS=false"), None);
    ask(0, &plain, &login, None);
}

#[test]
#[ignore = "root"]
fn nodes_start_from_a_directory_with_tcp_and_a_password() {
    for nodes in [3, 5] {
        let server = server(&format!("tcp-{nodes}"), &conf(nodes, ""));
        let lab = lab(&server, "", nodes);
        let listen = serve(&lab, &server, 389, "");
        let password = server.file("password");
        fs::write(&password, PASSWORD).expect("it can be written");
        for host in 0..nodes {
            let line = format!(
                "export COROSYNC_LDAP_URL='{listen}' COROSYNC_LDAP_BINDDN={ADMIN} \
                 COROSYNC_LDAP_BINDPWD_FILE={password} COROSYNC_LDAP_STARTTLS=false; \
                 env -u CONFIG_LOADER cman_tool join -C ldapconfig"
            );
            let ran = lab.run(host, &line);
            assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(host));
        }
        lab.agree(&(0..nodes).collect::<Vec<_>>());
        let status = lab.run(nodes - 1, "cman_tool status").stdout;
        assert!(status.contains("Config Version: 5\nCluster Name: some\n"), "{status}");
        assert!(status.contains(&format!("\nNodes: {nodes}\n")), "{status}");
        assert!(!status.contains("copy"), "{status}");
        assert_eq!(fs::metadata(&password).unwrap().permissions().mode() & 0o007, 0);
        for host in 0..nodes {
            assert_eq!(lab.run(host, "cman_tool leave").code, Some(0));
        }
    }
}

/// Starts a fake server that answers with `serve`, and returns its URL. It ends with the process.
fn fake(dir: &Path, name: &str, serve: fn(UnixStream, &Path)) -> String {
    let path = dir.join(name);
    let listener = UnixListener::bind(&path).expect("the directory is ours");
    let real = dir.join("sock");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let real = real.clone();
            thread::spawn(move || serve(stream, &real));
        }
    });
    format!("ldapi://{}", path.display().to_string().replace('/', "%2F"))
}

/// Accepts connections and never answers.
fn hang(mut stream: UnixStream, _real: &Path) {
    let mut content = Vec::new();
    let _ = stream.read_to_end(&mut content);
}

/// Answers with an invalid message.
fn babble(mut stream: UnixStream, _real: &Path) {
    let _ = stream.read(&mut [0; 64]);
    let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
}

/// Announces an answer of two gigabytes, and sends it.
fn flood(mut stream: UnixStream, _real: &Path) {
    let _ = stream.read(&mut [0; 64]);
    let _ = stream.write_all(&[0x30, 0x84, 0x7f, 0xff, 0xff, 0xf0]);
    while stream.write_all(&[0; 1 << 16]).is_ok() {}
}

/// Forwards the answers of the real server, a few bytes at a time.
fn dawdle(stream: UnixStream, real: &Path) {
    let real = UnixStream::connect(real).expect("it serves");
    let (mut asked, mut answers) =
        (stream.try_clone().expect("room"), real.try_clone().expect("room"));
    let mut ask = real;
    thread::spawn(move || std::io::copy(&mut asked, &mut ask));
    let mut stream = stream;
    let mut bytes = [0; 512];
    // Only the timeout of this channel is used: nothing is ever sent.
    let (_nobody, never) = std::sync::mpsc::channel::<()>();
    while let Ok(size @ 1..) = answers.read(&mut bytes) {
        let _ = never.recv_timeout(Duration::from_millis(20));
        if stream.write_all(&bytes[..size]).is_err() {
            return;
        }
    }
}

/// Directory failures: the environment variables that cause them, and the expected error messages.
fn failures(server: &Server) -> Vec<(String, &'static str)> {
    let url = |url: &str| format!("COROSYNC_LDAP_URL='{url}'");
    let dir = &server.dir;
    let password = server.file("wrong");
    fs::write(&password, "wrong\n").expect("it can be written");
    vec![
        (url("ldap://127.0.0.1:1"), "cannot connect: Connection refused"),
        (url(&fake(dir, "hangs", hang)), "cannot search: no answer within 1s"),
        (url(&fake(dir, "babbles", babble)), "cannot search: "),
        (
            format!("COROSYNC_LDAP_BINDDN={ADMIN} COROSYNC_LDAP_BINDPWD_FILE={password}"),
            "wrong name or password (49)",
        ),
        ("COROSYNC_LDAP_BASEDN=dc=example".to_owned(), "ask ldap://elsewhere.example"),
        (format!("COROSYNC_LDAP_BASEDN=ou=no,{BASE}"), "there is no entry name=cluster,ou=no"),
        (
            format!(
                "{} COROSYNC_LDAP_TIMEOUT=60",
                url(&fake(dir, "hangs longer", hang).replace(' ', "%20"))
            ),
            "the directory does not answer within 4s",
        ),
    ]
}

#[test]
#[ignore = "root"]
fn a_node_starts_from_its_copy_if_the_directory_fails() {
    let server = server("start", LISTING1);
    let lab = lab(&server, LISTING1, 1);
    let failures = failures(&server);
    for (variables, why) in &failures {
        let ran = lab.run(0, &format!("{variables} clusterd"));
        assert_eq!((ran.code, ran.stdout.as_str()), (Some(8), ""), "{variables}: {ran:?}");
        assert!(ran.stderr.contains(why), "{variables}: {ran:?}");
        let last = ran.stderr.lines().last().expect("two lines at least");
        assert!(last.starts_with("clusterd: there is no copy to start from, "), "{ran:?}");
        let joined = lab.run(0, &format!("{variables} cman_tool join"));
        assert!(joined.code == Some(1) && joined.stderr.contains(why), "{variables}: {joined:?}");
    }
    // An invalid setting on this host is an error while it has no copy.
    let nonsense = lab.run(0, "COROSYNC_LDAP_URL=http://x clusterd");
    assert_eq!(nonsense.code, Some(8), "{nonsense:?}");
    assert!(nonsense.stderr.starts_with("clusterd: server \"http://x\": expected"), "{nonsense:?}");
    // The memory limit or the time limit ends the request, whichever comes first.
    let flood = fake(&server.dir, "floods", flood);
    let drowned = lab.run(0, &format!("COROSYNC_LDAP_URL='{flood}' clusterd"));
    assert_eq!(drowned.code, Some(8), "{drowned:?}");
    let cut_off = ["the program that asks the directory ended: signal", "no answer within 1s"];
    assert!(cut_off.iter().any(|why| drowned.stderr.contains(why)), "{drowned:?}");
    // The next server is still tried, even after one that would use up the whole timeout.
    let (hangs, good) = (fake(&server.dir, "hangs on", hang), server.url());
    let hangs = hangs.replace(' ', "%20");
    let all = format!("export COROSYNC_LDAP_URL='{flood} {hangs} {good}' COROSYNC_LDAP_TIMEOUT=60");
    let once = "cman_tool join && cman_tool status && cman_tool leave";
    let ran = lab.run(0, &format!("{all} CLUSTER_LOADER_TIMEOUT=12; {once}"));
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{ran:?}\n{}", lab.log(0));
    assert!(!ran.stdout.contains("copy"), "{ran:?}");
    fs::remove_file(lab.home(0).dir().join("lib/cluster.conf")).expect("it was just kept");
    let slow = fake(&server.dir, "dawdles", dawdle);
    let good = lab.run(0, &format!("export COROSYNC_LDAP_URL='{slow}'; {once}"));
    assert_eq!((good.code, good.stderr.as_str()), (Some(0), ""), "{good:?}\n{}", lab.log(0));
    assert!(good.stdout.contains("Node addresses: 192.168.10.11 \nCondition: "), "{good:?}");
    for (variables, why) in &failures {
        let Ran { code, stdout, .. } = lab.run(0, &format!("export {variables}; {once}"));
        assert_eq!(code, Some(0), "{variables}: {stdout}");
        assert!(stdout.contains("Config Version: 5\n"), "{stdout}");
        let copied = |line: &&str| line.starts_with("Configuration: last good copy (");
        let line = stdout.lines().find(copied).unwrap_or_else(|| panic!("{variables}: {stdout}"));
        assert!(line.contains(why), "{variables}: {line}");
    }
}

#[test]
#[ignore = "root"]
fn a_node_started_from_its_copy_polls_until_the_directory_responds() {
    let text = conf(2, "two_node=\"1\" expected_votes=\"1\" ldap_watch_interval=\"1\"");
    let mut server = server("copy", &text);
    let mut lab = lab(&server, "", 2);
    lab.start_all();
    assert_eq!(lab.run(1, "cman_tool leave").code, Some(0));
    server.stop();
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    let status = lab.run(1, "cman_tool status").stdout;
    assert!(status.contains("\nConfiguration: last good copy (ldapi://"), "{status}");
    assert!(status.contains("\nNodes: 2\n"), "{status}");
    let copy = "starting with the last good copy of the configuration";
    lab.logged(1, copy);
    assert_eq!(count(&lab, 1, copy), 1);
    server.resume();
    lab.logged(1, "the directory answers, with version 5 that is in force");
    let status = lab.run(1, "cman_tool status").stdout;
    assert!(!status.contains("copy"), "{status}");
    // An older version in the directory does not replace the newer one of the cluster.
    server.set(TOP, "rhcsConfig-version", "6");
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(0), "{}", lab.log(0));
    lab.wait_for_version(&[0, 1], 6);
    let copy = lab.home(1).dir().join("lib/cluster.conf");
    lab.written(1, &copy, |text| text.contains("config_version=\"6\""));
    assert_eq!(lab.run(1, "cman_tool leave").code, Some(0));
    server.set(TOP, "rhcsConfig-version", "5");
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    let status = lab.run(1, "cman_tool status").stdout;
    assert!(status.contains("Config Version: 6\n"), "{status}");
    assert!(status.contains("the directory has version 5 only, this node used 6"), "{status}");
    // The log has the command for a newer version.
    server.set(TOP, "rhcsConfig-version", "7");
    let command = "cman_tool version -r";
    lab.logged(1, &format!("has version 7, the cluster runs 6: activate it with {command}"));
    assert_eq!(lab.run(1, command).code, Some(0), "{}", lab.log(1));
    lab.wait_for_version(&[0, 1], 7);
}

#[test]
#[ignore = "root"]
fn cman_tool_version_activates_the_version_in_the_directory() {
    let mut server = server("operator", THREE);
    let mut lab = lab(&server, THREE, 3);
    lab.start_all();
    let same = lab.run(2, "cman_tool version -r");
    assert_eq!(same.code, Some(1));
    assert!(same.stderr.contains("has version 5, the cluster runs with 5"), "{same:?}");
    let written = lab.run(0, "corosync-objctl -w cluster.rm.log_level=7");
    let why = "corosync-objctl: cluster.rm comes from a directory: change it there";
    assert!(written.code == Some(1) && written.stderr.starts_with(why), "{written:?}");
    for command in ["alert add /bin/true", "maintenance on", "invite iscsi4"] {
        let refused = lab.run(0, &format!("cluster {command}"));
        let is_named = refused.stderr.contains("run cman_tool version -r");
        assert!(refused.code == Some(3) && is_named, "{command}: {refused:?}");
    }
    server.set(TOP, "rhcsConfig-version", "6");
    let dry = lab.run(2, "cman_tool version -r --dry-run");
    assert!(dry.stdout.starts_with("configuration version 5 -> 6\n"), "{dry:?}");
    let late = lab.run(2, "cman_tool version -r 7");
    assert!(late.stderr.contains("the configuration has version 6, 7 is wanted"), "{late:?}");
    in_force(&lab, &[0, 1, 2], 6, || {
        let ran = lab.run(1, "cman_tool version -r 6");
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(1));
    });
    for host in 0..3 {
        assert_eq!(version(&lab, host), "6.2.0 config 6\n");
        let old = lab.home(host).dir().join("lib/cluster.conf.5");
        lab.written(host, &old, |text| !text.is_empty());
        let mode = old.metadata().expect("it is kept").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
    server.stop();
    let dead = lab.run(1, "cman_tool version -r");
    assert_eq!(dead.code, Some(1));
    assert!(dead.stderr.contains("cannot connect"), "{dead:?}");
    let dump = lab.run(1, "ccs_config_validate");
    assert_ne!(dump.code, Some(0), "{dump:?}");
    server.resume();
    let dump = lab.run(1, "ccs_config_dump");
    assert!(
        dump.stdout.contains("<cluster name=\"iscsicluster\" config_version=\"6\">"),
        "{dump:?}"
    );
    let valid = lab.run(1, "ccs_config_validate");
    assert_eq!((valid.code, valid.stdout.as_str()), (Some(0), "Configuration validates\n"));
}

/// Raises the version in the directory. Returns the time until all these hosts use it.
fn raise(lab: &Lab, hosts: &[usize], server: &Server, version: u64) -> Duration {
    let mut began = Instant::now();
    in_force(lab, hosts, version, || {
        began = Instant::now();
        server.set("cn=totem,name=cluster", "rhcsToken", &(1000 + version).to_string());
        server.set(TOP, "rhcsConfig-version", &version.to_string());
    });
    let took = began.elapsed();
    for &host in hosts {
        // The log line may appear shortly after programs are notified.
        let logged =
            format!("config version {} -> {version}, by node {}", version - 1, hosts[0] + 1);
        lab.logged(host, &logged);
        assert_eq!(count(lab, host, &logged), 1, "{}", lab.log(host));
        let proposed = format!("config version {version} is proposed by");
        assert_eq!(count(lab, host, &proposed), 1, "once, not once per node");
        assert_eq!(self::version(lab, host), format!("6.2.0 config {version}\n"));
    }
    took
}

#[test]
#[ignore = "root"]
fn a_version_in_the_directory_that_is_not_in_use_is_a_warning() {
    let server = server("unused", &conf(3, "ldap_watch_interval=\"1\""));
    let mut lab = lab(&server, "", 3);
    lab.start_all();
    server.set(TOP, "rhcsConfig-version", "6");
    super::faults::until_shown(&lab, 2, "reported a configuration in LDAP that is not in use");
    let repair =
        "cman_tool version -r && while cluster status --full | grep LDAP; do sleep .1; done";
    assert_eq!(lab.run(2, repair).code, Some(0), "{}", lab.log(0));
}

#[test]
#[ignore = "root"]
fn a_new_version_in_the_directory_is_distributed_once() {
    let text = conf(3, "ldap_watch=\"yes\" ldap_watch_interval=\"1\"");
    let server = server("watch", &text);
    let mut lab = lab(&server, "", 3);
    lab.start_all();
    let first = raise(&lab, &[0, 1, 2], &server, 6);
    // The node that polled the directory is gone, and another one takes over.
    let mut watch = lab.watch(1);
    lab.kill(0);
    watch.lost(0);
    lab.agree(&[1, 2]);
    let second = raise(&lab, &[1, 2], &server, 7);
    lab.start(0, &[]);
    lab.agree(&[0, 1, 2]);
    assert_eq!(version(&lab, 0), "6.2.0 config 7\n");
    figure("a version in the directory is in force (looks every 1 s)", &[first, second]);
}

#[test]
#[ignore = "root"]
fn a_version_in_the_directory_cannot_add_an_unsafe_setting() {
    let text = conf(3, "expected_votes=\"3\" ldap_watch=\"yes\" ldap_watch_interval=\"1\"");
    let server = server("unsafe", &text);
    let mut lab = lab(&server, "", 3);
    lab.start_all();
    server.set("cn=cman,name=cluster", "rhcsExpected-votes", "1");
    server.set(TOP, "rhcsConfig-version", "6");
    lab.logged(0, "version 6 of the directory was not activated: this version adds unsafe");
    assert_eq!(version(&lab, 0), "6.2.0 config 5\n");
}

#[test]
#[ignore = "root"]
fn a_reverted_version_restores_quorum_without_a_command() {
    let two = "two_node=\"1\" expected_votes=\"1\" ldap_watch=\"yes\" ldap_watch_interval=\"1\"";
    let server = server("revert", &conf(2, two));
    let mut lab = lab(&server, "", 2);
    lab.start_all();
    let mut watch = lab.watch(0);
    lab.kill(1);
    watch.lost(1);
    lab.agree(&[0]);
    let change = |two_node, expected, version: &str| {
        server.set("cn=cman,name=cluster", "rhcsTwo-node", two_node);
        server.set("cn=cman,name=cluster", "rhcsExpected-votes", expected);
        server.set(TOP, "rhcsConfig-version", version);
    };
    change("0", "2", "6");
    lab.logged(0, "version 6 of the directory was not activated: this change would leave");
    assert_eq!(lab.run(0, "cman_tool version -r -f").code, Some(0), "{}", lab.log(0));
    let blocked = lab.run(0, "cman_tool status | grep ^Quorum:").stdout;
    assert_eq!(blocked, "Quorum: 2 Activity blocked\n");
    in_force(&lab, &[0], 7, || change("1", "1", "7"));
    assert_eq!(lab.run(0, "cman_tool wait -q -t 5").code, Some(0), "{}", lab.log(0));
}

#[test]
#[ignore = "root"]
fn change_notifications_of_the_server_take_effect_at_once() {
    let text = conf(3, "ldap_watch=\"yes\" ldap_watch_interval=\"20\"");
    let tells = "moduleload syncprov\nAFTER\noverlay syncprov";
    let server = server_with("tells", &text, tells);
    let mut lab = lab(&server, "", 3);
    lab.start_all();
    // The notifications begin after the first search.
    raise(&lab, &[0, 1, 2], &server, 6);
    let took: Vec<_> = (7..10).map(|version| raise(&lab, &[0, 1, 2], &server, version)).collect();
    figure("a version in the directory is in force (notified)", &took);
    assert!(took.iter().all(|took| *took < Duration::from_secs(6)), "{took:?}\n{}", lab.log(0));
}

#[test]
#[ignore = "root"]
fn another_node_polls_if_the_first_cannot_reach_the_directory() {
    let text = conf(3, "ldap_watch=\"yes\" ldap_watch_interval=\"1\"");
    let server = server("next", &text);
    let lab = lab(&server, "", 3);
    let link = server.dir.join("way");
    let open = || symlink(server.dir.join("sock"), &link).expect("it is ours");
    open();
    let url = format!("ldapi://{}", link.display().to_string().replace('/', "%2F"));
    for (host, variables) in
        [format!("export COROSYNC_LDAP_URL='{url}'; "), String::new(), String::new()]
            .into_iter()
            .enumerate()
    {
        let ran = lab.run(host, &format!("{variables}cman_tool join"));
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
    lab.agree(&[0, 1, 2]);
    fs::remove_file(&link).expect("it is there");
    in_force(&lab, &[0, 1, 2], 6, || server.set(TOP, "rhcsConfig-version", "6"));
    for host in 0..3 {
        lab.logged(host, "config version 5 -> 6, by node 2");
        assert_eq!(count(&lab, host, "config version 6 is proposed by"), 1, "{}", lab.log(host));
    }
    assert_eq!(count(&lab, 0, "the directory gives no configuration"), 1, "{}", lab.log(0));
    open();
    lab.logged(0, "the directory answers, with version 6 that is in force");
    in_force(&lab, &[0, 1, 2], 7, || server.set(TOP, "rhcsConfig-version", "7"));
    lab.logged(2, "config version 6 -> 7, by node 1");
    for host in 0..3 {
        assert_eq!(lab.run(host, "cman_tool leave").code, Some(0));
    }
}

#[test]
#[ignore = "root"]
fn a_broken_directory_is_reported_once_and_affects_no_running_node() {
    let text = conf(3, "ldap_watch=\"yes\" ldap_watch_interval=\"1\"");
    let mut server = server("broken", &text);
    let mut lab = lab(&server, "", 3);
    lab.start_all();
    let status = |lab: &Lab| lab.connect(0).expect("it runs").status().expect("it answers");
    let before = status(&lab);
    server.stop();
    lab.logged(0, "the directory gives no configuration: ");
    let socket = server.dir.join("sock");
    let hung = UnixListener::bind(&socket).expect("the server is gone");
    lab.logged(0, "cannot search: no answer within 1s");
    drop(hung);
    fs::remove_file(&socket).expect("it was just made");
    server.resume();
    lab.logged(0, "the directory answers, with version 5 that is in force");
    let node = "name=iscsi2,cn=clusternode,cn=clusternodes,name=cluster";
    // A newer version that is invalid: two nodes have the same id.
    server.set(node, "rhcsNodeid", "1");
    server.set(TOP, "rhcsConfig-version", "6");
    lab.logged(0, "nodeid");
    let after = status(&lab);
    assert_eq!(
        (after.generation, after.config_version, after.members),
        (before.generation, 5, 3),
        "nothing has changed"
    );
    assert_eq!(count(&lab, 0, "no answer within 1s"), 1, "{}", lab.log(0));
    // A node that polls in its place reports the same error at most once.
    for host in 1..3 {
        assert!(count(&lab, host, "no answer within 1s") <= 1, "{}", lab.log(host));
    }
}
