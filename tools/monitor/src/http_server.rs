//! HTTP server for the status page and the Prometheus metrics.
//!
//! Clients are not trusted: each connection serves one request of limited size and duration, and
//! the number of connections is limited. The server itself has no permissions. It forwards the
//! actions of operators to [`crate::action_service`].

pub(crate) mod fuzz;
mod local_user;
mod operators;
mod visit;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, REFERRER_POLICY,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use jiff::tz::TimeZone;
use runtime::header_limit::HeaderLimit;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tracing::warn;

use self::visit::Visit;
use crate::action_service::{self, ResourceQuery};
use crate::judgement::Summary;
use crate::page::Layout;
use crate::watcher::{Watcher, unix_time};
use crate::{metrics, page};

/// Maximum number of open connections. A further one ends the oldest, so that idle connections
/// cannot delay a request.
pub const MAX_CONNECTIONS: usize = 256;

pub const MAX_HEADER_BYTES: usize = 16 << 10;

/// Time for a client to send the request headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for a whole connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(15);

/// Content-Security-Policy: the page may load only its own script and style sheet,
/// and send forms only to itself.
const CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
     base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

type Reply = Response<Full<Bytes>>;

/// Shared state of all listeners.
#[derive(Debug)]
pub struct Server {
    watcher: Arc<Watcher>,
    /// Directory with the socket of `cluster-monitor actions`.
    run_dir: PathBuf,
    /// Open connections, the oldest first.
    connections: Mutex<VecDeque<OpenConnection>>,
}

#[derive(Debug)]
struct OpenConnection {
    task: AbortHandle,
    /// Whether the headers of its request have arrived.
    has_request: Arc<AtomicBool>,
}

impl Server {
    #[must_use]
    pub fn new(watcher: Arc<Watcher>, run_dir: PathBuf) -> Arc<Self> {
        Arc::new(Self { watcher, run_dir, connections: Mutex::default() })
    }

    /// Accepts connections and serves each in a task of its own.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    let has_request = Arc::<AtomicBool>::default();
                    let (server, flag) = (Arc::clone(&self), Arc::clone(&has_request));
                    // A failed connection concerns only its client.
                    let connection = handle_connection(stream, peer, server, flag);
                    let task = tokio::spawn(timeout(CONNECTION_TIMEOUT, connection)).abort_handle();
                    self.add(OpenConnection { task, has_request });
                    // Lets the task read its request before further connections can displace it.
                    tokio::task::yield_now().await;
                }
                // Probably out of file descriptors: retry later.
                Err(why) => {
                    warn!(error = %why, "cannot accept a connection: {why}");
                    sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }

    /// Registers a connection. At the limit, ends the oldest one without a request, or else the
    /// oldest one.
    fn add(&self, new: OpenConnection) {
        let mut open = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|connection| !connection.task.is_finished());
        if open.len() >= MAX_CONNECTIONS {
            let idle = open.iter().position(|it| !it.has_request.load(Ordering::Relaxed));
            open.remove(idle.unwrap_or(0)).inspect(|connection| connection.task.abort());
        }
        open.push_back(new);
    }
}

async fn handle_connection(
    stream: TcpStream,
    peer: SocketAddr,
    server: Arc<Server>,
    has_request: Arc<AtomicBool>,
) -> hyper::Result<()> {
    // Without an address of its own, the connection has failed already.
    let Ok(at) = stream.local_addr() else { return Ok(()) };
    let answer = service_fn(|request: Request<Incoming>| {
        let server = Arc::clone(&server);
        has_request.store(true, Ordering::Relaxed);
        let visit = Visit::new(peer, at, request.version(), request.headers());
        async move { Ok::<_, Infallible>(answer(&server, &visit, request).await) }
    });
    http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES)
        .keep_alive(false)
        .serve_connection(TokioIo::new(HeaderLimit::new(stream, MAX_HEADER_BYTES)), answer)
        .await
}

async fn answer(server: &Server, visit: &Visit, request: Request<Incoming>) -> Reply {
    let is_form = request.method() == Method::POST;
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    if operators::PATHS.contains(&request.uri().path()) && (is_form || is_read) {
        return operators::answer(server, visit, request).await;
    }
    if !is_read {
        let mut refusal = text(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are allowed\n");
        refusal.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return refusal;
    }
    let (address, watcher) = (request.uri(), &server.watcher);
    match address.path() {
        "/" => {
            watcher.refresh().await;
            let now = unix_time();
            let layout = Layout::of_query(address.query());
            let access = operators::access(server, visit).await;
            let page = page::render(&watcher.state(), now, &TimeZone::system(), layout, &access);
            respond(StatusCode::OK, "text/html; charset=utf-8", page)
        }
        "/service" => service(server, visit, address.query().unwrap_or_default()).await,
        "/fencing" => {
            let permission = operators::access(server, visit).await;
            let devices = configured(server, visit, None).await;
            let page = page::details::fence_devices(devices.as_deref(), &permission);
            respond(StatusCode::OK, "text/html; charset=utf-8", page)
        }
        "/status.json" => {
            watcher.refresh().await;
            let (summary, code) = Summary::with_code(&watcher.state(), unix_time());
            let mut json = serde_json::json!(summary);
            json["code"] = serde_json::json!(code);
            respond(StatusCode::OK, "application/json", json.to_string())
        }
        "/metrics" => {
            let begun = Instant::now();
            watcher.refresh().await;
            let text = metrics::text(&watcher.state(), begun.elapsed(), watcher.hooks().calls());
            respond(StatusCode::OK, metrics::CONTENT_TYPE, text)
        }
        "/page.css" => respond(StatusCode::OK, "text/css; charset=utf-8", page::STYLE),
        "/page.js" => respond(StatusCode::OK, "text/javascript; charset=utf-8", page::SCRIPT),
        _ => text(StatusCode::NOT_FOUND, "not found; available are /, /metrics and /status.json\n"),
    }
}

/// The details of the service that the query names.
async fn service(server: &Server, visit: &Visit, query: &str) -> Reply {
    let name = form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == "name");
    let service = name.map(|(_, name)| name.into_owned()).unwrap_or_default();
    server.watcher.refresh().await;
    let permission = operators::access(server, visit).await;
    let resources = configured(server, visit, Some(service.clone())).await;
    let state = server.watcher.state();
    match page::details::render(&state, &service, resources.as_deref(), &permission, unix_time()) {
        Ok(page) => respond(StatusCode::OK, "text/html; charset=utf-8", page),
        Err(page) => respond(StatusCode::NOT_FOUND, "text/html; charset=utf-8", page),
    }
}

/// The resources of a service, or else the fence devices. Only operators get them.
async fn configured(
    server: &Server,
    visit: &Visit,
    service: Option<String>,
) -> Option<Vec<String>> {
    let query = ResourceQuery { session: visit.session.clone().unwrap_or_default(), service };
    action_service::resources(&server.run_dir, &query).await
}

fn text(status: StatusCode, text: &'static str) -> Reply {
    respond(status, "text/plain; charset=utf-8", text)
}

fn respond(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = [
        (CONTENT_TYPE, kind),
        (CACHE_CONTROL, "no-store"),
        (CONTENT_SECURITY_POLICY, CSP),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With "no-referrer", browsers would leave the origin out of forms.
        (REFERRER_POLICY, "same-origin"),
    ];
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
pub(crate) mod tests;
