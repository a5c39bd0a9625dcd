use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::cman::tests::fake::{FakeCluster, FakeDaemon};
use crate::scratch::{LISTING1, Output, Scratch, environment, run_tool};

mod reference;

fn output(out: &str, err: &str, code: u8) -> Output {
    Output { out: out.to_owned(), err: err.to_owned(), code }
}

#[track_caller]
fn validate_text(text: &str, line: &str) -> Output {
    let scratch = Scratch::with(text);
    run_tool(run, &environment(&scratch), line)
}

const VALID: &str = "Configuration validates\n";

#[test]
fn valid_configuration_validates() {
    assert_eq!(validate_text(LISTING1, ""), output(VALID, "", 0));
    assert_eq!(validate_text(LISTING1, "-q"), output("", "", 0));
    assert_eq!(validate_text(LISTING1, "-C xmlconfig"), output(VALID, "", 0));
}

#[test]
fn a_file_is_validated_with_or_without_f() {
    let other = Scratch::with("<cluster");
    let file = other.conf();
    let found = validate_text(LISTING1, &file.display().to_string());
    assert_eq!((found.code, found.out.contains(VALID)), (1, false), "{found:?}");
    assert_eq!(found, validate_text(LISTING1, &format!("-f {}", file.display())));
}

#[test]
fn v_prints_every_step() {
    let found = validate_text(LISTING1, "-v");
    let (first, rest) = found.out.split_once('\n').expect("it has lines");
    let name = first.strip_prefix("Creating temporary file: ").expect("it is the first");
    assert!(name.starts_with("tmp.") && name.len() == "tmp.sVld29tbzX".len(), "{name}");
    assert_eq!(
        rest,
        "Config interface set to: xmlconfig:cmanpreconfig\n\
         Configuration stored in temporary file\n\
         Validating..\n\
         Configuration validates\n\
         Validation completed\n"
    );
    assert!(!std::env::temp_dir().join(name).exists(), "it is gone");
}

#[test]
fn conflicting_options_are_errors() {
    let refused = |line: &str, text: &str| {
        let err = format!("Error: invalid options. {text}\n");
        assert_eq!(validate_text(LISTING1, line), output("", &err, 255), "{line}");
    };
    refused("-vq", "-q can not be set together with -v");
    refused("-qv", "-v can not be set together with -q");
    refused("-f a -l b", "-l can not be set together with -f");
    refused("-l a -C b", "-C can not be set together with -l");
    refused("-r -f b", "-f can not be set together with -r");
    refused("-R x", "-R x is not a version");
    refused("a b", "a: one configuration at a time");
    refused("-r a", "a: one configuration at a time");
    for (line, why) in [
        ("-f", "getopt: option requires an argument -- 'f'\n"),
        ("-Z", "getopt: invalid option -- 'Z'\n"),
    ] {
        let found = validate_text(LISTING1, line);
        assert_eq!((found.err.as_str(), found.code), (why, 255));
        assert!(found.out.starts_with("Usage: "), "{found:?}");
    }
}

#[test]
fn load_errors_have_the_messages_of_cman() {
    let scratch = Scratch::new();
    let here = environment(&scratch);
    let path = here.file().display().to_string();
    let missing = format!("I/O warning : failed to load external entity \"{path}\"\n");
    let end = "Unable to get the configuration\n";
    assert_eq!(run_tool(run, &here, ""), output("\n", &format!("{missing}{end}"), 255));
    assert_eq!(run_tool(run, &here, "-R 5"), output("\n", &format!("{missing}{end}"), 253));
    let known = "supported are xmlconfig, corosync, ldapconfig and cmanpreconfig";
    let err = format!("unknown loader nosuch: {known}\n{end}");
    assert_eq!(run_tool(run, &here, "-C nosuch"), output("\n", &err, 255));
    let found = validate_text(&LISTING1.replace("</clusternodes>", ""), "");
    assert_eq!((found.out.as_str(), found.code), ("\n", 255));
    assert!(found.err.contains(":14: Opening and ending tag mismatch: clusternodes line 4"));
    assert!(found.err.ends_with(end), "{found:?}");
    let found = validate_text(&LISTING1.replace("iscsi1", "other"), "");
    assert!(found.err.starts_with("Cannot find node name in cluster.conf"), "{found:?}");
    assert_eq!(found.code, 255);
}

#[test]
fn all_problems_are_printed_with_line_and_expected_value() {
    let text = LISTING1
        .replace("config_version=\"5\"", "config_version=\"abc\"")
        .replace("two_node=\"1\"", "two_node=\"both\" bogus=\"1\"")
        .replace("nodeid=\"2\"", "nodeid=\"1\"");
    let scratch = Scratch::with(&text);
    let path = scratch.conf().display().to_string();
    let found = run_tool(run, &environment(&scratch), &format!("-f {path}"));
    let expected = format!(
        "{path}:2: cluster.config_version: \"abc\" is not a number from 1 to 2147483647\n\
         {path}:3: cluster.cman.two_node: \"both\" is not yes or no\n\
         {path}:3: cluster.cman.bogus: cman has no attribute bogus; it has no effect\n\
         {path}:8: cluster.clusternodes.clusternode[2].nodeid: \"1\" is already the id of node \
         iscsi1 (expected: a unique id)\n\
         Configuration fails to validate\n"
    );
    assert_eq!(found, output(&expected, "", 3));
}

