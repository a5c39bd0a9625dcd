//! Tests `clusterd directory` with LDAP servers that answer, refuse, or do not respond:
//! authentication, TLS certificates, timeouts, failover to other servers, and notification of
//! changes.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use clap::Parser;
use ldap::source::DirectoryOptions;
use ldap::text;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tools::ldif::{Streams, from_ldif, to_ldif};

use super::server::{ADMIN, BASE, PASSWORD, Server, run};
use super::{FULL, tool};

fn ask(words: &[&str]) -> Result<String, String> {
    let state = testbed::scratch::Scratch::new("directory-state").expect("it is writable");
    let state = format!("--lib-dir={}", state.path().display());
    let common = ["clusterd directory", "--timeout", "2", &state];
    let words = common.iter().chain(words);
    text(&DirectoryOptions::parse_from(words)).map_err(|error| error.to_string())
}

fn loaded(name: &str, more: &str, at: &str) -> Server {
    let server = Server::start_at(name, more, at);
    let conf = server.file("full.conf");
    fs::write(&conf, FULL).expect("the file is writable");
    server.add(&tool(to_ldif, &[BASE, "--from", &conf]));
    server
}

/// A closed port on the loopback address.
fn free_port() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    listener.local_addr().expect("the socket is bound").port()
}

#[test]
#[ignore = "package slapd"]
fn a_configuration_is_fetched_with_and_without_authentication() {
    let server = loaded("whole", "", "");
    let password = server.file("password");
    fs::write(&password, format!("{PASSWORD}\n")).expect("the file is writable");
    let url = server.url();
    let anonymous = ask(&["--base", BASE, "--url", &url]).expect("it exists");
    let named = ["--base", BASE, "--url", &url, "--bind", ADMIN, "--password-file", &password];
    assert_eq!(ask(&named).as_ref(), Ok(&anonymous));
    let searched = server.search();
    assert_eq!(tool(from_ldif, &[BASE, "--from", &searched]), anonymous);
    assert!(confdb::load::configuration("x", anonymous.as_bytes()).is_ok());
}

#[test]
#[ignore = "package slapd"]
fn server_errors_contain_the_server_address() {
    let more = "referral ldap://elsewhere.example";
    let server = loaded("refused", more, "");
    let url = server.url();
    let password = server.file("password");
    fs::write(&password, "wrong\n").expect("the file is writable");
    let wrong = ["--base", BASE, "--url", &url, "--bind", ADMIN, "--password-file", &password];
    let reason = |why: &str| Err(format!("{url}: {why}"));
    assert_eq!(
        ask(&wrong),
        reason(&format!("cannot log in as {ADMIN}: wrong name or password (49)"))
    );
    let missing = ask(&["--base", "ou=x,dc=tuxgeek,dc=de", "--url", &url]);
    assert_eq!(missing, reason("there is no entry name=cluster,ou=x,dc=tuxgeek,dc=de"));
    let elsewhere =
        ask(&["--base", "dc=example", "--url", &url]).expect_err("the entry is on another server");
    assert!(elsewhere.contains("another server has it (10)"), "{elsewhere}");
    assert!(elsewhere.contains("; ask ldap://elsewhere.example"), "{elsewhere}");
}

#[test]
#[ignore = "package slapd"]
fn all_errors_of_an_invalid_configuration_are_reported() {
    let server = Server::start("content", "");
    let bad = "<cluster name='c' config_version='1'><clusternodes>\
               <clusternode name='a' nodeid='1'/><clusternode name='b' nodeid='2'/></clusternodes>\
               </cluster>";
    let conf = server.file("bad.conf");
    fs::write(&conf, bad).expect("the file is writable");
    let ldif = tool(to_ldif, &[BASE, "--from", &conf]);
    server.add(&ldif.replace("rhcsNodeid: 2", "rhcsNodeid: 1\nrhcsVotes: many"));
    let url = server.url();
    let reason = ask(&["--base", BASE, "--url", &url]).expect_err("it is wrong");
    let lines: Vec<&str> = reason.lines().collect();
    assert!(lines.iter().all(|line| line.starts_with(&url)), "{reason}");
    assert!(lines.iter().any(|line| line.contains("votes: \"many\"")), "{reason}");
    assert!(lines.iter().any(|line| line.contains("nodeid")), "{reason}");
}

