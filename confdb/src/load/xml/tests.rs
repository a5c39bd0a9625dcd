use proptest::prelude::*;

use super::super::text::MAX_TEXT_LEN;
use super::*;
use crate::tree::{MAX_DEPTH, MAX_KEYS};

fn lines(text: &[u8]) -> Vec<String> {
    load("f", text).problems.iter().map(ToString::to_string).collect()
}

#[track_caller]
fn assert_only(text: &str, problem: &str) {
    assert_eq!(lines(text.as_bytes()), [problem], "{text}");
}

#[test]
fn elements_and_attributes_have_a_position() {
    let loaded = load("f", b"<?xml version=\"1.0\"?>\n<a>\n  <b x=\"1\"\n     y=\"2\"/></a>");
    assert!(loaded.well_formed && loaded.problems.is_empty());
    let b = loaded.tree.find(&"a.b".parse().unwrap())[0];
    assert_eq!(loaded.tree.position(b), Some(Position { line: 3, column: 3 }));
    let positions: Vec<Position> =
        loaded.tree.keys(b).iter().filter_map(|key| key.position).collect();
    assert_eq!(positions, [Position { line: 3, column: 6 }, Position { line: 4, column: 6 }]);
}

#[test]
fn references_are_resolved_and_whitespace_is_normalized() {
    let loaded = load("f", b"<a x=\"&lt;&gt;&amp;&apos;&quot;&#65;&#x42;\n\t&#10;\" y='\"'/>");
    assert_eq!(loaded.problems, []);
    let a = loaded.tree.children(Handle::ROOT)[0];
    let values: Vec<String> = loaded.tree.keys(a).iter().map(|key| key.value.to_string()).collect();
    assert_eq!(values, ["<>&'\"AB  \n", "\""]);
}

#[test]
fn byte_order_mark_does_not_count_as_a_column() {
    let loaded = load("f", b"\xef\xbb\xbf<a/>");
    assert_eq!(loaded.problems, []);
    let a = loaded.tree.children(Handle::ROOT)[0];
    assert_eq!(loaded.tree.position(a), Some(Position { line: 1, column: 1 }));
}

#[test]
fn empty_documents_have_their_own_error() {
    assert_only("", "f:1: Document is empty");
    assert_only(" \n\n", "f:3: Document is empty");
    assert_only("<!-- nothing -->", "f:1: Document is empty");
}

#[test]
fn encoding_errors_suggest_a_solution() {
    let remedy = "save the file in UTF-8";
    let undeclared = lines(b"<a>\n<b x=\"M\xfcller\"/></a>");
    assert!(undeclared[0].starts_with("f:2: these bytes are not UTF-8: save"), "{undeclared:?}");
    assert!(undeclared[0].contains("encoding=\"ISO-8859-1\""), "{undeclared:?}");
    assert_only(
        "<?xml version=\"1.0\" encoding=\"EBCDIC-XX\"?><a/>",
        &format!("f:1: encoding \"EBCDIC-XX\" is not supported: {remedy}"),
    );
    for wide in [&b"\xff\xfe\0\0<\0\0\0"[..], b"<\0a\0/\0>\0"] {
        let cause = "f:1: character \\u{0} is not allowed in XML";
        assert_eq!(lines(wide), [format!("{cause}: remove it, or {remedy}")]);
    }
    let broken = b"<?xml version=\"1.0\" encoding=\"Shift_JIS\"?>\n<a x=\"\xff\"/>";
    assert!(lines(broken)[0].starts_with(&format!("f:2: these bytes are not Shift_JIS: {remedy}")));
    assert_eq!(lines(b"<?xml version=\"1.0\" encoding=\"utf-8\"?><a/>"), [""; 0]);
}

#[test]
fn characters_that_xml_forbids_are_reported() {
    assert_only("<a>\n\u{1b}</a>", "f:2: character \\u{1b} is not allowed in XML");
    assert_only("<a x=\"&#1;\"/>", "f:1: character \\u{1} is not allowed in XML");
    assert_eq!(lines(b"<a x=\"&#0;\"/>").len(), 1);
    assert_eq!(lines(b"<a x=\"&#xd800;\"/>").len(), 1);
}

fn value(text: &str) -> String {
    let loaded = load("f", text.as_bytes());
    assert_eq!(loaded.problems, []);
    let a = loaded.tree.children(Handle::ROOT)[0];
    loaded.tree.keys(a)[0].value.to_string()
}

#[test]
fn entities_of_the_document_type_are_replaced() {
    assert_eq!(value("<!DOCTYPE a SYSTEM \"/opt/a.dtd\"><a x=\"1\"/>"), "1");
    let text = "<!DOCTYPE a [ <!-- <!ENTITY l \"no\"> --> <!ELEMENT a EMPTY>\n\
                <!ENTITY % p \"no\"> <!ENTITY l 'l>l'><!ENTITY l \"later\"><!ENTITY m \"&l;&#38;#38;\">]>\n\
                <a x=\"&m;&lt;\"/>";
    assert_eq!(value(text), "l>l&<");
}

