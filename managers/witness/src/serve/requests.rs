//! Translates between HTTP and the operations of the directory.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use confdb::witness::{MAX_NAME, is_name};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_MATCH, IF_NONE_MATCH};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use tokio::time::timeout;
use witness::seal::hash;
use witness::store::receipt::{NONCE, Receipt, SIGNATURE};
use witness::store::{EMPTY_PAGE, Object};

use super::directory::{Directory, Entry, Failure};

/// Time for a client to send the body of a request.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

type Refusal = (StatusCode, String);

enum Outcome {
    Found(Vec<u8>),
    Empty,
    Written,
}

pub(super) async fn answer(
    directory: &Arc<Directory>,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let reply = Response::builder().header(CACHE_CONTROL, "no-store");
    let reply =
        reply.header(CONTENT_TYPE, "text/plain").header("x-content-type-options", "nosniff");
    let reply = match execute(directory, request).await {
        Ok((outcome, signature)) => {
            let reply = reply.header(SIGNATURE, signature);
            match outcome {
                Outcome::Found(text) => {
                    reply.header(ETAG, format!("\"{}\"", hash(&text))).body(text.into())
                }
                Outcome::Empty => reply.status(StatusCode::NOT_FOUND).body(EMPTY_PAGE.into()),
                Outcome::Written => reply.status(StatusCode::NO_CONTENT).body(Full::default()),
            }
        }
        Err((status, reason)) => reply.status(status).body(format!("{reason}\n").into()),
    };
    reply.expect("Base64 is valid in a header")
}

/// Returns the outcome with its signature.
async fn execute(
    directory: &Arc<Directory>,
    request: Request<Incoming>,
) -> Result<(Outcome, String), Refusal> {
    let (head, body) = request.into_parts();
    let usage = "this is a witness of clusters; it serves /NAME/record and /NAME/test";
    let entry = entry(head.uri.path()).ok_or((StatusCode::BAD_REQUEST, usage.to_owned()))?;
    let nonce = head.headers.get(NONCE).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let (name, is_write) = (entry.name.clone(), head.method == Method::PUT);
    let receipt = Receipt { nonce, name: &name, object: entry.object, is_write };
    if head.method == Method::GET {
        let text = directory.read(entry).await.map_err(|it| refusal(&it))?;
        let signature = directory.key.sign(&receipt.message(text.as_deref().unwrap_or_default()));
        Ok((text.map_or(Outcome::Empty, Outcome::Found), signature))
    } else if is_write {
        let late = (StatusCode::REQUEST_TIMEOUT, "the request arrived too slowly".to_owned());
        let text = timeout(BODY_TIMEOUT, receive(body, entry.max_size())).await.or(Err(late))??;
        let message = receipt.message(&text);
        directory.write(entry, condition(&head.headers)?, text).await.map_err(|it| refusal(&it))?;
        Ok((Outcome::Written, directory.key.sign(&message)))
    } else {
        Err((StatusCode::NOT_IMPLEMENTED, "only GET and PUT are supported".to_owned()))
    }
}

pub(super) fn entry(path: &str) -> Option<Entry> {
    let (name, object) = path.strip_prefix('/')?.split_once('/')?;
    let object = [Object::Record, Object::Test].into_iter().find(|it| it.name() == object)?;
    (is_name(name) && name.len() <= MAX_NAME).then(|| Entry { name: name.to_owned(), object })
}

/// The hash of the content that a write replaces; `None` for a creation.
pub(super) fn condition(headers: &HeaderMap) -> Result<Option<String>, Refusal> {
    match [IF_MATCH, IF_NONE_MATCH].map(|name| headers.get(name).and_then(|it| it.to_str().ok())) {
        [Some(etag), None] => Ok(Some(etag.trim_matches('"').to_owned())),
        [None, Some("*")] => Ok(None),
        _ => Err((
            StatusCode::PRECONDITION_REQUIRED,
            "a write needs If-Match or If-None-Match, and a proxy must pass them on".to_owned(),
        )),
    }
}

async fn receive(mut body: Incoming, limit: usize) -> Result<Vec<u8>, Refusal> {
    let mut text = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|why| (StatusCode::BAD_REQUEST, why.to_string()))?;
        text.extend_from_slice(&frame.into_data().unwrap_or_default());
        if text.len() > limit {
            return Err((
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("at most {limit} bytes are allowed"),
            ));
        }
    }
    Ok(text)
}

fn refusal(failure: &Failure) -> Refusal {
    let is_full = |kind| matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
    let status = match failure {
        Failure::Stale => StatusCode::PRECONDITION_FAILED,
        Failure::Unsigned => StatusCode::FORBIDDEN,
        Failure::TooManyClusters(_) => StatusCode::INSUFFICIENT_STORAGE,
        Failure::Disk(why) if is_full(why.kind()) => StatusCode::INSUFFICIENT_STORAGE,
        Failure::Disk(_) | Failure::Damaged(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    (status, failure.to_string())
}
