use health::Severity;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

/// A server on loopback that gives every client this reply, or none. Returns its address.
async fn monitor(reply: Option<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let at = listener.local_addr().expect("it has one");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 4096]).await;
            match &reply {
                Some(reply) => drop(stream.write_all(reply.as_bytes()).await),
                None => drop(tokio::spawn(async move { stream.read(&mut [0; 16]).await })),
            }
        }
    });
    format!("http://{at}/")
}

fn http(status: &str, body: &str) -> Option<String> {
    Some(format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len()))
}

async fn ask(addresses: &str) -> OtherCluster {
    let client = direct_client().expect("it needs no certificate");
    query(Ok(&client), &addresses.parse().expect("they are addresses")).await
}

#[tokio::test]
async fn the_next_monitor_is_asked_if_one_hangs() {
    let silent = monitor(None).await;
    let body = r#"{"cluster":"beta","severity":"good","headline":"fine","later":1}"#;
    let works = monitor(http("200 OK", body)).await;
    let seen = ask(&format!("{silent},{works}")).await;
    assert_eq!(seen.address, works);
    let summary = seen.summary.expect("the second one replies");
    assert_eq!((summary.cluster.as_str(), summary.severity), ("beta", Severity::Good));
}

#[tokio::test]
async fn unreachable_and_invalid_monitors_are_reported() {
    let large = http("200 OK", &" ".repeat(MAX_REPLY + 1));
    for (reply, why) in [
        (None, "no answer in"),
        (http("200 OK", "<html>"), "invalid answer"),
        (http("500 Oh", ""), "status 500"),
        (large, "limit"),
    ] {
        let seen = ask(&monitor(reply).await).await;
        let error = seen.summary.expect_err("it is no summary");
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn only_monitors_are_accepted_as_addresses() {
    for wrong in ["", "alpha:9664", "ftp://a/", "http://a/page", "http://a/,b"] {
        assert!(wrong.parse::<Monitors>().is_err(), "{wrong}");
    }
    assert!("http://a:9664,https://b".parse::<Monitors>().is_ok());
}
