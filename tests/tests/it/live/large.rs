//! Configurations of the maximum size can be distributed, stored and read. Larger ones are refused.

use std::fmt::Write;
use std::fs;
use std::time::{Duration, Instant};

use lab::{Lab, Setup};
use tools::ldif::to_ldif;

use super::{LISTING1, figure};
use crate::directory::server::{BASE, Server};
use crate::directory::tool;

/// Maximum size of a configuration in bytes.
const LIMIT: usize = 1 << 20;

/// Maximum time until a configuration that is too large is refused.
const QUICK: Duration = Duration::from_secs(5);

/// Listing 1 with this many resources, and with a comment that extends it to this size.
fn large(version: u32, size: usize, resources: usize) -> String {
    let mut rm = "<rm><resources>\n".to_owned();
    for number in 0..resources {
        let file = format!("/srv/{}/s{number}", "directory/".repeat(20));
        let _ = writeln!(rm, "<script name=\"s{number}\" file=\"{file}\"/>");
    }
    rm.push_str("</resources></rm>");
    let text = LISTING1.replace("config_version=\"5\"", &format!("config_version=\"{version}\""));
    let text = text.replace("<rm/>", &rm);
    let filling = size - text.len() - "<!---->\n".len();
    format!("{text}<!--{}-->\n", " ".repeat(filling))
}

/// Activates this text on all nodes from the first host. Returns the duration.
fn distribute(lab: &Lab, text: &str, version: u64) -> Duration {
    fs::write(lab.home(0).config(), text).expect("the directory is ours");
    let asked = Instant::now();
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(0), "{}\n{}", ran.stderr, lab.log(0));
    lab.wait_for_version(&[0, 1], version);
    asked.elapsed()
}

#[test]
#[ignore = "root"]
fn configurations_up_to_one_mebibyte_are_supported() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    lab.start_all();
    let mut times = Vec::new();
    for (version, size) in [(6, 600_000), (7, LIMIT)] {
        let text = large(version, size, size / 300);
        assert_eq!(text.len(), size);
        times.push(distribute(&lab, &text, version.into()));
        lab.written(1, lab.home(1).config(), |now| now == text);
    }
    figure("600 kB and 1 MiB to two nodes", &times);
    assert!(times.iter().all(|time| *time < Duration::from_secs(10)), "{times:?}");
    lab.terminate(1);
    assert!(lab.ended(1).success());
    let began = Instant::now();
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    figure("a start with 1 MiB", &[began.elapsed()]);
    let read = lab.run(1, "ccs_config_dump -r | grep -c '<script '").stdout;
    assert_eq!(read.trim(), (LIMIT / 300).to_string());
    // One byte more is refused at once, by a running node and at a start.
    fs::write(lab.home(0).config(), large(8, LIMIT + 1, 100)).expect("the directory is ours");
    lab.terminate(1);
    assert!(lab.ended(1).success());
    fs::write(lab.home(1).config(), large(8, LIMIT + 1, 100)).expect("the directory is ours");
    for (host, command) in [(0, "cman_tool version -r"), (1, "clusterd")] {
        let asked = Instant::now();
        let ran = lab.run(host, command);
        assert!(asked.elapsed() < QUICK, "{command}: {:?}", asked.elapsed());
        assert!(ran.code != Some(0), "{command}: {ran:?}");
        assert!(ran.stderr.contains("1048576"), "{command}: {ran:?}");
    }
}

#[test]
#[ignore = "root"]
fn a_directory_may_contain_a_large_configuration() {
    let mut server = Server::start("live-large", "sizelimit unlimited");
    // The text generated from the directory lacks the comment, and has different whitespace.
    let text = large(5, 900_000, 3_000);
    let file = server.file("cluster.conf");
    fs::write(&file, &text).expect("it can be written");
    server.add_offline(&tool(to_ldif, &[BASE, "--from", &file]));
    let setup = Setup::new("", 2).with(&[
        ("CONFIG_LOADER", "ldapconfig"),
        ("COROSYNC_LDAP_URL", &server.url()),
        ("COROSYNC_LDAP_BASEDN", BASE),
    ]);
    let mut lab = Lab::new(&setup);
    let began = Instant::now();
    lab.start_all();
    let started = began.elapsed();
    server.set("name=cluster", "rhcsConfig-version", "6");
    let asked = Instant::now();
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(0), "{}\n{}", ran.stderr, lab.log(0));
    lab.wait_for_version(&[0, 1], 6);
    figure("a large directory: start of two nodes, next version", &[started, asked.elapsed()]);
    let read = lab.run(1, "ccs_config_dump -r | grep -c '<script '").stdout;
    assert_eq!(read.trim(), "3000");
}
