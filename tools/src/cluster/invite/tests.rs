use clap::Parser;

use super::*;
use crate::cluster::options::Options;

#[test]
fn names_that_could_be_read_as_options_or_commands_are_refused() {
    for name in ["node3", "node-3.example.org", "3com_1"] {
        assert!(is_host_name(name), "{name}");
    }
    for name in ["", "-o", ".", "a b", "a;b", "a\n", "é", &"a".repeat(MAX_NAME + 1)] {
        assert!(!is_host_name(name), "{name}");
    }
}

#[test]
fn printed_command_is_accepted() {
    let token = Token::random().expect("random numbers");
    let invite = Options::try_parse_from(["cluster", "invite", "node3"]).expect("valid");
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut streams = Streams { out: &mut out, err: &mut err };
    let mut session = Session { options: &invite.global, streams: &mut streams, guest: None };
    let address = "[2001:db8::1]:11111".parse().expect("valid");
    let packages = ["clusterd", "fenced"];
    session.announce(address, &token, 60, &packages).expect("the output is a buffer");
    let printed = String::from_utf8(out).expect("it is text");
    assert!(printed.contains("needs the packages clusterd and fenced:\n"), "{printed}");
    let command =
        printed.lines().find_map(|line| line.strip_prefix("    ")).expect("it is indented");
    assert!(command.contains(&token.to_string()), "{printed}");
    Options::try_parse_from(command.split(' ')).expect("valid");
}
