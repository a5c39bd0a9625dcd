use std::fs;

use super::*;

fn asked(words: &[&str]) -> DirectoryOptions {
    DirectoryOptions::parse_from(
        core::iter::once("clusterd directory").chain(words.iter().copied()),
    )
}

fn refusal(words: &[&str]) -> String {
    asked(words).source().expect_err("invalid settings").to_string()
}

#[test]
fn invalid_settings_are_refused_with_their_value() {
    assert!(refusal(&["--base", ""]).starts_with("no base"));
    assert!(refusal(&["--base", "nonsense"]).contains("\"nonsense\""));
    assert!(refusal(&["--base", "dc=de", "--url", "http://a"]).contains("\"http://a\""));
    assert!(refusal(&["--base", "dc=de", "--url", " "]).starts_with("0 servers"));
    let many = "ldap://a ".repeat(MAX_SERVERS + 1);
    assert!(refusal(&["--base", "dc=de", "--url", &many]).starts_with("17 servers"));
    assert!(refusal(&["--base", "dc=de", "--bind", "cn=a"]).starts_with("no password for cn=a"));
    let missing = refusal(&["--base", "dc=de", "--bind", "cn=a", "--password-file", "/nowhere"]);
    assert!(missing.starts_with("password file /nowhere: "), "{missing}");
}

#[test]
fn servers_keep_their_order_and_passwords_are_not_shown() {
    let dir = std::env::temp_dir().join(format!("password-{}", std::process::id()));
    fs::write(&dir, "geheim\nrest\n").expect("the file can be written");
    let file = dir.display().to_string();
    let words = [
        "--base",
        "dc=de",
        "--url",
        "ldap://b ldaps://a",
        "--bind",
        "cn=x",
        "--password-file",
        &file,
    ];
    let source = asked(&words).source().expect("valid settings");
    fs::remove_file(&dir).expect("the file exists");
    assert_eq!(source.urls, ["ldap://b", "ldaps://a"]);
    assert_eq!(source.bind.as_ref().map(|bind| bind.password.as_str()), Some("geheim"));
    assert!(!format!("{source:?}").contains("geheim"));
}

#[test]
fn empty_options_have_their_default_value() {
    let words = ["--base=dc=de", "--url=", "--bind=", "--password-file=", "--ca=", "--timeout="];
    let source = asked(&words).source().expect("valid settings");
    assert_eq!((source.urls.as_slice(), source.ca), (&["ldap://localhost".to_owned()][..], None));
    assert!(source.bind.is_none() && source.starttls.is_none());
    assert_eq!(source.patience, Duration::from_secs(5));
    let wrong =
        DirectoryOptions::try_parse_from(["x", "--timeout=0"]).expect_err("a timeout of zero");
    assert!(wrong.to_string().contains("from 1 to 3600"), "{wrong}");
}

#[test]
fn all_spellings_of_a_local_socket_url_are_accepted() {
    let urls =
        ["ldapi:///", "ldapi://", "LDAPI:///run/x:y/ldapi", "ldapi://%2Frun%2Fldapi/", "LDAP://A"];
    let source = asked(&["--base", "dc=de", "--url", &urls.join(" ")]).source();
    let found = source.expect("valid URLs").urls;
    let default = found[0].strip_prefix("ldapi://").expect("a socket").replace("%2F", "/");
    assert!(SOCKETS.contains(&default.as_str()), "{default}");
    assert_eq!(found[1], found[0]);
    assert_eq!(
        found[2..],
        ["ldapi://%2Frun%2Fx%3Ay%2Fldapi", "ldapi://%2Frun%2Fldapi", "ldap://A"]
    );
}
