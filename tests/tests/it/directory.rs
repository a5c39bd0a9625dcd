//! Tests the configuration in an LDAP directory with a real OpenLDAP server: it accepts the
//! generated schema and entries, and returns the same configuration.
//!
//! The servers listen on sockets in a temporary directory or on the loopback address, and end with
//! their test. The tests need `slapd`.

mod asking;
mod ds389;
mod generated;
pub(crate) mod server;

use std::ffi::OsString;
use std::fs;
use std::process::Command;

use tools::ldif::{Streams, from_ldif, to_ldif};

use self::server::{BASE, Server, run};

/// A configuration with every supported element.
const FULL: &str = include_str!("directory/full.conf");

pub(crate) fn tool(tool: fn(Vec<OsString>, &mut Streams<'_>) -> u8, words: &[&str]) -> String {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let words = std::iter::once("tool").chain(words.iter().copied()).map(OsString::from);
    let code = tool(words.collect(), &mut Streams { out: &mut out, err: &mut err });
    let complaints = String::from_utf8_lossy(&err);
    // Only one node has fence devices, and the tool warns about the others.
    let other = complaints.lines().find(|line| !line.contains("has no fence method"));
    assert_eq!((code, other), (0, None), "no error message");
    String::from_utf8(out).expect("text")
}

/// The entries of a configuration, sorted, so that their order does not matter.
fn entries(conf: &str) -> Vec<String> {
    let text = tool(to_ldif, &[BASE, "--from", conf]);
    let sorted = |entry: &str| {
        let mut lines: Vec<&str> = entry.lines().collect();
        lines.sort_unstable();
        lines.join("\n")
    };
    let mut entries: Vec<String> = text.split("\n\n").map(sorted).collect();
    entries.sort();
    entries
}

#[test]
#[ignore = "package slapd"]
fn a_configuration_loaded_with_ldapadd_round_trips() {
    let server = Server::start("full", "");
    let conf = server.file("full.conf");
    fs::write(&conf, FULL).expect("the file is writable");
    server.add(&tool(to_ldif, &[BASE, "--from", &conf, "--fold"]));
    let back = tool(from_ldif, &[BASE, "--from", &server.search()]);
    let again = server.file("again.conf");
    fs::write(&again, &back).expect("the file is writable");
    assert_eq!(entries(&again), entries(&conf), "{back}");
}

/// A witness, new arguments of fence agents, and names and values that no schema can foresee.
#[test]
#[ignore = "package slapd"]
fn the_directory_holds_every_valid_configuration() {
    let server = Server::start("open", "");
    let conf = server.file("open.conf");
    fs::write(&conf, include_str!("directory/open.conf")).expect("the file is writable");
    let convert = |tool: fn(Vec<OsString>, &mut Streams<'_>) -> u8, from: &str| {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let words = ["tool", BASE, "--from", from].map(OsString::from).to_vec();
        let code = tool(words, &mut Streams { out: &mut out, err: &mut err });
        let [out, err] = [out, err].map(|it| String::from_utf8(it).expect("text"));
        assert!(code == 0 && !err.contains("S3cret"), "{err}");
        out
    };
    let ldif = convert(to_ldif, &conf);
    for known in ["rhcsModel: net", "rhcsAlgorithm: ffsplit", "rhcsPlug: 1", "rhcsSsl-insecure: 1"]
    {
        assert!(ldif.contains(known), "{known} has no attribute of its own: {ldif}");
    }
    server.add(&ldif);
    let attributes = |text: &str| {
        let mut all: Vec<String> = text.split([' ', '>', '/']).map(str::to_owned).collect();
        all.retain(|it| it.contains("=\"") && !it.starts_with("version="));
        all.sort();
        all
    };
    let back = convert(from_ldif, &server.search());
    assert_eq!(attributes(&back), attributes(include_str!("directory/open.conf")), "{back}");
}

#[test]
#[ignore = "package slapd"]
fn the_schema_can_be_added_to_the_server_configuration() {
    let server = Server::start("config", "");
    let conf = server.file("plain.conf");
    let plain = "include /etc/ldap/schema/core.schema\ndatabase config\n";
    fs::write(&conf, plain).expect("the file is writable");
    let tree = server.file("slapd.d");
    fs::create_dir(&tree).expect("the directory is writable");
    run(Command::new("/usr/sbin/slaptest").args(["-f", &conf, "-F", &tree]));
    let schema = server.file("schema.ldif");
    fs::write(&schema, tool(to_ldif, &["--schema", "config"])).expect("the file is writable");
    run(Command::new("/usr/sbin/slapadd").args(["-F", &tree, "-n", "0", "-l", &schema]));
    let all = run(Command::new("/usr/sbin/slapcat").args(["-F", &tree, "-n", "0"]));
    assert!(all.contains("rhcsClusternode"), "{all}");
}
