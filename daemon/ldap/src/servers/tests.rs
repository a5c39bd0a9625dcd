use std::time::Duration;

use clap::Parser;
use testbed::scratch::Scratch;

use super::*;
use crate::source::DirectoryOptions;

/// Queries the servers with a timeout of 3 s. The test program runs another script for each server.
fn ask_all(servers: &[(&str, &str)]) -> Result<String, DirectoryError> {
    let scratch = Scratch::new("directory-servers").expect("the system has a temporary directory");
    let case = |(url, script): &(&str, &str)| format!("{url}) {script};;\n");
    let cases: String = servers.iter().map(case).collect();
    let script = format!("case \"$2\" in\n{cases}esac");
    let program = scratch.script("program", &script).expect("the directory is writable");
    let urls: Vec<&str> = servers.iter().map(|(url, _)| *url).collect();
    let urls = urls.join(" ");
    let words = ["", "--base", "dc=x", "--url", &urls, "--within", "3000"];
    let asked = DirectoryOptions::try_parse_from(words).expect("valid settings");
    ask(&program, &asked, &asked.source().expect("valid settings"))
}

const GOOD: (&str, &str) = ("ldap://good", "echo here it is");

#[test]
#[ignore = "slow"]
fn the_next_server_is_queried_if_one_fails() {
    for script in [
        "exec sleep 60",
        "kill -9 $$",
        "exec yes",
        "echo refused >&2; exit 1",
        "true",
        "echo half; exec >&-; exec sleep 60",
    ] {
        let answer = ask_all(&[("ldap://bad", script), GOOD]);
        assert_eq!(answer.ok().as_deref(), Some("here it is\n"), "{script}");
    }
    let began = Instant::now();
    let hangs = "exec sleep 60";
    let answer = ask_all(&[("ldap://a", hangs), ("ldap://b", hangs), GOOD]);
    assert_eq!(
        answer.ok().as_deref(),
        Some("here it is\n"),
        "each server gets a share of the time"
    );
    assert!(began.elapsed() < Duration::from_secs(20));
}

#[test]
fn every_server_is_queried_with_the_options() {
    let answer = ask_all(&[("ldap://bad", "exit 1"), ("ldap://a", "echo $COROSYNC_LDAP_BASEDN")]);
    assert_eq!(answer.ok().as_deref(), Some("dc=x\n"));
}

#[test]
fn each_failure_names_its_server() {
    let failing = "echo ldap://a: cannot connect >&2; exit 1";
    let error = ask_all(&[("ldap://a", failing), ("ldap://b", "kill -9 $$")]);
    let text = error.expect_err("no server answers").to_string();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[0], "ldap://a: cannot connect");
    assert!(lines[1].starts_with("ldap://b: the program that asks the directory ended"), "{text}");
}

#[test]
fn invalid_content_or_settings_end_the_failover() {
    let wrong = ("ldap://wrong", "echo ldap://wrong: no votes >&2; exit 3");
    let error = ask_all(&[wrong, GOOD]).expect_err("the directory content is invalid");
    assert!(
        matches!(&error, DirectoryError::Content(lines) if lines == &["ldap://wrong: no votes"])
    );
    let unusable = ("ldap://any", "echo certificates x: none >&2; exit 2");
    let error = ask_all(&[unusable, GOOD]).expect_err("the local settings are invalid");
    assert!(matches!(error, DirectoryError::Certificates(_)), "{error}");
}
