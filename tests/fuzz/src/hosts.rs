//! Input of the tools: files with settings and secrets, addresses, and messages of other hosts.

use std::io::{self, Read, Write};

use health::corosync::{CorosyncState, ToolOutput};
use monitor::clusters::Monitors;
use monitor::hooks::Hook;
use monitor::password::HashedPassword;
use os::channel::{self, Token};
use tempfile::NamedTempFile;
use tools::fuzz;
use witness::Address;
use witness::credentials::Credentials;

use crate::codec::{Codec, kind_seeds, round_trip};
use crate::{Seeds, Target, texts};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "defaults", run: defaults, seeds: || texts(&DEFAULTS) },
    Target { name: "objctl", run: objctl, seeds: || texts(&["# a\na.b[2].c = d\n"]) },
    Target { name: "password", run: password, seeds: || texts(&["\u{feff}secret\r\n"]) },
    Target { name: "password-hash", run: password_hash, seeds: password_hash_seeds },
    Target { name: "credentials", run: credentials, seeds: || texts(&CREDENTIALS) },
    Target { name: "addresses", run: addresses, seeds: || texts(&ADDRESSES) },
    Target { name: "channel", run: handshake, seeds: handshake_seeds },
    Target { name: "invitation", run: invitation, seeds: || kind_seeds(INVITATION) },
    Target { name: "probe", run: probe, seeds: || texts(&["token Data b\n"]) },
    Target { name: "ssh-keys", run: ssh_keys, seeds: || texts(&SSH_KEYS) },
    Target { name: "corosync-tools", run: corosync_tools, seeds: corosync_tools_seeds },
];

const DEFAULTS: [&str; 2] = ["# a\nNAME=\"a \\\"b\\\"\"\nOTHER='c'\n", "NAME = a\\\nb \r\n"];

const CREDENTIALS: [&str; 2] = [
    "[default]\nexport AWS_ACCESS_KEY_ID=\"a\"\naws_secret_access_key = b # c\n",
    r#"{"private_key": "a", "gcs_base_url": "https://example.org"}"#,
];

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

const ADDRESSES: [&str; 5] = [
    "http://[2001:db8::1]:80/web",
    "s3://bucket/a/b https://example.org:9000 region",
    "http://a.example:9664/,https://b.example/",
    "/usr/local/bin/hook",
    TOKEN,
];

const INVITATION: &[Codec] = &[fuzz::invitation_message];

const PROBE_PLAN: &str = r#"{"me": "a", "word": "token", "port": 5405, "group": null, "size": 1400,
    "hosts": {"b": "192.0.2.2"}, "listeners": []}"#;

const SSH_KEYS: [&str; 2] = [
    "authorized from=\"192.0.2.2\" ssh-ed25519 AAAA clusterd:b\n",
    "known b ssh-ed25519 AAAA clusterd:b\n",
];

const COROSYNC_TOOLS: [&str; 4] = [
    include_str!("../../../managers/health/src/corosync/testdata/map.txt"),
    include_str!("../../../managers/health/src/corosync/testdata/stats.txt"),
    include_str!("../../../managers/health/src/corosync/testdata/quorum.txt"),
    include_str!("../../../managers/health/src/corosync/testdata/version.txt"),
];

fn defaults(data: &[u8]) -> bool {
    fuzz::variable(&String::from_utf8_lossy(data), "NAME").is_some()
}

fn objctl(data: &[u8]) -> bool {
    fuzz::objctl_file(&String::from_utf8_lossy(data)).is_some_and(|keys| !keys.is_empty())
}

fn password(data: &[u8]) -> bool {
    let Ok(password) = text::password::read(data) else { return false };
    assert!(!password.is_empty() && !password.contains(['\n', '\r', '\0']));
    true
}

fn password_hash(data: &[u8]) -> bool {
    let mut file = NamedTempFile::new().expect("the temporary directory is writable");
    file.write_all(data).expect("the disk has room");
    HashedPassword::read(file.path()).is_ok()
}

/// A real hash would have a random salt.
fn password_hash_seeds() -> Seeds {
    vec![format!("pbkdf2-sha256 1 {}== {}=\n", "A".repeat(22), "A".repeat(43)).into_bytes()]
}

fn credentials(data: &[u8]) -> bool {
    Credentials::read_from(data).is_ok()
}

/// Witnesses, monitors, hooks and tokens. Nothing is connected or run.
fn addresses(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let mut words = text.split(' ');
    let witness = Address::new(words.next().unwrap_or_default(), words.next(), words.next());
    let token = text.parse::<Token>();
    if let Ok(token) = &token {
        assert_eq!(token.to_string(), text.trim().to_ascii_lowercase());
    }
    let hook = text.parse::<Hook>().map(|hook| hook.to_string());
    text.parse::<Monitors>().is_ok() || witness.is_ok() || token.is_ok() || hook.is_ok()
}

/// A connection whose peer sends these bytes, and ignores the replies.
struct Peer<'a>(&'a [u8]);

impl Read for Peer<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Peer<'_> {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        Ok(buffer.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Accepts an input that completes the key exchange.
fn handshake(data: &[u8]) -> bool {
    let (mut peer, token) = (Peer(data), TOKEN.parse::<Token>().expect("it has 32 digits"));
    let Ok(mut keys) = channel::accept(&mut peer, &token) else { return false };
    assert!(keys.receiving.receive(&mut peer).is_err(), "each connection has new keys");
    true
}

/// The protocol, a public key and a frame. A real key would be random.
fn handshake_seeds() -> Seeds {
    let parts: [&[u8]; 4] = [b"cluster1", &[9; 32], &20_u32.to_be_bytes(), &[0; 20]];
    vec![parts.concat()]
}

fn invitation(data: &[u8]) -> bool {
    round_trip(INVITATION, data)
}

fn probe(data: &[u8]) -> bool {
    fuzz::is_probe(PROBE_PLAN, data)
}

fn ssh_keys(data: &[u8]) -> bool {
    fuzz::has_ssh_keys(&String::from_utf8_lossy(data))
}

/// The output of four tools, separated by null bytes.
fn corosync_tools(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let mut parts = text.split('\0');
    let mut next = || parts.next().unwrap_or_default().to_owned();
    let output = ToolOutput { map: next(), stats: next(), quorum: next(), version: next() };
    CorosyncState::parse(&output).is_some()
}

fn corosync_tools_seeds() -> Seeds {
    vec![COROSYNC_TOOLS.join("\0").into_bytes()]
}
