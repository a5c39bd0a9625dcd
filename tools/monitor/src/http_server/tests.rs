use std::net::SocketAddr;
use std::path::Path;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::action_service::tests::{PASSWORD, TestService};
use crate::hooks::Hooks;
use crate::state::ClusterState;
use crate::state::tests::{HOSTILE, domain, picture, scenes, services};

/// A server on a free port of loopback, without a daemon. Actions are enabled if the service that
/// runs them listens in `run_dir`.
pub(crate) async fn start(state: ClusterState, run_dir: &Path) -> SocketAddr {
    start_changeable(state, run_dir).await.0
}

/// Also returns the watcher, to change the state.
pub(crate) async fn start_changeable(
    state: ClusterState,
    run_dir: &Path,
) -> (SocketAddr, Arc<Watcher>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let at = listener.local_addr().expect("it has one");
    let (watcher, _) = Watcher::new(Hooks::default());
    *watcher.state() = state;
    tokio::spawn(Server::new(Arc::clone(&watcher), run_dir.to_owned()).serve(listener));
    (at, watcher)
}

async fn server() -> SocketAddr {
    start(ClusterState::default(), Path::new("/nowhere")).await
}

/// Sends a request and returns the whole response.
async fn ask(at: SocketAddr, request: &[u8]) -> String {
    let mut stream = TcpStream::connect(at).await.expect("it listens");
    // The server replies to a request that is too large before reading all of it.
    let _ = stream.write_all(request).await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test]
