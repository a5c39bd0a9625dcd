use proptest::prelude::*;

use super::*;

fn entry(value: &[u8]) -> Entry {
    let dn = "cn=x,dc=de".parse().expect("valid DN");
    Entry { dn, attributes: vec![Attribute::new("rhcsFoo", value)], line: None }
}

#[test]
fn special_values_are_written_in_base64() {
    for (value, line) in [
        ("a b", "rhcsFoo: a b"),
        ("", "rhcsFoo: "),
        (" a", "rhcsFoo:: IGE="),
        ("a ", "rhcsFoo:: YSA="),
        (":a", "rhcsFoo:: OmE="),
        ("ä", "rhcsFoo:: w6Q="),
        ("a\nb", "rhcsFoo:: YQpi"),
    ] {
        let text = write(&[entry(value.as_bytes())], false);
        assert_eq!(text, format!("\ndn: cn=x,dc=de\n{line}\n"));
    }
}

#[test]
fn long_lines_are_folded_on_request() {
    let text = write(&[entry("x".repeat(200).as_bytes())], true);
    assert!(text.lines().all(|line| line.len() <= COLUMNS), "{text}");
    assert_eq!(text.lines().filter(|line| line.starts_with(' ')).count(), 2);
}

#[test]
fn folding_keeps_long_runs_of_blanks() {
    for blank in [" ", "\t", "\x0c", "\r"] {
        for text in (0..3 * COLUMNS).map(|count| format!("a{}b", blank.repeat(count))) {
            let mut entry = entry(text.as_bytes());
            entry.attributes.push(Attribute::new(format!("\x0c{}", &text[1..]), "c"));
            let folded = write(&[entry.clone()], true);
            let found = read("x.ldif", folded.as_bytes()).expect("can be parsed");
            assert_eq!(write(&found, false), write(&[entry], false));
        }
    }
}

#[test]
fn a_line_of_blanks_ends_a_record_unless_the_value_continues() {
    let text = "dn: cn=other\nx: 1\ny: a\n   \n b\n  \ndn: name=cluster,dc=de\nname: a\n   \n b\n \t\n\
                dn: cn=rm,name=cluster,dc=de\ncn: rm\n  ";
    for (end, size) in [("\n", 1), ("\n", 999), ("\r\n", 1), ("\r\n", 999)] {
        let mut reader = Reader::new("x.ldif", Some(&"dc=de".parse().expect("valid DN")));
        text.replace('\n', end).as_bytes().chunks(size).for_each(|piece| reader.push(piece));
        let found = reader.finish().expect("can be parsed");
        let found = Vec::from_iter(found.into_iter().map(|entry| entry.attributes));
        assert_eq!(found, [[Attribute::new("name", "a  b")], [Attribute::new("cn", "rm")]]);
    }
}

#[test]
fn every_error_is_reported_with_its_line() {
    let text = "version: 1\n# a comment\n  that goes on\nfoo: 1\n\ndn: cn\nx: 1\n\ndn: cn=a\nnocolon\n\
                dn: cn=b\ny:: ###\nz:< file:///etc/passwd\nchangetype: modify\n";
    let problems = read("x.ldif", text.as_bytes()).expect_err("contains errors");
    let lines: Vec<Option<u32>> = problems.iter().map(|problem| problem.line).collect();
    assert_eq!(lines, [4, 6, 10, 11, 12, 13, 14].map(Some));
    let problems = read("x.ldif", b"dn: cn=a\n\xff: 1\n").expect_err("not UTF-8");
    assert_eq!(problems[0].line, Some(2));
}

/// Output of `ldapsearch` without `-LLL`.
const SEARCHED: &str = "# extended LDIF\n#\n# LDAPv3\n# base <dc=de> with scope subtree\n#\n\n\
    # cluster, de\ndn: name=cluster,dc=de\nname: c\nrhcsConfig-version: 5\n\n\
    # search result\nsearch: 2\nresult: 0 Success\n\n# numResponses: 2\n# numEntries: 1\n";

#[track_caller]
fn assert_cluster(bytes: &[u8]) {
    let entries = read("x.ldif", bytes).expect("can be parsed");
    let [entry] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!((entry.dn.to_string().as_str(), entry.line), ("name=cluster,dc=de", Some(8)));
    let wanted = [Attribute::new("name", "c"), Attribute::new("rhcsConfig-version", "5")];
    assert_eq!(entry.attributes, wanted);
}

#[test]
fn search_output_is_parsed_in_utf8_or_with_a_byte_order_mark() {
    assert_cluster(SEARCHED.as_bytes());
    assert_cluster(format!("\u{feff}{SEARCHED}").as_bytes());
    assert_cluster(SEARCHED.replace('\n', "\r\n").as_bytes());
    assert_cluster(SEARCHED.replace(": 5\n", ": 5 \t \n").as_bytes());
    assert_cluster(SEARCHED.replace("\n\n", "\n  \n").as_bytes());
    let units = || [0xfeff].into_iter().chain(SEARCHED.encode_utf16());
    assert_cluster(&units().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
    assert_cluster(&units().flat_map(u16::to_be_bytes).collect::<Vec<u8>>());
    let unmarked: Vec<u8> = SEARCHED.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let problems = read("x.ldif", &unmarked).expect_err("nothing names the encoding");
    assert!(problems[0].to_string().contains("save the file in UTF-8"), "{problems:?}");
}

#[test]
fn incomplete_search_result_is_refused() {
    let text = SEARCHED.replace("0 Success", "4 Size limit exceeded");
    let problems = read("x.ldif", text.as_bytes()).expect_err("incomplete result");
    let expected = "x.ldif:14: the search result is incomplete: \"4 Size limit exceeded\"";
    assert_eq!(problems[0].to_string(), expected);
}

#[test]
fn other_entries_are_skipped() {
    let photo = "A".repeat(1 << 20);
    let other =
        format!("dn: uid=x+cn=#04,ou=people,dc=de\nbroken\njpegPhoto:: {photo}\n goes on\n\n");
    let text = format!("{other}{SEARCHED}\n{other}dn: cn=a,name=cluster,dc=de\n\n");
    let base = "dc=de".parse().expect("valid DN");
    for size in [1 << 10, 7, text.len()] {
        let mut reader = Reader::new("x.ldif", Some(&base));
        let pieces = if size == 7 { &text.as_bytes()[other.len()..] } else { text.as_bytes() };
        pieces.chunks(size).for_each(|piece| reader.push(piece));
        let entries = reader.finish().expect("other entries are skipped");
        let names: Vec<String> = entries.iter().map(|entry| entry.dn.to_string()).collect();
        assert_eq!(names, ["name=cluster,dc=de", "cn=a,name=cluster,dc=de"]);
    }
}

proptest! {
    #[test]
    fn every_value_round_trips(value in any::<Vec<u8>>(), fold in any::<bool>()) {
        let text = write(&[entry(&value)], fold);
        let found = read("x", text.as_bytes()).expect("can be parsed again");
        prop_assert_eq!(&found[0].attributes, &entry(&value).attributes);
        prop_assert_eq!(found[0].line, Some(2));
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in any::<Vec<u8>>()) {
        let _ = read("x", &bytes);
    }

    #[test]
    fn arbitrary_lines_never_panic(text in "(dn|x|version|#|)(:|::|:<| )?.{0,9}\n{0,2}( .{0,3}\n)?") {
        let _ = read("x", text.as_bytes());
    }
}