#[test]
#[ignore = "package slapd"]
fn the_size_limit_of_the_server_applies_to_anonymous_clients() {
    let mut server = loaded("many", "", "");
    let mut more = String::from(
        "dn: cn=extra,name=cluster,dc=tuxgeek,dc=de\ncn: extra\nobjectClass: nsContainer\n",
    );
    for n in 0..10_000 {
        more += &format!(
            "\ndn: cn=x{n},cn=extra,name=cluster,dc=tuxgeek,dc=de\ncn: x{n}\n\
             objectClass: nsContainer\n"
        );
    }
    server.add_offline(&more);
    let url = server.url();
    let limited = ask(&["--base", BASE, "--url", &url]);
    let why = limited.expect_err("anonymous clients have a size limit");
    assert!(why.contains("the server's size limit is exceeded (4)"), "{why}");
    assert!(why.contains("`limits`"), "it says what to do: {why}");
    let password = server.file("password");
    fs::write(&password, PASSWORD).expect("the file is writable");
    let named = ["--base", BASE, "--url", &url, "--bind", ADMIN, "--password-file", &password];
    let all = ask(&named).expect("the administrator has no limit");
    assert!(all.contains("<x9999/>"));
}

#[test]
#[ignore = "package slapd"]
fn unreachable_silent_and_invalid_servers_are_skipped() {
    let server = loaded("order", "", "");
    let dead = format!("ldap://127.0.0.1:{}", free_port());
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let silent_url = format!("ldap://{}", silent.local_addr().expect("the socket is bound"));
    let mad = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let mad_url = format!("ldap://{}", mad.local_addr().expect("the socket is bound"));
    // The thread waits for another connection and ends with the process.
    thread::spawn(move || {
        for stream in mad.incoming() {
            let Ok(mut stream) = stream else { return };
            let _ = stream.read(&mut [0; 64]);
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        }
    });
    let all = format!("{dead} {silent_url} {mad_url}");
    let reason = ask(&["--base", BASE, "--url", &all]).expect_err("nobody answers");
    let lines: Vec<&str> = reason.lines().collect();
    assert_eq!(lines.len(), 3, "{reason}");
    assert!(lines[0].starts_with(&dead) && lines[0].contains("refused"), "{reason}");
    let why = format!("{silent_url}: cannot search: no answer within 2s");
    assert_eq!(lines[1], why, "{reason}");
    assert!(lines[2].starts_with(&mad_url), "{reason}");
    let with_good = format!("{dead} {}", server.url());
    assert!(ask(&["--base", BASE, "--url", &with_good]).is_ok());
}

/// Creates a certificate for `name` that is valid in these years, and its key, in the files that a
/// server reads.
fn certificate(
    server: &str,
    name: &str,
    from_year: i32,
    to_year: i32,
    issuer: &CertifiedIssuer<'_, KeyPair>,
) {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
    params.not_before = rcgen::date_time_ymd(from_year, 1, 1);
    params.not_after = rcgen::date_time_ymd(to_year, 1, 1);
    let certificate = params.signed_by(&key, issuer).expect("it can be signed");
    fs::write(format!("{server}.crt"), certificate.pem()).expect("the file is writable");
    fs::write(format!("{server}.key"), key.serialize_pem()).expect("the file is writable");
}