async fn content_security_policy_allows_only_the_own_script() {
    let at = server().await;
    let page = ask(at, b"GET /?x HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert!(page.starts_with("HTTP/1.1 200 OK\r\n") && page.contains("<!DOCTYPE html>"), "{page}");
    assert!(page.contains("content-security-policy: default-src 'none'; script-src 'self'"));
    for (path, kind) in [("page.css", "text/css"), ("page.js", "text/javascript")] {
        let answer = ask(at, format!("GET /{path} HTTP/1.0\r\n\r\n").as_bytes()).await;
        assert!(answer.contains(&format!("content-type: {kind}")), "{answer}");
    }
    let metrics = ask(at, b"GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert!(
        metrics.contains("version=0.0.4") && metrics.contains("\nclusterd_up 0\n"),
        "{metrics}"
    );
}

#[tokio::test]
async fn invalid_requests_get_an_error_status() {
    let at = server().await;
    let status = |answer: String| answer.split(' ').nth(1).map(str::to_owned);
    for (request, code) in [
        ("GET /../etc/passwd HTTP/1.1\r\nhost: a\r\n\r\n".to_owned(), "404"),
        ("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n".to_owned(), "405"),
        ("GET /login HTTP/1.1\r\nhost: localhost\r\n\r\n".to_owned(), "404"),
        ("nonsense\r\n\r\n".to_owned(), "400"),
        (format!("GET / HTTP/1.1\r\nx: {}\r\n\r\n", "y".repeat(4 * MAX_HEADER_BYTES)), "431"),
    ] {
        assert_eq!(
            status(ask(at, request.as_bytes()).await).as_deref(),
            Some(code),
            "{request:.40}"
        );
    }
    let many = format!("GET / HTTP/1.1\r\n{}\r\n", "x: y\r\n".repeat(101));
    let answer = ask(at, many.as_bytes()).await;
    assert!(answer.ends_with(&format!("100 headers with {MAX_HEADER_BYTES} bytes\n")), "{answer}");
}

#[tokio::test]
async fn silent_clients_do_not_block_others() {
    let at = server().await;
    let mut silent = Vec::new();
    for _ in 0..MAX_CONNECTIONS + 10 {
        silent.push(TcpStream::connect(at).await.expect("it listens"));
    }
    let answer = ask(at, b"GET /page.css HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    // The request has displaced the oldest connections, and has not waited for their timeout.
    assert_eq!(silent[0].read(&mut [0]).await.ok(), Some(0));
    let younger = silent[20].try_read(&mut [0]).map_err(|why| why.kind());
    assert_eq!(younger, Err(std::io::ErrorKind::WouldBlock));
}

#[tokio::test]
async fn a_proxy_that_reports_nothing_gets_no_log_in_form() {
    let service = TestService::start().await;
    let at = start(ClusterState::default(), &service.dir).await;
    let browser = "user-agent: Mozilla/5.0\r\n";
    for (version, host, headers, has_form) in [
        ("1.0", "127.0.0.1:9664", String::new(), false),
        ("1.1", "127.0.0.1:9664", String::new(), false),
        ("1.0", "localhost:9664", String::new(), false),
        ("1.1", "localhost:9664", browser.to_owned(), false),
        ("1.1", "localhost:9664", "referer: http://ha.example/\r\n".to_owned(), false),
        ("1.1", "localhost:9664", String::new(), true),
        ("1.1", "127.0.0.1:9664", format!("{browser}sec-fetch-site: none\r\n"), true),
        ("1.1", "127.0.0.1:9664", format!("{browser}referer: http://127.0.0.1:9664/\r\n"), true),
    ] {
        for path in ["/login", "/act"] {
            let request = format!("GET {path} HTTP/{version}\r\nhost: {host}\r\n{headers}\r\n");
            let page = ask(at, request.as_bytes()).await;
            assert_eq!(page.contains("type=\"password\""), has_form, "{request}");
        }
    }
}

/// A request of a browser on this host, with the headers that it adds to forms.
fn browser(at: SocketAddr, line: &str, cookie: &str, form: &str) -> Vec<u8> {
    let length = form.len();
    format!(
        "{line} HTTP/1.1\r\nhost: {at}\r\norigin: http://{at}\r\ncookie: {cookie}\r\n\
         content-length: {length}\r\n\r\n{form}"
    )
    .into_bytes()
}

/// The hidden fields of a page, as a browser sends them: each line break is CR LF.
fn form_of(page: &str) -> String {
    let inputs = page.split("type=\"hidden\" name=\"").skip(1).map(|it| {
        let parts: Vec<&str> = it.split('"').collect();
        (parts[0], parts[2].replace("&amp;", "&").replace('\n', "\r\n"))
    });
    form_urlencoded::Serializer::new(String::new()).extend_pairs(inputs).finish()
}

/// Logs in with these further fields, and returns the reply and its cookie.
async fn log_in(at: SocketAddr, fields: &str) -> (String, String) {
    let form = format!("password={}&{fields}", PASSWORD.replace(' ', "+"));
    let reply = ask(at, &browser(at, "POST /login", "", &form)).await;
    let (_, cookie) = reply.split_once("set-cookie: ").expect("it has a session");
    let cookie = cookie.split(';').next().expect("it has a value").to_owned();
    (reply, cookie)
}

#[tokio::test]
async fn no_action_runs_with_another_effect_than_the_one_that_was_shown() {
    let service = TestService::start().await;
    let (at, watcher) = start_changeable(scenes::healthy(), &service.dir).await;
    let (_, cookie) = log_in(at, "").await;
    let send = async |line: &str, form: &str| ask(at, &browser(at, line, &cookie, form)).await;
    let www = "service=service:www";
    let of_www = ["move", "restart", "stop"].map(|verb| format!("do={verb}&{www}"));
    let others = [format!("do=move&{www}&to=iscsi3"), "do=standby&node=iscsi1".to_owned()];
    let changes: [fn(&mut ClusterState); 3] =
        [|state| scenes::move_to(state, "service:www", 2), scenes::silence, scenes::lose_quorum];
    for query in of_www.iter().chain(&others) {
        for change in changes {
            *watcher.state() = scenes::healthy();
            let form = form_of(&send(&format!("GET /act?{query}"), "").await);
            assert!(form.contains("effect"), "{query}");
            change(&mut watcher.state());
            let reply = send("POST /act", &form).await;
            assert!(reply.contains("Nothing was done"), "{query}: {reply}");
        }
        *watcher.state() = scenes::healthy();
        let unseen = send("POST /act", query).await;
        assert!(unseen.contains("Nothing was done"), "{query}: {unseen}");
    }
    assert!(!send("GET /", "").await.contains(", by "), "no action has begun");
}

#[tokio::test]
async fn a_repeated_form_leads_to_the_result_of_the_first_one() {
    let service = TestService::start().await;
    let (at, watcher) = start_changeable(scenes::healthy(), &service.dir).await;
    let (_, cookie) = log_in(at, "").await;
    let send = async |line: &str, form: &str| ask(at, &browser(at, line, &cookie, form)).await;
    let form = form_of(&send("GET /act?do=restart&service=service:www", "").await);
    let is_accepted = async || send("POST /act", &form).await.starts_with("HTTP/1.1 303 ");
    assert!(is_accepted().await && is_accepted().await);
    while !send("GET /", "").await.contains(" done<") {}
    assert!(is_accepted().await, "after its end");
    scenes::move_to(&mut watcher.state(), "service:www", 2);
    assert!(is_accepted().await, "after it has changed the state");
    assert_eq!(send("GET /", "").await.matches(", by ").count(), 1);
}

#[tokio::test]
async fn a_log_in_leads_only_to_pages_of_this_server() {
    let service = TestService::start().await;
    let at = start(ClusterState::default(), &service.dir).await;
    for (next, expected) in [
        ("service%3Fname%3Dx", "service?name=x"),
        ("fencing", "fencing"),
        ("//example.com/", "./"),
        ("https://example.com/act%3F", "./"),
        ("act%3F%0D%0Ax:+y", "./"),
    ] {
        let (reply, _) = log_in(at, &format!("next={next}")).await;
        assert!(reply.contains(&format!("location: {expected}\r\n")), "{next}: {reply}");
    }
}

#[tokio::test]
async fn operators_log_in_act_and_log_out() {
    let service = TestService::start().await;
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(|_, _| {}), true);
    let _ = state.update_fencing(1, Some(domain(&[])));
    let _ = state.update_services(1, Some(services(false)));
    let at = start(state, &service.dir).await;
    let send = |line: &'static str, cookie: &str, form: &str| {
        let request = browser(at, line, cookie, form);
        async move { ask(at, &request).await }
    };
    let page = send("GET /", "", "").await;
    assert!(page.contains(">Log in</a>") && !page.contains("act?do="), "{page}");
    assert!(send("GET /fencing", "", "").await.contains("Only operators who have logged in"));
    let standby = "do=standby&node=iscsi3";
    assert!(send("POST /act", "", standby).await.contains("Your session has ended"));
    assert!(send("POST /login", "", "password=wrong").await.contains("wrong password"));

    // The failure has delayed this client. A proxy names another one.
    let form = format!("password={}", PASSWORD.replace(' ', "+"));
    let proxy = format!(
        "POST /login HTTP/1.1\r\nhost: {at}\r\norigin: https://{at}\r\nx-forwarded-proto: https\r\n\
         x-forwarded-for: 192.0.2.9\r\ncontent-length: {}\r\n\r\n{form}",
        form.len()
    );
    let entered = ask(at, proxy.as_bytes()).await;
    assert!(entered.starts_with("HTTP/1.1 303 ") && entered.contains("location: ./"), "{entered}");
    let (_, cookie) = entered.split_once("set-cookie: ").expect("it has a session");
    let (cookie, attributes) = cookie.split_once(';').expect("it has attributes");
    assert!(attributes.starts_with(" HttpOnly; SameSite=Strict; Secure"), "{attributes}");

    let page = send("GET /", cookie, "").await;
    for part in ["Log out", "act?do=restart&amp;service=", "act?do=standby&amp;node=iscsi3"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(page.contains("href=\"fencing\""), "{page}");
    let question = send("GET /act?do=standby&node=iscsi3", cookie, "").await;
    assert!(question.contains("Put iscsi3 in standby?"), "{question}");
    let impossible = send("GET /act?do=confirm&node=iscsi3&incarnation=1", cookie, "").await;
    assert!(impossible.contains("not possible now"), "{impossible}");
    let unsure = "do=confirm&node=iscsi3&incarnation=1";
    assert!(send("POST /act", cookie, unsure).await.contains("You have not confirmed"));
    let member = format!("{unsure}&sure=yes");
    assert!(send("POST /act", cookie, &member).await.contains("not possible now"));

    assert!(send("POST /act", cookie, &form_of(&question)).await.starts_with("HTTP/1.1 303 "));
    while !send("GET /", cookie, "").await.contains("&lt;standby&gt;&lt;--&gt;&lt;iscsi3&gt;") {}

    // The name of the service has a line break.
    let restart = crate::action::Action::Restart { service: format!("service:{HOSTILE}") };
    let request = browser(at, &format!("GET /{}", page::address(&restart)), cookie, "");
    let form = form_of(&ask(at, &request).await);
    assert!(send("POST /act", cookie, &form).await.starts_with("HTTP/1.1 303 "));
    assert!(send("GET /", cookie, "").await.contains("<strong><bdi>Restart service:&lt;script"));
    assert!(send("POST /logout", cookie, "").await.contains("Max-Age=0"));
    assert!(send("GET /", cookie, "").await.contains(">Log in</a>"));
}

#[tokio::test]
async fn forms_of_other_sites_and_unencrypted_passwords_are_refused() {
    let service = TestService::start().await;
    let at = start(ClusterState::default(), &service.dir).await;
    let post = |host: &str, origin: &str| {
        let request = format!(
            "POST /login HTTP/1.1\r\nhost: {host}\r\n{origin}content-length: 22\r\n\r\n\
             password=correct+horse"
        );
        async move { ask(at, request.as_bytes()).await }
    };
    let other = "The form does not come from this page";
    assert!(post("localhost", "").await.contains(other));
    assert!(post("localhost", "origin: http://192.0.2.66\r\n").await.contains(other));
    let refusal = post("iscsi1:9664", "origin: http://iscsi1:9664\r\n").await;
    assert!(refusal.contains(&format!("ssh -L 9664:{at} NODE")), "{refusal}");
    assert!(post("localhost", "origin: http://localhost\r\n").await.contains("set-cookie"));
    let long = format!("password={}", "x".repeat(10_000));
    assert!(ask(at, &browser(at, "POST /login", "", &long)).await.starts_with("HTTP/1.1 400 "));
}