#[test]
fn external_recursive_and_element_entities_are_refused() {
    let text = "<!DOCTYPE a [<!ENTITY n \"<b/>\"><!ENTITY r \"&r;\">\n\
                <!ENTITY x SYSTEM \"file:///etc/passwd\">]>\n<a x=\"&x;\" y=\"&r;\">\n&n;</a>";
    let lines = lines(text.as_bytes());
    assert_eq!(lines[0], "f:3: Entity 'x' is in another file, which is not supported");
    assert_eq!(lines[1], "f:3: value \"&r;\" of y nests more than 16 entities");
    assert_eq!(lines[2..], ["f:4: Entity 'n' contains elements".to_owned()]);
}

#[test]
fn entity_expansion_attack_is_refused() {
    let mut text = "<!DOCTYPE a [<!ENTITY e0 \"0123456789\">".to_owned();
    for level in 1..12 {
        let inner = format!("&e{};", level - 1).repeat(10);
        text.push_str(&format!("<!ENTITY e{level} \"{inner}\">"));
    }
    text.push_str("]><a x=\"&e11;\" y=\"&e11;\"/>");
    let lines = lines(text.as_bytes());
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(
        lines[0].ends_with("all entities together expand to more than 1048576 bytes"),
        "{lines:?}"
    );
}

#[test]
fn invalid_attributes_are_reported() {
    assert_only("<a x=\"1\" y=\"2\" x=\"3\"/>", "f:1: attribute x of a occurs twice");
    assert_only("<a x y=\"2\"/>", "f:1: attribute x of a has no value");
    assert_only("<a y=\"2\" x=1/>", "f:1: attribute x of a is not quoted");
    assert_only("<a x=/>", "f:1: attribute x of a has no value after '='");
    assert_only("<a x=\"1 < 2\"/>", "f:1: value \"1 < 2\" of x contains '<'");
    assert_only("<a x=\"&nbsp;\"/>", "f:1: Entity 'nbsp' not defined");
    assert_only("<a x=\"a & b\"/>", "f:1: value \"a & b\" of x has an '&' without ';'");
}

#[test]
fn names_that_are_invalid_in_a_path_are_refused() {
    let refusal = "is not a name: 1 to 255 letters, digits, '_', '-', ':' or '.'";
    assert_only("<a><b%c/></a>", &format!("f:1: element \"b%c\" {refusal}"));
    assert_only("<a><1b/></a>", &format!("f:1: element \"1b\" {refusal}"));
    assert_only("<a x%y=\"1\"/>", &format!("f:1: attribute \"x%y\" {refusal}"));
    assert_eq!(lines(b"<a x.y=\"1\"><b.c/></a>"), [""; 0]);
}

#[test]
fn hostile_end_tag_is_escaped_in_the_message() {
    let problem = "Opening and ending tag mismatch: a line 1 and \"b\\nc\"";
    assert_only("<a></b\nc>", &format!("f:1: {problem}"));
}

#[test]
fn content_outside_the_root_element_is_refused() {
    let extra = "Extra content at the end of the document";
    assert_only("<a/>\n<b/>", &format!("f:2: {extra}: \"b\""));
    assert_only("<a/>\ntext", &format!("f:2: {extra}: \"text\""));
    assert_only("<a></a></a>", &format!("f:1: {extra}: \"a\""));
    assert_only("text<a/>", "f:1: Start tag expected, '<' not found: \"text\"");
}

#[test]
fn no_problem_quotes_a_password() {
    for text in [
        "<a passwd='S3cret<'/>",
        "<a passwd='S3cret&'/>",
        "<a command='login S3cret <in'/>",
        "<a passwd='S3cret/>",
        "<a passwd'S3cret'/>",
        "<a passwd 'S3cret' b='c'/>",
        "<a passwd=''S3cret''/>",
        "<a passwd=my S3cret b='c'/>",
        "<a>b passwd='S3cret'/></a>",
        "b passwd='S3cret'/><a/>",
        "<a/>b passwd='S3cret'/>",
    ] {
        let problems = lines(text.as_bytes()).concat();
        assert!(!problems.is_empty() && !problems.contains("S3cret"), "{text}: {problems}");
    }
}

#[test]
fn text_between_elements_is_reported() {
    assert_only("<a>\n hello <b/></a>", "f:2: warning: text \"hello\" in a is ignored");
    assert_only("<a><![CDATA[x]]></a>", "f:1: warning: text \"x\" in a is ignored");
}