#[test]
#[ignore = "package slapd"]
fn the_server_certificate_is_verified() {
    let dir = std::env::temp_dir().join(format!("certificates-{}", std::process::id()));
    fs::create_dir_all(&dir).expect("the directory is writable");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    let issuer = CertifiedIssuer::self_signed(params, key).expect("it signs itself");
    let ca = dir.join("ca.pem").display().to_string();
    fs::write(&ca, issuer.pem()).expect("the file is writable");
    for (kind, name, years, refusal) in [
        ("good", "localhost", (2020, 2060), None),
        ("expired", "localhost", (2000, 2001), Some("expired")),
        ("wrong-name", "other.example", (2020, 2060), Some("not valid for")),
    ] {
        let here = dir.join(kind).display().to_string();
        certificate(&here, name, years.0, years.1, &issuer);
        let more = format!("TLSCertificateFile {here}.crt\nTLSCertificateKeyFile {here}.key");
        let (plain, tls) = (free_port(), free_port());
        let at = format!("ldap://127.0.0.1:{plain} ldaps://127.0.0.1:{tls}");
        let _server = loaded(&format!("tls-{kind}"), &more, &at);
        let ldaps = format!("ldaps://localhost:{tls}");
        let ldap = format!("ldap://localhost:{plain}");
        let [bom, der] = ["bom", "der"].map(|format| format!("{ca}.{format}"));
        let pem = fs::read_to_string(&ca).expect("it was written");
        fs::write(&bom, format!("\u{feff}{pem}")).expect("the file is writable");
        run(Command::new("openssl").args(["x509", "-in", &ca, "-outform", "DER", "-out", &der]));
        let tries = [
            vec!["--url", &ldaps, "--ca", &ca],
            vec!["--url", &ldaps, "--ca", &bom],
            vec!["--url", &ldaps, "--ca", &der],
            vec!["--url", &ldap, "--ca", &ca, "--starttls"],
        ];
        for words in tries {
            let words: Vec<&str> = ["--base", BASE].into_iter().chain(words).collect();
            match (ask(&words), refusal) {
                (Ok(_), None) => {}
                (Err(why), Some(what)) => assert!(why.contains(what), "{words:?}: {why}"),
                (answer, _) => panic!("{kind}: {words:?}: {answer:?}"),
            }
        }
        let unknown = ask(&["--base", BASE, "--url", &ldaps]).expect_err("the issuer is unknown");
        assert!(unknown.contains("certificate"), "{unknown}");
        assert!(ask(&["--base", BASE, "--url", &ldap]).is_ok(), "the server is on this host");
    }
    fs::remove_dir_all(&dir).expect("the test created it");
}

/// Creates a certificate for `localhost` in a new directory.
fn make(dir: &Path, commands: &str) {
    fs::create_dir_all(dir).expect("the directory is writable");
    let commands =
        commands.replace("ldap.example.com", "localhost").replace("rsa:3072", "rsa:2048");
    let ran = Command::new("sh").args(["-ec", &commands]).current_dir(dir).output();
    let ran = ran.expect("there is a shell");
    assert!(ran.status.success(), "{commands}: {}", String::from_utf8_lossy(&ran.stderr));
}

/// The result of a connection to a server with the certificate in `dir`. `trusted` is a file in the
/// same directory.
fn greeted(dir: &Path, trusted: &str) -> Result<(), String> {
    let here = dir.display();
    let more = format!("TLSCertificateFile {here}/ldap.crt\nTLSCertificateKeyFile {here}/ldap.key");
    let tls = free_port();
    let at = format!("ldap://127.0.0.1:{} ldaps://127.0.0.1:{tls}", free_port());
    let kind = dir.file_name().expect("it has a name").display();
    let _server = loaded(&format!("own-{kind}"), &more, &at);
    let url = format!("ldaps://localhost:{tls}");
    ask(&["--base", BASE, "--url", &url, "--ca", &format!("{here}/{trusted}")]).map(drop)
}

