//! Real shells are the oracle for quoting.

use std::process::Command;

use super::{
    is_control, operand, operand_with, printable, printable_lines, quote, quote_for_script,
};

/// Names with every ASCII character at the start, in the middle and at the end; and injections.
fn names() -> Vec<String> {
    let letters = ('\x01'..='\x7f').chain(['é', '\u{9b}', '\u{202e}']);
    let others = ["", "a$(echo x)", "`echo x`", "{a,b}", "'\n; echo x; '", "\\'\x1b; echo x #"];
    letters.map(|it| format!("{it}a{it}7{it}")).chain(others.map(String::from)).collect()
}

/// The arguments that `shell` makes of `words`.
fn arguments(shell: &str, words: &[String]) -> Vec<String> {
    let script = format!(r"printf '%s\0' {}", words.join(" "));
    let output = Command::new(shell).args(["-c", &script]).output().expect("the shell exists");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().split_terminator('\0').map(String::from).collect()
}

#[test]
fn a_printed_name_is_one_argument_and_has_no_control_characters() {
    let quoted: Vec<String> = names().iter().map(|name| quote(name).into_owned()).collect();
    assert!(!quoted.concat().chars().any(is_control));
    assert_eq!(arguments("bash", &quoted), names());
    assert_eq!(arguments("sh", &quoted).len(), names().len());
}

#[test]
fn a_name_in_a_script_is_exact_in_every_shell() {
    let quoted: Vec<String> = names().iter().map(|name| quote_for_script(name).into()).collect();
    for shell in ["sh", "bash"] {
        assert_eq!(arguments(shell, &quoted), names(), "{shell}");
    }
}

#[test]
fn ordinary_names_stay_unchanged() {
    for name in ["service:www", "clone:cache@node1", "/etc/hosts", "10.0.0.1/24"] {
        assert_eq!(quote(name), name);
    }
}

#[test]
fn control_characters_become_escapes() {
    assert_eq!(printable("é\t\n\r\x07\u{9b}\u{202e}"), "é\t\\n\\r\\x07\\x9b\\u{202e}");
    assert_eq!(printable_lines("a\r\nb"), "a\\r\nb");
}

#[test]
fn remedies_name_the_packages_of_rhel() {
    let adapted = crate::system::for_rhel("apt install ./fenced_*.deb fence-agents; true");
    assert_eq!(adapted, "dnf install ./fenced-[0-9]*.rpm fence-agents-all; true");
    assert_eq!(crate::system::for_rhel("apt install --only-upgrade a"), "dnf upgrade a");
}

#[test]
fn a_name_that_looks_like_an_option_follows_two_dashes() {
    assert_eq!([operand("n1"), operand("-n 1")], ["n1", "-- '-n 1'"]);
    let with_option = ["n1", "-n1"].map(|name| operand_with(name, "--force"));
    assert_eq!(with_option, ["n1 --force", "--force -- -n1"]);
}
