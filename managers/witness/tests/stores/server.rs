//! `cluster-witness serve`.

use std::fs;
use std::io::Read;

use tempfile::tempdir;
use witness::register::{MAX_RECORD, Register, StoreError};
use witness::rule::Record;
use witness::seal;
use witness::store::{Object, Store};

use crate::contract::{self, key, record};
use crate::programs::{Place, Running, Server, program};

/// Replaces the record, or creates it.
async fn renew(store: &Store) -> Result<Vec<u8>, StoreError> {
    let (text, version) = store.read().await?.unzip();
    let text = record(0, text.as_deref(), &key("secret"), None);
    store.write(text.clone(), version).await.map(|()| text)
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, impl ToString>, part: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(part), "{message}");
}

#[tokio::test]
async fn the_server_keeps_the_contract() {
    let directory = tempdir().unwrap();
    let server = Server::start(&directory.path().join("new/place"), &[]);
    contract::check(&server.place("web")).await;
    let url = format!("http://{}/web", contract::careless_proxy(&server.authority));
    assert_fails(Place { url, ..Place::default() }.test(&[]), "a proxy must pass them on");
}

#[tokio::test]
async fn only_the_present_key_changes_a_record() {
    let directory = tempdir().unwrap();
    let server = Server::start(directory.path(), &[]);
    let store = server.place("web").store(Object::Record);
    let [old, new, other] = ["secret", "new", "other"].map(key);
    assert_eq!(store.write(b"unsigned".to_vec(), None).await, Err(StoreError::Foreign));
    let [first, second] = [renew(&store).await.unwrap(), renew(&store).await.unwrap()];
    let (text, version) = store.read().await.unwrap().unzip();
    let signed = |key, earlier| record(1, text.as_deref(), key, earlier);
    for refused in [first, second, signed(&other, None), signed(&new, Some(&other)), Vec::new()] {
        assert_eq!(store.write(refused, version.clone()).await, Err(StoreError::Foreign));
    }
    store.write(signed(&new, Some(&old)), version).await.unwrap();
    assert_eq!(renew(&store).await, Err(StoreError::Foreign));
}

#[tokio::test]
async fn records_outlast_a_kill_and_a_directory_has_one_server() {
    let directory = tempdir().unwrap();
    let server = Server::start(directory.path(), &[]);
    let text = renew(&server.place("web").store(Object::Record)).await.unwrap();
    let mut second = program();
    second.arg("serve").arg(directory.path()).args(["--listen", "127.0.0.1:0"]);
    let (mut second, line, _) = Running::start(&mut second);
    assert!(line.contains("another server uses it"), "{line}");
    assert_eq!(second.0.wait().unwrap().code(), Some(1));
    drop(server);
    fs::write(directory.path().join("web.record.new"), "half a write").unwrap();
    let server = Server::start(directory.path(), &[]);
    let store = server.place("web").store(Object::Record);
    assert_eq!(store.read().await.unwrap().unwrap().0, text);
    renew(&store).await.unwrap();
}

#[tokio::test]
async fn a_restored_record_counts_as_missing() {
    let directory = tempdir().unwrap();
    let server = Server::start(directory.path(), &[]);
    let (store, path) =
        (server.place("web").store(Object::Record), directory.path().join("web.record"));
    renew(&store).await.unwrap();
    let backup = fs::read(&path).unwrap();
    renew(&store).await.unwrap();
    fs::write(&path, backup).unwrap();
    assert_eq!(store.read().await, Ok(None));
    renew(&store).await.unwrap();
    drop(server);
    fs::remove_file(directory.path().join(".key")).unwrap();
    let server = Server::start(directory.path(), &[]);
    assert_eq!(server.place("web").store(Object::Record).read().await, Ok(None));
}