/// The certificates are created with the commands of the manual, and with common shorter `openssl`
/// commands.
#[test]
#[ignore = "package slapd"]
fn trusted_self_signed_certificates_are_accepted() {
    let manual = include_str!("../../../../docs/ldap.md");
    let mut blocks = manual.split("```sh\n").skip(1).filter_map(|text| text.split("```").next());
    let (own, signed) = (blocks.next().expect("one"), blocks.next().expect("another"));
    let dir = std::env::temp_dir().join(format!("own-certificates-{}", std::process::id()));
    let old = "openssl req -new -newkey rsa:2048 -nodes -subj /CN=localhost -keyout ldap.key \
               -out ldap.csr; openssl x509 -req -in ldap.csr -out ldap.crt -days 9";
    let authority = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key \
                     -out ca.crt";
    let itself = format!("{old} -signkey ldap.key; {authority}");
    let by_authority = format!("{authority}; {old} -CA ca.crt -CAkey ca.key -CAcreateserial");
    let other = own.replace("ldap.example.com", "other.example");
    for (kind, commands, trusted, refusal) in [
        ("itself", own, "ldap.crt", None),
        ("signed", signed, "ca.crt", None),
        ("first-version", &itself, "ldap.crt", None),
        ("unknown", &itself, "ca.crt", Some("signed by itself. If it is the right one, copy it")),
        ("first-signed", &by_authority, "ca.crt", Some("has version 1 of X.509")),
        ("other-name", &other, "ldap.crt", Some("not valid for")),
    ] {
        let dir = dir.join(kind);
        make(&dir, commands);
        let answer = greeted(&dir, trusted);
        match (&answer, refusal) {
            (Ok(()), None) => {}
            (Err(why), Some(what)) => assert!(why.contains(what), "{kind}: {why}"),
            (answer, _) => panic!("{kind}: {answer:?}"),
        }
    }
    fs::remove_dir_all(&dir).expect("the test created it");
}

#[test]
fn a_silent_server_causes_a_timeout() {
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let url = format!("ldaps://{}", silent.local_addr().expect("the socket is bound"));
    let began = std::time::Instant::now();
    let reason = ask(&["--base", BASE, "--url", &url]).expect_err("nobody answers");
    assert_eq!(reason, format!("{url}: cannot connect: no answer within 2s"));
    assert!(began.elapsed() < Duration::from_secs(20), "each step has a timeout");
}

/// The output of `clusterd directory` when it waits for another version than this one.
pub(super) fn changed(url: &str, known: &str) -> Result<String, String> {
    let words = ["clusterd directory", "--base", BASE, "--url", url, "--known", known];
    ldap::answer(&DirectoryOptions::parse_from(words)).map_err(|error| error.to_string())
}

#[test]
#[ignore = "package slapd"]
fn server_notifications_report_a_new_version() {
    let mute = loaded("mute", "", "");
    let url = mute.url();
    assert_eq!(changed(&url, "1"), Err(format!("{url}: it does not support change notifications")));
    let server = loaded("tells", "moduleload syncprov\nAFTER\noverlay syncprov", "");
    let url = server.url();
    assert_eq!(
        changed(&url, "0").as_deref(),
        Ok("another version than 0\n"),
        "the versions differ already"
    );
    let known = confdb::load::configuration("x", FULL.as_bytes()).expect("it is valid");
    let known = known.cluster.config_version.to_string();
    let waits = thread::spawn({
        let known = known.clone();
        move || changed(&url, &known)
    });
    // The order does not matter, because the first notice reports the current state.
    server.set("name=cluster", "rhcsConfig-version", "4711");
    let answer = waits.join().expect("it ends");
    assert_eq!(answer, Ok(format!("another version than {known}\n")));
}

#[test]
#[ignore = "package slapd"]
fn the_tools_accept_a_fetched_configuration() {
    let server = loaded("tools", "", "");
    let fetched = ask(&["--base", BASE, "--url", &server.url()]).expect("it exists");
    let conf = server.file("fetched.conf");
    fs::write(&conf, fetched).expect("the file is writable");
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let words = ["confdb2ldif", BASE, "--from", &conf].map(Into::into).to_vec();
    assert_eq!(to_ldif(words, &mut Streams { out: &mut out, err: &mut err }), 0);
}

#[test]
#[ignore = "package slapd"]
fn a_directory_above_the_size_limit_is_refused() {
    let mut server = loaded("large", "", "");
    let value = "a".repeat(64 << 10);
    let entry = |n| {
        format!(
            "dn: cn=x{n},name=cluster,{BASE}\ncn: x{n}\nobjectClass: rhcsTotem\nrhcsKey: {value}\n\n"
        )
    };
    server.add_offline(&(0..=256).map(entry).collect::<String>());
    let why = ask(&["--base", BASE, "--url", &server.url()]).expect_err("it has 16 MiB and more");
    assert!(why.contains("16777216 bytes"), "{why}");
}