#[test]
fn warnings_do_not_change_the_exit_status() {
    let text = LISTING1.replace("expected_votes=\"1\"", "expected_votes=\"2\"");
    let found = validate_text(&text, "");
    assert_eq!((found.out.as_str(), found.code), (VALID, 0));
    assert!(found.err.contains(":3: warning: cluster.cman.expected_votes: "), "{found:?}");
    assert_eq!(validate_text(&text, "-q"), output("", "", 0));
}

#[test]
fn r_requires_a_newer_version() {
    assert_eq!(validate_text(LISTING1, "-R 4"), output(VALID, "", 0));
    let why = "Configuration version 5 is not newer than 5\n";
    assert_eq!(validate_text(LISTING1, "-R 5"), output("", why, 254));
}

#[test]
fn n_keeps_the_temporary_file() {
    let scratch = Scratch::with(LISTING1);
    let here = environment(&scratch);
    let kept = scratch.path().join("kept");
    let line = |options: &str| format!("{options} -t {}", kept.display());
    assert_eq!(run_tool(run, &here, &line("-q")).code, 0);
    assert!(!kept.exists(), "nobody wanted it");
    assert_eq!(run_tool(run, &here, &line("-q -n")).code, 0);
    let text = std::fs::read_to_string(&kept).expect("it was kept");
    assert!(text.contains("nodename=\"iscsi1\" cluster_id=\"46516\""), "{text}");
    let refused = run_tool(run, &here, &line("-q -n"));
    assert_eq!(refused.code, 255);
    assert!(refused.err.contains("exists"), "{refused:?}");
    let mode = || kept.metadata().expect("it was kept").permissions().mode() & 0o777;
    assert_eq!(mode(), 0o600, "it can have passwords");
    std::fs::set_permissions(&kept, std::fs::Permissions::from_mode(0o644)).expect("it is ours");
    let copy = format!("{} -f {}", line("-q -n -o"), here.file().display());
    assert_eq!((run_tool(run, &here, &copy).code, mode()), (0, 0o640));
    assert_eq!(std::fs::read_to_string(&kept).expect("it was kept"), LISTING1);
}

#[test]
fn json_prints_one_object() {
    let found = validate_text(&LISTING1.replace("nodeid=\"2\"", "nodeid=\"x\""), "--json");
    let object: serde_json::Value = serde_json::from_str(&found.out).expect("it is one object");
    assert_eq!((object["valid"].as_bool(), found.code), (Some(false), 3));
    assert_eq!(object["config_version"], 5);
    let problem = &object["problems"][0];
    assert_eq!(problem["severity"], "error");
    assert_eq!(problem["line"], 8);
    assert_eq!(problem["path"], "cluster.clusternodes.clusternode[2].nodeid");
    assert_eq!(problem["expected"], "a number from 1 to 4294967295");
    let found = validate_text("", "--json");
    let object: serde_json::Value = serde_json::from_str(&found.out).expect("it is one object");
    assert!(object["error"].as_str().is_some_and(|why| why.ends_with("Document is empty")));
}

/// Runs the command against a daemon that uses this configuration. The local file is invalid.
fn running(text: Option<&str>, line: &str) -> Output {
    let scratch = Scratch::with("<cluster");
    let mut world = FakeCluster::new("iscsi1");
    world.text = text.map(str::to_owned);
    let daemon = FakeDaemon::start(world);
    let environment = Environment { socket: daemon.socket().to_owned(), ..environment(&scratch) };
    run_tool(run, &environment, line)
}

#[test]
fn r_validates_the_configuration_of_the_daemon() {
    assert_eq!(running(Some(LISTING1), "-r"), output(VALID, "", 0));
    let found = running(Some(&LISTING1.replace("<rm/>", "<rm bogus=\"1\"/>")), "-r");
    assert_eq!(found.code, 3, "{found:?}");
    assert!(found.out.starts_with("running:"), "{found:?}");
    assert!(found.out.ends_with("Configuration fails to validate\n"), "{found:?}");
    let none = "only root may\nUnable to get the configuration\n";
    assert_eq!(running(None, "-r"), output("\n", none, 255));
    let old = "Configuration version 5 is not newer than 5\n";
    assert_eq!(running(Some(LISTING1), "-r -R 5"), output("", old, 254));
}

#[test]
fn help_documents_every_option() {
    assert_eq!(crate::getopt::undocumented(options::GRAMMAR, options::USAGE), [""; 0]);
}