#[tokio::test]
async fn only_the_server_that_a_record_names_can_return_or_confirm_it() {
    let directories = [tempdir().unwrap(), tempdir().unwrap()];
    let servers = [0, 1].map(|it| Server::start(directories[it].path(), &[]));
    let [own, other] = [0, 1].map(|it| servers[it].place("web").store(Object::Record));
    assert_eq!(own.read().await, Ok(None));
    let named = Record { server: Some(own.server_key().unwrap()), ..Record::default() };
    let text = seal::seal(named, None, &key("secret"), None).unwrap();
    own.write(text.clone(), None).await.unwrap();
    assert_eq!(own.read().await.unwrap().unwrap().0, text);
    assert_fails(other.write(text, None).await, "lacks the signature");
    assert_fails(other.read().await, "lacks the signature");
    // The signature for another nonce is that of a replay.
    let proxy = contract::renaming_proxy(&servers[0].authority, &["x-witness-nonce"]);
    let replayed = Place { url: format!("http://{proxy}/web"), ..Place::default() };
    assert_fails(replayed.store(Object::Record).read().await, "lacks the signature");
}

#[tokio::test]
async fn a_damaged_record_is_reported_until_it_is_removed() {
    let directory = tempdir().unwrap();
    let mut server = Server::start(directory.path(), &[]);
    let store = server.place("web").store(Object::Record);
    let (text, path) = (renew(&store).await.unwrap(), directory.path().join("web.record"));
    for size in (0..text.len() - 1).step_by(8) {
        fs::write(&path, &text[..size]).unwrap();
        assert_fails(store.read().await, "web.record on the server is damaged");
        assert_fails(store.write(text.clone(), None).await, "damaged");
    }
    fs::remove_file(path).unwrap();
    renew(&store).await.unwrap();
    server.process.0.kill().unwrap();
    let mut log = String::new();
    server.log.read_to_string(&mut log).unwrap();
    assert!(log.lines().count() == 21 && log.contains("too many events"), "{log}");
}

#[tokio::test]
async fn sizes_and_clusters_above_the_limits_of_the_server_are_refused() {
    let directory = tempdir().unwrap();
    let server = Server::start(directory.path(), &["--max-clusters", "2"]);
    let store = |name, object| server.place(name).store(object);
    let write = async |name, object, size| store(name, object).write(vec![0; size], None).await;
    assert_eq!(write("a", Object::Record, MAX_RECORD).await, Err(StoreError::Foreign));
    assert_fails(write("a", Object::Record, MAX_RECORD + 1).await, "at most 65536 bytes");
    assert_fails(write("a", Object::Test, 257).await, "at most 256 bytes");
    for name in ["x", "y", "z"] {
        write(name, Object::Test, 256).await.unwrap();
    }
    assert_eq!(
        fs::read_dir(directory.path()).unwrap().count(),
        4,
        "two tests, the key and the lock"
    );
    let stores = ["a", "b", "c"].map(|name| store(name, Object::Record));
    let results: [_; 3] =
        tokio::join!(renew(&stores[0]), renew(&stores[1]), renew(&stores[2])).into();
    for (name, result) in ["a", "b", "c"].into_iter().zip(&results) {
        assert_eq!(server.place(name).test(&[]).is_ok(), result.is_ok());
        assert_eq!(renew(&store(name, Object::Record)).await.is_ok(), result.is_ok());
    }
    assert_eq!(results.iter().flatten().count(), 2);
    assert_fails(server.place("d").test(&[]), "limit of 2 clusters: raise --max-clusters");
}

mod long {
    use std::process::Command;
    use std::time::{Duration, Instant};

    use rustix::process::{Pid, Signal, kill_process};
    use tokio::time::timeout;

    use super::*;
    use crate::programs::{PROGRAM, is_isolated, shell};

