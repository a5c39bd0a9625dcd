//! `cluster-files`: its messages, its state on disk, and the import from csync2.

use std::fs;

use files::entry::{self, Entry, Kind};
use files::fuzz;
use files::index::Index;
use prost::Message;
use sha2::{Digest, Sha256};

use crate::codec::{Codec, field, number, protobuf_seeds, round_trip};
use crate::{Seeds, Target, directory_with, texts};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "files-messages", run: messages, seeds: || protobuf_seeds(MESSAGES) },
    Target { name: "files-part", run: part, seeds: || vec![[&[1, 0, 0, 0], BLOCK].concat()] },
    Target { name: "files-installed", run: installed, seeds: || written("installed") },
    Target { name: "files-change", run: change, seeds: change_seeds },
    Target { name: "files-prepared", run: prepared, seeds: || written("prepared") },
    Target { name: "files-index", run: index, seeds: index_seeds },
    Target { name: "files-history", run: history, seeds: history_seeds },
    Target { name: "files-names", run: names, seeds: || texts(&["root:x:0:0::/root:/bin/sh\n"]) },
    Target { name: "csync2", run: csync2, seeds: || texts(&CSYNC2) },
];

const MESSAGES: &[Codec] = &[fuzz::request, fuzz::reply];

/// One byte, compressed with LZ4.
const BLOCK: &[u8] = b"\x10a";

const CSYNC2: [&str; 2] = [
    include_str!("../../../managers/files/src/csync2/shared-root.cfg"),
    "group a { host a (b); include %p%/[a-c]*; exclude *~; auto younger;\n\
     action { pattern %p%/a?; exec \"reload %%\"; do-local; } }\n\
     prefix p { on *: /srv; }\n",
];

fn hosts() -> Entry {
    let (path, content) = (b"/etc/hosts".to_vec(), vec![7; 32]);
    Entry { path, kind: Kind::File.into(), size: 1, content, ..Entry::default() }
}

fn messages(data: &[u8]) -> bool {
    round_trip(MESSAGES, data)
}

fn part(data: &[u8]) -> bool {
    let Some(content) = fuzz::part(data) else { return false };
    assert!(content.len() <= os::channel::MAX_MESSAGE);
    true
}

/// A file of the store after the installation of a version.
fn written(name: &str) -> Seeds {
    let directory = directory_with(&[], b"");
    fuzz::write_version(directory.path(), hosts()).expect("the disk has room");
    vec![fs::read(directory.path().join(name)).expect("it was written")]
}

fn installed(data: &[u8]) -> bool {
    let directory = directory_with(&["installed"], data);
    fuzz::installed_entries(directory.path()).is_some_and(|count| count > 0)
}

/// A change at the end of the file `installed`, with a correct digest.
fn change(data: &[u8]) -> bool {
    installed(&field(4, &[field(1, data), field(2, &Sha256::digest(data)[..])].concat()))
}

fn change_seeds() -> Seeds {
    vec![field(4, &hosts().encode_to_vec())]
}

fn prepared(data: &[u8]) -> bool {
    let directory = directory_with(&["prepared"], data);
    fuzz::prepared_entries(directory.path()).is_some_and(|count| count > 0)
}

fn index(data: &[u8]) -> bool {
    let directory = directory_with(&["index"], data);
    Index::load(&directory.path().join("index")) != Index::default()
}

/// A fingerprint, and a mount.
fn index_seeds() -> Seeds {
    vec![field(3, &field(1, &[7; 16])), field(4, &[field(1, b"/"), number(2, 1)].concat())]
}

fn history(data: &[u8]) -> bool {
    fuzz::has_history(directory_with(&["1.log", "1.pack"], data).path())
}

fn history_seeds() -> Seeds {
    let log = [field(1, &number(2, 1)), field(2, &field(1, &hosts().encode_to_vec()))].concat();
    // A block with its length, the end of the content, one row, and the number of rows.
    let pack: [&[u8]; 5] = [&2_u32.to_be_bytes(), BLOCK, &[0; 4], &[0; 24], &1_u64.to_be_bytes()];
    vec![log, pack.concat()]
}

/// Paths in messages, and lists of accounts. Accepts a list with an account.
fn names(data: &[u8]) -> bool {
    let shown = entry::display(data);
    assert!(!shown.contains(char::is_control));
    assert_eq!(entry::parse(&shown), data);
    let _ = entry::parse(&String::from_utf8_lossy(data));
    fuzz::accounts(data) > 0
}

fn csync2(data: &[u8]) -> bool {
    // The statement `config` would read any file of this host.
    let mut text = data.to_vec();
    for (start, _) in data.windows(6).enumerate().filter(|(_, word)| *word == b"config") {
        text[start] = b'k';
    }
    let directory = directory_with(&["csync2.cfg"], &text);
    let Ok(import) = files::csync2::import(&directory.path().join("csync2.cfg")) else {
        return false;
    };
    assert!(import.notes.iter().all(|note| !note.contains('\n')));
    let xml = format!("<cluster>{}</cluster>", import.xml);
    let loaded = confdb::load::xml::load("cluster.conf", xml.as_bytes());
    assert!(loaded.well_formed, "{:?}\n{xml}", loaded.problems);
    true
}
