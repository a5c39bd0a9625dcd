use std::fs::{self, File};
use std::io::Read;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;

use confdb::cluster::files::{Group, Pattern};
use os::channel::Token;

use super::client::Peer;
use super::export::Export;
use super::secrets::{GRACE, Secrets};
use super::server::start;
use crate::entry::{Entry, Kind};

use crate::backup::Backups;
use crate::manifest::Manifest;
use crate::rules::Rules;
use crate::store::{FetchError, Options, Source, Store};
use crate::table::Report;

/// A server for all files in `directory`.
fn serve(directory: &Path) -> (Report, Manifest) {
    serve_with(directory, &Secrets::new().unwrap())
}

fn serve_with(directory: &Path, secrets: &Secrets) -> (Report, Manifest) {
    let path = directory.to_str().unwrap().to_owned();
    let group = Group { patterns: vec![Pattern { path, include: true }], ..Group::default() };
    let rules = Rules::new(&group, &[], "node");
    let state = tempfile::tempdir().unwrap();
    let backups = Backups { directory: state.path().to_owned(), generations: 0 };
    let mut store = Store::open(state.path(), rules, backups, Options::default()).unwrap();
    let manifest = store.rescan().manifest.clone();
    let installed = (manifest.digest(), manifest.clone());
    let export = Export { scope: Arc::clone(store.scope()), installed, ..Export::default() };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = vec![listener.local_addr().unwrap().to_string()];
    start(listener, secrets.clone(), Box::new(export));
    let (generation, token) = secrets.current();
    (Report { addresses, token, generation, ..Report::default() }, manifest)
}

#[test]
#[ignore = "slow"]
fn a_replaced_secret_ends_after_its_grace_time_also_for_an_open_connection() {
    let (directory, secrets) = (tempfile::tempdir().unwrap(), Secrets::new().unwrap());
    let (old, _) = serve_with(directory.path(), &secrets);
    let mut open = Peer::connect(&old, "web").unwrap();
    open.edits().unwrap();
    let began = std::time::Instant::now();
    secrets.renew().unwrap();
    while open.edits().is_ok() {
        assert!(began.elapsed() < 20 * GRACE, "the connection stays open");
        std::thread::park_timeout(GRACE / 50);
    }
    assert!(began.elapsed() >= GRACE);
    let (generation, token) = secrets.current();
    for stale in [old.clone(), Report { generation, ..old.clone() }] {
        assert!(Peer::connect(&stale, "web").and_then(|mut peer| peer.edits()).is_err());
    }
    Peer::connect(&Report { generation, token, ..old }, "web").unwrap().edits().unwrap();
}

#[test]
fn only_changed_blocks_are_sent_and_holes_stay_holes() {
    let directory = std::env::temp_dir().join(format!("transfer-{}", std::process::id()));
    fs::create_dir_all(directory.join("new")).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    let mut content: Vec<u8> = std::iter::repeat_with(|| random.u8(..)).take(1 << 20).collect();
    fs::write(directory.join("old"), &content).unwrap();
    // An insertion moves everything after it.
    content.splice(1000..1000, *b"inserted");
    content.extend(vec![0; 8 << 20]);
    fs::write(directory.join("new/file"), &content).unwrap();
    let (report, manifest) = serve(&directory.join("new"));
    let mut peer = Peer::connect(&report, "web").unwrap();
    assert_eq!(peer.version(&manifest.digest(), drop).unwrap().len(), manifest.len());
    assert!(peer.version("other", drop).unwrap_err().to_string().contains("another version"));
    let entry = manifest.entries().find(|entry| entry.kind() == Kind::File).unwrap().clone();
    let path = directory.join("copy");
    let mut copy = File::options().create_new(true).read(true).write(true).open(&path).unwrap();
    peer.fetch(&entry, &directory.join("old"), &mut copy).unwrap();
    let mut copied = Vec::new();
    File::open(&path).unwrap().read_to_end(&mut copied).unwrap();
    assert!(copied == content);
    assert!(peer.received() < 200 << 10, "{} bytes", peer.received());
    let blocks = std::os::unix::fs::MetadataExt::blocks(&copy.metadata().unwrap());
    assert!(blocks * 512 < 2 << 20, "{blocks} blocks");
    fs::remove_dir_all(&directory).unwrap();
}

#[test]
fn nobody_gets_files_outside_of_the_group_or_without_the_secret() {
    let directory = std::env::temp_dir().join(format!("transfer-private-{}", std::process::id()));
    fs::create_dir_all(directory.join("shared")).unwrap();
    fs::write(directory.join("private"), "secret").unwrap();
    let (report, _) = serve(&directory.join("shared"));
    let mut peer = Peer::connect(&report, "web").unwrap();
    for path in ["private", "shared/../private"] {
        let path = directory.join(path).to_str().unwrap().as_bytes().to_vec();
        let entry = Entry { path, size: 6, kind: Kind::File.into(), ..Entry::default() };
        let mut target = File::create(directory.join("target")).unwrap();
        let error = peer.fetch(&entry, Path::new(""), &mut target).unwrap_err();
        let FetchError::Changed(error) = error else { panic!("{error:?}") };
        assert!(error.contains("does not belong"), "{error}");
    }
    let stranger = Report { token: Token::random().unwrap().to_string(), ..report };
    assert!(Peer::connect(&stranger, "web").and_then(|mut peer| peer.edits()).is_err());
    fs::remove_dir_all(&directory).unwrap();
}

#[test]
#[ignore = "slow"]
fn idle_strangers_do_not_lock_members_out() {
    let directory = tempfile::tempdir().unwrap();
    let (report, manifest) = serve(directory.path());
    let connect = |_| std::net::TcpStream::connect(&report.addresses[0]).unwrap();
    let _strangers: Vec<_> = (0..200).map(connect).collect();
    Peer::connect(&report, "web").unwrap().version(&manifest.digest(), drop).unwrap();
}