    #[tokio::test]
    #[ignore = "slow"]
    async fn a_hundred_clusters_need_less_than_ten_megabytes() {
        let directory = tempdir().unwrap();
        let server = Server::start(directory.path(), &[]);
        let mut clusters = tokio::task::JoinSet::new();
        for cluster in 0..100 {
            let place = server.place(&format!("cluster{cluster}"));
            let nodes = [Object::Record; 2].map(|it| place.store(it));
            clusters.spawn(async move {
                for node in nodes.iter().cycle().take(20) {
                    renew(node).await.unwrap();
                }
                nodes
            });
        }
        let _connected = clusters.join_all().await;
        let status = fs::read_to_string(format!("/proc/{}/status", server.process.0.id())).unwrap();
        // The code of a debug build does not count.
        let name = if std::env::var_os(PROGRAM).is_some() { "VmHWM:" } else { "RssAnon:" };
        let mut words = status.split_whitespace().skip_while(|it| *it != name);
        let kibibytes: u32 = words.nth(1).unwrap().parse().unwrap();
        println!("FIGURE server with 100 clusters and 200 connections, {name} {kibibytes} KiB");
        assert!(kibibytes * 1024 < 10_000_000);
    }

    #[test]
    #[ignore = "root"]
    fn the_default_port_serves_ipv4_and_ipv6_without_root() {
        if !is_isolated(&["setpriv"]) {
            return;
        }
        let directory = tempdir().unwrap();
        let copy = directory.path().join("program");
        fs::copy(program().get_program(), &copy).unwrap();
        std::os::unix::fs::chown(directory.path(), Some(65534), None).unwrap();
        let mut command = Command::new("setpriv");
        command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]).arg(copy);
        let (_server, line, _log) = Running::start(command.arg("serve").arg(directory.path()));
        assert!(line.contains("[::]:5406"), "{line}");
        let place = |url: &str| Place { url: url.to_owned(), ..Place::default() };
        let token = place("http://127.0.0.1/web").test(&[]).unwrap();
        place("http://[::1]/web").test(&["--expect", &token]).unwrap();
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn a_full_disk_refuses_writes_and_keeps_the_record() {
        if !is_isolated(&[]) {
            return;
        }
        assert!(shell("mount -t tmpfs -o size=64k none /mnt"));
        let server = Server::start("/mnt".as_ref(), &[]);
        let store = server.place("web").store(Object::Record);
        let text = renew(&store).await.unwrap();
        fs::write("/mnt/filler", vec![0; 1 << 20]).unwrap_err();
        assert_fails(renew(&store).await, "507 Insufficient Storage");
        assert_fails(server.place("web").test(&[]), "No space left");
        assert_eq!(store.read().await.unwrap().unwrap().0, text);
        fs::remove_file("/mnt/filler").unwrap();
        renew(&store).await.unwrap();
    }

    #[tokio::test]
    #[ignore = "root"]
    async fn no_content_is_served_before_it_is_synced() {
        if !is_isolated(&["strace"]) {
            return;
        }
        let directory = tempdir().unwrap();
        let server = Server::start(directory.path(), &[]);
        let store = server.place("web").store(Object::Record);
        let inject = |file: &str, fault: &str| {
            let mut strace = Command::new("strace");
            strace.args(["-f", "-e", "trace=fsync", "-e", &format!("inject=fsync:{fault}"), "-P"]);
            strace.arg(directory.path().join(file).components().as_path());
            Running::start(strace.args(["-p", &server.process.0.id().to_string()]))
        };
        let end = |mut strace: Running| {
            kill_process(Pid::from_child(&strace.0), Signal::TERM).unwrap();
            strace.0.wait().unwrap();
        };
        let text = renew(&store).await.unwrap();

        let (strace, _, _log) = inject("web.record.new", "error=EIO");
        assert_fails(renew(&store).await, "Input/output error");
        assert_eq!(store.read().await.unwrap().unwrap().0, text);
        end(strace);

        let (strace, _, _log) = inject("", "error=EIO");
        assert_fails(renew(&store).await, "Input/output error");
        assert_fails(store.read().await, "Input/output error");
        end(strace);
        let (text, version) = store.read().await.unwrap().unzip();

        // The client gives up while the directory is being synced.
        let (_strace, _, _log) = inject("", "delay_enter=3s");
        let (next, start) = (record(0, text.as_deref(), &key("secret"), None), Instant::now());
        timeout(Duration::from_secs(1), store.write(next.clone(), version)).await.unwrap_err();
        assert_eq!(store.read().await.unwrap().unwrap().0, next);
        assert!(start.elapsed() >= Duration::from_secs(3));
    }
}
