//! The contract of all stores, and a proxy that breaks it.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use witness::register::{Register, StoreError};
use witness::rule::Record;
use witness::seal::{self, Key};
use witness::store::Object;

use crate::programs::Place;

pub(crate) fn key(secret: &str) -> Key {
    Key::derive("web", secret.as_bytes())
}

/// A signed record that replaces this text.
pub(crate) fn record(
    nonce: u64,
    replaces: Option<&[u8]>,
    key: &Key,
    earlier: Option<&Key>,
) -> Vec<u8> {
    let record = Record { nonce, ..Record::default() };
    seal::seal(record, replaces.map(seal::hash), key, earlier).unwrap()
}

/// Checks an empty place.
pub(crate) async fn check(place: &Place) {
    let ([one, other], key) = ([Object::Record; 2].map(|it| place.store(it)), key("secret"));
    assert_eq!(one.read().await, Ok(None));
    let first = record(1, None, &key, None);
    one.write(first.clone(), None).await.unwrap();
    assert_eq!(other.write(record(2, None, &key, None), None).await, Err(StoreError::Conflict));
    let (text, version) = other.read().await.unwrap().unwrap();
    assert_eq!(text, first);

    let [second, late] = [3, 4].map(|nonce| record(nonce, Some(&first), &key, None));
    other.write(second.clone(), Some(version.clone())).await.unwrap();
    assert_eq!(one.write(late.clone(), Some(version.clone())).await, Err(StoreError::Conflict));
    assert_eq!(one.read().await.unwrap().unwrap().0, second);

    // A late write must not fill a witness that was emptied.
    let empty = Place { url: format!("{}-empty", place.url), ..place.clone() };
    let empty = empty.store(Object::Record);
    empty.write(late, Some(version)).await.unwrap_err();
    assert_eq!(empty.read().await, Ok(None));

    let token = place.test(&[]).unwrap();
    assert_ne!(place.test(&["--expect", &token]).unwrap(), token);
    assert!(place.test(&["--expect", &token]).unwrap_err().contains("the same store"));
    assert_eq!(one.read().await.unwrap().unwrap().0, second);
}

/// Starts a proxy that hides the conditions of requests and their signatures, by renaming these
/// headers. Returns its address.
pub(crate) fn careless_proxy(server: &str) -> String {
    renaming_proxy(server, &["if-", "authorization"])
}

/// Starts a proxy that renames the headers of requests that begin with these texts.
pub(crate) fn renaming_proxy(server: &str, names: &'static [&str]) -> String {
    let (listener, server) = (TcpListener::bind("127.0.0.1:0").unwrap(), server.to_owned());
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut server = TcpStream::connect(&server).unwrap();
            let (mut from, mut to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            thread::spawn(move || {
                let mut buffer = [0; 8192];
                while let Ok(size @ 1..) = client.read(&mut buffer) {
                    let text = String::from_utf8_lossy(&buffer[..size]).into_owned();
                    let rename = |text: String, it| text.replace(&format!("\n{it}"), "\nno-");
                    server.write_all(names.iter().fold(text, rename).as_bytes())?;
                }
                server.shutdown(Shutdown::Both)
            });
        }
    });
    address
}
