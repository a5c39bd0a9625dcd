//! Files as people save them.

use super::*;

fn read(text: &str) -> Result<Credentials, String> {
    Credentials::read_from(text.as_bytes()).map_err(|why| why.to_string())
}

#[test]
fn spellings_of_one_file_are_equal() {
    for text in [
        "AWS_SECRET_ACCESS_KEY=a/b+c#d=",
        "\u{feff}[default]\r\naws_secret_access_key = a/b+c#d= \r\n\r\n",
        "# für Tests\r\texport  AWS_SECRET_ACCESS_KEY='a/b+c#d=' # of web\r",
        "AWS_SECRET_ACCESS_KEY=\"a/b+c#d=\";\n",
        "AWS_SECRET_ACCESS_KEY=a/b+c#d=  # of web\nAWS_SECRET_ACCESS_KEY=\u{a0}a/b+c#d=\n",
    ] {
        assert_eq!(read(text).unwrap().get("aws_secret_access_key"), Some("a/b+c#d="), "{text}");
    }
}

#[test]
fn a_refusal_names_the_line_and_no_secret() {
    for (text, reason) in [
        ("A=1\nsecret", "line 2 is not NAME=VALUE"),
        ("A=secret\nA=other", "line 2 repeats a name: keep only one profile"),
        ("A=\u{201c}secret\u{201d}", "line 1 has a character that is not printable ASCII"),
        ("A=sec\u{1b}ret", "line 1 has a character that is not printable ASCII"),
        ("A\0=\0s\0", "it is not UTF-8: save it again"),
        ("{\n\"private_key\": \"secret", "line 2 is not valid JSON"),
    ] {
        assert_eq!(read(text), Err(reason.to_owned()));
    }
}

#[test]
fn credentials_above_the_limit_are_refused() {
    let text = "#".repeat(MAX_FILE.try_into().unwrap());
    assert!(read(&text).is_ok());
    assert!(read(&format!("{text}#")).unwrap_err().contains("65536 bytes"));
}
