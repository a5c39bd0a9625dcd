//! Requests to the monitor and to the server of a witness, after `hyper` has split them.
//!
//! An input is a path, and one header on each further line.

use std::net::SocketAddr;

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use monitor::fuzz::is_private;

use crate::codec::round_trip;
use crate::{Target, texts};

pub(crate) const TARGETS: &[Target] = &[
    Target { name: "monitor-headers", run: visit, seeds: || texts(&VISITS) },
    Target { name: "monitor-form", run: form, seeds: || texts(&FORMS) },
    Target { name: "witness-request", run: witness_request, seeds: || texts(&WRITES) },
];

const VISITS: [&str; 2] = [
    "/\nhost: localhost:9664\norigin: http://localhost:9664\ncookie: a=b; cluster_monitor_9664=c",
    "/\nhost: example.org\nx-forwarded-proto: https\nx-forwarded-for: a, [2001:db8::1]:80",
];

const FORMS: [&str; 3] =
    ["do=move&service=a%20b&to=c", "do=confirm&node=a&incarnation=7", "do=maintenance&on=true"];

const WRITES: [&str; 2] = ["/web/record\nif-match: \"abc\"", "/web/test\nif-none-match: *"];

/// Maximum number of headers, as in `hyper`.
const MAX_HEADERS: usize = 100;

fn split(data: &[u8]) -> (String, HeaderMap) {
    let text = String::from_utf8_lossy(data);
    let mut lines = text.lines();
    let (path, mut headers) = (lines.next().unwrap_or_default().to_owned(), HeaderMap::new());
    for (name, value) in lines.filter_map(|line| line.split_once(": ")).take(MAX_HEADERS) {
        if let (Ok(name), Ok(value)) = (name.parse::<HeaderName>(), value.parse::<HeaderValue>()) {
            headers.append(name, value);
        }
    }
    (path, headers)
}

/// Accepts headers that allow a log-in from this host. The addresses are only compared.
fn visit(data: &[u8]) -> bool {
    let (_, headers) = split(data);
    let [at, other] = [1, 2].map(|host| SocketAddr::from(([192, 0, 2, host], 9664)));
    assert!(!is_private(other, at, &headers), "no header allows a log-in over the network");
    is_private(at, at, &headers)
}

fn form(data: &[u8]) -> bool {
    round_trip(&[monitor::fuzz::form], data)
}

fn witness_request(data: &[u8]) -> bool {
    let (path, headers) = split(data);
    let Some(name) = witness_program::fuzz::cluster_of_write(&path, &headers) else {
        return false;
    };
    assert!(!name.contains(['/', '\0']) && !name.starts_with('.'), "{name} is no plain file name");
    true
}