#[test]
fn syntax_error_has_a_position() {
    let text = "<a>\n<b x=\"1>\n</a>";
    let loaded = load("f", text.as_bytes());
    assert!(!loaded.well_formed);
    assert_eq!(loaded.problems.len(), 1);
    assert_eq!(loaded.problems[0].line, Some(2), "{}", loaded.problems[0]);
    assert!(!load("f", b"<a><!-- ").well_formed);
    assert!(!load("f", b"<").well_formed);
}

#[test]
fn depth_width_and_size_are_bounded() {
    let deep = format!("{}{}", "<a>".repeat(MAX_DEPTH + 1), "</a>".repeat(MAX_DEPTH + 1));
    let loaded = load("f", deep.as_bytes());
    assert!(!loaded.well_formed);
    assert!(loaded.problems[0].what.ends_with("at most 63 nested objects"));
    let attributes: String = (0..=MAX_KEYS).map(|n| format!(" k{n}=\"\"")).collect();
    let loaded = load("f", format!("<a{attributes}/>").as_bytes());
    assert!(!loaded.well_formed);
    assert_eq!(loaded.problems[0].what, "attribute a has no room for k1024: at most 1024 keys");
    let faulty: String = (0..=MAX_KEYS + 1).map(|n| format!(" k{n}")).collect();
    let loaded = load("f", format!("<a{faulty}/>").as_bytes());
    assert!(!loaded.well_formed, "invalid attributes count too");
    let huge = " ".repeat(MAX_TEXT_LEN + 1);
    assert_eq!(
        lines(huge.as_bytes()),
        ["f:1: the file has 1048577 bytes, at most 1048576 are allowed"]
    );
    let many = format!("<a>{}</a>", "<b/>".repeat(70_000));
    assert!(!load("f", many.as_bytes()).well_formed);
}

/// With quadratic cost, each of these texts would take minutes.
#[test]
#[ignore = "slow"]
fn parsing_needs_linear_time() {
    let filled = |start: &str, piece: &str, end: &str| {
        let count = (MAX_TEXT_LEN - start.len() - end.len()) / piece.len();
        format!("{start}{}{end}", piece.repeat(count))
    };
    for text in [
        filled("<a>", "& ", "</a>"),
        filled("<a>", "&x;", "</a>"),
        filled("<a>", "x<!---->", "</a>"),
        filled("<a>", "</b>", "</a>"),
        filled("<a", " b", "/>"),
        filled("<a", " b=\"\"", "/>"),
        filled("<a x=\"", "&lt;", "\"/>"),
        filled("<cluster><clusternodes>", "<clusternode/>", "</clusternodes></cluster>"),
        filled("<cluster>", "<cman/>\n", "</cluster>"),
        filled("", "<a>", ""),
        filled("", "<a/>", ""),
    ] {
        let _ = crate::load::configuration("f", text.as_bytes());
    }
}

/// Random text with many XML tokens.
fn markup() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        Just("<"),
        Just(">"),
        Just("/>"),
        Just("</"),
        Just("<a"),
        Just("<cluster"),
        Just("</a>"),
        Just(" x=\""),
        Just("\""),
        Just("'"),
        Just("="),
        Just("&"),
        Just("&amp;"),
        Just("&#"),
        Just("&#0;"),
        Just(";"),
        Just("<!--"),
        Just("-->"),
        Just("<![CDATA["),
        Just("]]>"),
        Just("<!DOCTYPE"),
        Just("<?"),
        Just("?>"),
        Just("<?xml version=\"1.0\"?>"),
        Just("["),
        Just("]"),
        Just("\n"),
        Just(" "),
        Just("\u{e9}"),
        Just("\r"),
        Just("name=\"x\""),
        Just("<clusternodes>"),
        Just("<clusternode nodeid=\"1\" name=\"a\"/>"),
        Just("\u{feff}"),
    ];
    prop::collection::vec(piece, 0..60).prop_map(|pieces| pieces.concat())
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
        let _ = crate::load::configuration("f", &bytes);
    }

    #[test]
    fn arbitrary_text_never_panics(text in "\\PC{0,200}") {
        let _ = crate::load::configuration("f", text.as_bytes());
    }

    #[test]
    #[ignore = "slow"]
    fn arbitrary_markup_never_panics(text in markup()) {
        let loaded = load("f", text.as_bytes());
        prop_assert!(loaded.well_formed || !loaded.problems.is_empty());
        let _ = crate::load::configuration("f", text.as_bytes());
    }

    #[test]
    fn damaged_listing_never_panics(at in 0_usize..600, byte: u8) {
        let mut text = include_bytes!("../testdata/listing1.conf").to_vec();
        // The last byte is a newline, which can be missing.
        let at = at % (text.len() - 1);
        text[at] = byte;
        let _ = crate::load::configuration("f", &text);
        text.truncate(at);
        prop_assert!(crate::load::configuration("f", &text).is_err());
    }
}
