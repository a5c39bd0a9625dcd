use std::fs;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

fn event() -> Event {
    Event {
        at: 7,
        kind: "nodes_lost",
        trouble: true,
        nodes: vec!["a\"b".to_owned()],
        text: "a\"b was lost".to_owned(),
    }
}

/// Sends one event to a hook and waits for the end of the call. Returns the counters.
async fn notify(hook: Hook, limit: Duration) -> [u64; 3] {
    let (to, from) = mpsc::channel(1);
    let hooks = with_queue(hook.clone(), to);
    hooks.notify(&event(), "alpha", "iscsi1");
    hooks.queues().clear();
    run_queue(hook, from, limit, Arc::clone(&hooks.counts)).await;
    hooks.calls().map(|(_, count)| count)
}

fn with_queue(hook: Hook, queue: mpsc::Sender<Arc<HookEvent>>) -> Hooks {
    Hooks { queues: Mutex::new(vec![(hook, queue)]), ..Hooks::default() }
}

fn program_hook(path: impl Into<PathBuf>) -> Hook {
    Hook::Program { path: path.into(), user: None }
}

/// Writes a shell script, which the caller removes. `sh` creates it: if this process had it open, a
/// child of another test could inherit the descriptor, and the script could not be executed ("Text
/// file busy").
fn program(path: PathBuf, text: &str) -> PathBuf {
    let write = "printf '#!/bin/sh\n%s\n' \"$1\" >\"$0\" && chmod 755 \"$0\"";
    let mut shell = std::process::Command::new("sh");
    let status = shell.args(["-c", write]).arg(&path).arg(text).status();
    assert!(status.is_ok_and(|it| it.success()), "temporary files have a place");
    path
}

#[tokio::test]
async fn program_reads_the_event_and_is_killed_after_the_limit() {
    let dir = tempfile::tempdir().expect("temporary files have a place");
    let path =
        program(dir.path().join("reads"), "cat >\"$0.out\"; echo \"$CLUSTER_EVENT\" >>\"$0.out\"");
    let out = path.with_file_name(format!("{}.out", path.file_name().unwrap().display()));
    let came = notify(program_hook(&path), Duration::from_secs(30)).await;
    let output = fs::read_to_string(&out).expect("it has written");
    assert_eq!(came, [1, 0, 0]);
    let (json, kind) = output.split_once('\n').expect("two lines");
    let json: Value = serde_json::from_str(json).expect("JSON");
    assert_eq!((&json["text"], &json["seen_by"]), (&event().text.into(), &"iscsi1".into()));
    assert_eq!(kind, "nodes_lost\n");

    let path = program(dir.path().join("hangs"), "exec sleep 600");
    let begun = Instant::now();
    let came = notify(program_hook(&path), Duration::from_millis(100)).await;
    assert_eq!(came, [0, 1, 0]);
    assert!(begun.elapsed() < Duration::from_secs(60), "{:?}", begun.elapsed());
    let missing = program_hook("/nowhere/at/all");
    assert_eq!(notify(missing, Duration::from_secs(1)).await, [0, 1, 0]);
}

/// A web server that replies to successive requests with these statuses. Returns the requests.
async fn server(answers: &'static [&'static str]) -> (Hook, tokio::task::JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let at = listener.local_addr().expect("it has one");
    let serving = tokio::spawn(async move {
        let mut requests = Vec::new();
        for answer in answers {
            let (mut stream, _) = listener.accept().await.expect("somebody comes");
            let (mut request, mut chunk) = (Vec::new(), [0; 4096]);
            while !request.ends_with(b"}") {
                let size = stream.read(&mut chunk).await.expect("it is sent");
                assert!(size > 0, "cut off: {request:?}");
                request.extend_from_slice(&chunk[..size]);
            }
            let answer = format!("HTTP/1.1 {answer}\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(answer.as_bytes()).await.expect("it is heard");
            requests.push(String::from_utf8(request).expect("text"));
        }
        requests
    });
    (format!("http://{at}/secret").parse().expect("a hook"), serving)
}

#[tokio::test]
async fn event_is_posted_as_json() {
    let (hook, serving) = server(&["204 No Content"]).await;
    assert!(!hook.to_string().contains("secret"), "{hook}");
    assert_eq!(notify(hook, Duration::from_secs(30)).await, [1, 0, 0]);
    let requests = serving.await.expect("it was asked");
    let (head, json) = requests[0].split_once("\r\n\r\n").expect("a head and a body");
    assert!(head.starts_with("POST /secret HTTP/1.1\r\n"), "{head}");
    let json: Value = serde_json::from_str(json).expect("JSON");
    assert_eq!((&json["kind"], &json["nodes"][0]), (&"nodes_lost".into(), &"a\"b".into()));
}

#[tokio::test]
#[ignore = "slow"]
async fn temporary_failures_are_retried() {
    let (hook, serving) = server(&["503 Busy", "200 OK"]).await;
    assert_eq!(notify(hook, Duration::from_secs(30)).await, [1, 0, 0]);
    assert_eq!(serving.await.expect("it was asked").len(), 2);
    let (hook, serving) = server(&["302 Elsewhere\r\nlocation: http://127.0.0.1:1/"]).await;
    assert_eq!(notify(hook, Duration::from_secs(30)).await, [0, 1, 0]);
    assert_eq!(serving.await.expect("it was asked").len(), 1);
}

#[tokio::test]
async fn full_queue_drops_events_and_counts_them() {
    let (to, _from) = mpsc::channel(1);
    let hooks = with_queue(program_hook("/bin/true"), to);
    (0..3).for_each(|_| hooks.notify(&event(), "alpha", "iscsi1"));
    assert_eq!(hooks.calls()[2], ("dropped", 2));
}

#[tokio::test]
async fn replaced_hooks_keep_the_queues_of_those_that_stay() {
    let (to, mut from) = mpsc::channel(2);
    let hooks = with_queue(program_hook("/bin/true"), to);
    hooks.replace(vec![program_hook("/bin/false"), program_hook("/bin/true")]);
    hooks.notify(&event(), "alpha", "iscsi1");
    assert_eq!(from.recv().await.map(|event| event.kind), Some("nodes_lost"));
    hooks.replace(Vec::new());
    hooks.notify(&event(), "alpha", "iscsi1");
    assert!(from.recv().await.is_none(), "nobody sends to it any more");
}

#[tokio::test]
async fn an_unknown_user_is_an_error() {
    let user = Some("no such user".to_owned());
    let hook = Hook::Program { path: "/bin/true".into(), user };
    assert_eq!(notify(hook, Duration::from_secs(30)).await, [0, 1, 0]);
}

#[tokio::test]
async fn a_full_queue_drops_events() {
    // The task of the hook does not run before this one waits.
    let hooks = Hooks::start(vec![program_hook("/bin/true")], Duration::from_secs(1));
    (0..=MAX_QUEUE).for_each(|_| hooks.notify(&event(), "alpha", "iscsi1"));
    assert_eq!(hooks.calls()[2], ("dropped", 1));
}
