use std::fs;
use std::num::NonZeroU32;

use super::*;
use crate::action::Action;
use crate::state::tests::HOSTILE;

pub(crate) const PASSWORD: &str = "correct horse";

const SCRIPT: &str = r#"#!/bin/sh
for it; do
    test "$it" != iscsi2 || { echo "no: $it" >&2; exit 1; }
done
printf '<%s>' "$@""#;

pub(crate) fn set_password(dir: &Path, password: &str) {
    let few = NonZeroU32::new(10).expect("it is not zero");
    let stored = HashedPassword::with_rounds(password, few).expect("random numbers");
    stored.write(&dir.join("password")).expect("the directory is writable");
}

/// A running service with its own directory, which is removed at the end. Its programs print their
/// arguments, and fail with a reason if one of them is `iscsi2`.
pub(crate) struct TestService {
    pub(crate) dir: PathBuf,
    service: Arc<ActionService>,
    _scratch: tempfile::TempDir,
}

impl TestService {
    pub(crate) async fn start() -> Self {
        let scratch = tempfile::tempdir().expect("the temporary directory is writable");
        let dir = scratch.path().to_owned();
        let programs = dir.join("programs");
        fs::create_dir_all(&programs).expect("the temporary directory is writable");
        // `sh` writes the scripts: this process must not have them open ("Text file busy").
        let write = "cd \"$0\" && echo \"$1\" >cluster && chmod 755 *";
        let mut shell = std::process::Command::new("sh");
        let shell = shell.args(["-c", write]).arg(&programs).arg(SCRIPT);
        let written = shell.stdout(std::process::Stdio::null()).status();
        assert!(written.is_ok_and(|it| it.success()));
        set_password(&dir, PASSWORD);
        let service = ActionService::new(dir.join("password"), programs);
        let service = service.expect("it has a password");
        let socket = ActionSocket::bind(&dir).await.expect("the directory is writable");
        tokio::spawn(socket.serve(Arc::clone(&service)));
        Self { dir, service, _scratch: scratch }
    }

    async fn ask(&self, request: Request) -> Reply {
        send(&self.dir, &request).await.expect("it replies")
    }

    async fn log_in(&self, password: &str, client: &str) -> Reply {
        let (password, client) = (password.to_owned(), client.to_owned());
        self.ask(Request::LogIn { password, client }).await
    }

    async fn records(&self, session: &str) -> Vec<Entry> {
        let answer = self.ask(Request::Session { session: session.to_owned() }).await;
        let Reply::Session(view) = answer else { panic!("{answer:?}") };
        view.records
    }
}

#[tokio::test]
async fn actions_need_a_session_and_report_their_result() {
    let service = TestService::start().await;
    let act = |session: &str, action: &Action| {
        let (session, client) = (session.to_owned(), "192.0.2.9".to_owned());
        service.ask(Request::Act { session, client, action: action.clone(), question: 1 })
    };
    let restart = Action::Restart { service: HOSTILE.to_owned() };
    assert_eq!(act("", &restart).await, Reply::NoSession);
    assert_eq!(service.log_in("wrong", "a").await, Reply::Refused("wrong password".to_owned()));
    let Reply::LoggedIn(session) = service.log_in(PASSWORD, "b").await else { panic!("refused") };
    assert_eq!(session.len(), 64);
    let refused = Action::Unstandby { node: "iscsi2".to_owned() };
    let moved = Action::Move { service: "service:www".to_owned(), to: Some("--force".to_owned()) };
    for (action, success, text) in [
        (restart, true, format!("<service><restart><--><{}>", HOSTILE.trim())),
        (refused, false, "no: iscsi2".to_owned()),
        (moved, true, "<service><move><--><service:www><--force>".to_owned()),
    ] {
        assert_eq!(act(&session, &action).await, Reply::Done);
        let record = loop {
            let record = service.records(&session).await.swap_remove(0);
            if record.result.is_some() {
                break record;
            }
        };
        assert_eq!((&record.action, record.client.as_str()), (&action, "192.0.2.9"));
        assert_eq!(record.result, Some(ActionResult { success, text }));
    }
    service.ask(Request::LogOut { session: session.clone() }).await;
    assert_eq!(service.ask(Request::Session { session }).await, Reply::NoSession);
}

#[tokio::test]
async fn wrong_passwords_delay_even_the_right_one() {
    let test = TestService::start().await;
    let before = Instant::now();
    let wrong = Reply::Refused("wrong password".to_owned());
    assert_eq!(test.log_in("wrong", "a").await, wrong);
    let caller = Some(rustix::process::geteuid().as_raw());
    assert!(test.service.operators().may_try(caller, "a", before).is_err());
    for _ in 0..8 {
        test.service.operators().wrong_password(caller, "a", Instant::now());
    }
    let Reply::Refused(why) = test.log_in(PASSWORD, "a").await else { panic!("no delay") };
    assert!(why.contains("too many wrong passwords; try again in"), "{why}");
    assert!(matches!(test.log_in(PASSWORD, "b").await, Reply::LoggedIn(_)));
}

#[tokio::test]
async fn a_new_password_ends_all_sessions() {
    let service = TestService::start().await;
    let Reply::LoggedIn(session) = service.log_in(PASSWORD, "a").await else { panic!("refused") };
    assert_eq!(service.records(&session).await, []);
    set_password(&service.dir, "another one");
    assert_eq!(service.ask(Request::Session { session }).await, Reply::NoSession);
    assert!(matches!(service.log_in("another one", "a").await, Reply::LoggedIn(_)));
    fs::remove_file(service.dir.join("password")).expect("it is ours");
    let Reply::Refused(why) = service.log_in("another one", "a").await else { panic!("accepted") };
    assert!(why.contains("cluster-monitor password"), "{why}");
}
