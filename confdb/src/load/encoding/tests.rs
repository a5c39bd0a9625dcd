use super::*;

const TEXT: &str = "<?xml version=\"1.0\" encoding=\"LABEL\"?>\n<a x=\"M\u{fc}ller\"/>\n";

fn text(label: &str) -> String {
    TEXT.replace("LABEL", label)
}

fn utf16(text: &str, unit: impl Fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[track_caller]
fn assert_read(bytes: &[u8], label: &str) {
    let Ok(Decoded { text: read, invalid: None }) = decode(bytes) else { panic!("{label}") };
    assert_eq!(read, text("UTF-8"), "{label}");
}

#[test]
fn common_encodings_are_decoded() {
    for label in ["ISO-8859-1", "latin1", "windows-1252", "iso-8859-15"] {
        let bytes: Vec<u8> = text(label)
            .chars()
            .map(|c| u8::try_from(u32::from(c)).expect("single-byte character"))
            .collect();
        assert_read(&bytes, label);
    }
    for label in ["UTF-16", "utf-16le", "UTF-8"] {
        let marked = text(label);
        assert_read(&utf16(&format!("\u{feff}{marked}"), u16::to_le_bytes), label);
        assert_read(&utf16(&format!("\u{feff}{marked}"), u16::to_be_bytes), label);
        assert_read(marked.as_bytes(), label);
        assert_read(format!("\u{feff}{marked}").as_bytes(), label);
    }
}

#[test]
fn utf8_is_not_copied() {
    for text in [text("utf-8"), text("us-ascii"), "<a/>".to_owned()] {
        let Ok(Decoded { text: Cow::Borrowed(read), invalid: None }) = decode(text.as_bytes())
        else {
            panic!("{text}")
        };
        assert_eq!(read, text);
    }
}

#[test]
fn a_declaration_may_be_long_or_be_followed_by_other_characters_at_once() {
    for blanks in [0, 100] {
        let head = format!("<?xml version='1.0'{} encoding='latin1'?>", " ".repeat(blanks));
        let bytes = [head.as_bytes(), b"<\xfc/>"].concat();
        let Ok(Decoded { text, invalid: None }) = decode(&bytes) else { panic!("{head}") };
        assert_eq!(text, head.replace("latin1", "UTF-8") + "<\u{fc}/>");
    }
}
