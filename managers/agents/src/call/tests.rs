use std::time::Duration;

use rustix::process::{Pid, test_kill_process};

use super::{Call, Children, Ended, Outcome, run};

fn shell(script: &str) -> Call {
    Call { arguments: vec!["-c".into(), script.into()], ..Call::new("/bin/sh") }
}

/// Child processes keep running, with their output in a file of this name.
fn staying(name: &str) -> Children {
    let file = format!("agents-{}-{name}", std::process::id());
    let path = std::env::temp_dir().join(file);
    // An earlier test with the same pid may have left it.
    let _ = std::fs::remove_file(&path);
    Children::Stay(path)
}

/// Parses the process id that the program printed.
fn printed_process(outcome: &Outcome) -> Pid {
    let text = [outcome.stdout.text(), outcome.stderr.text()].concat();
    let number = text.trim().parse().expect("the output is a process id");
    Pid::from_raw(number).expect("no process has number 0")
}

/// Waits for the exit of a process that is not a child of this one.
async fn until_gone(process: Pid) {
    let gone = async {
        // An orphaned zombie exists until init reaps it.
        while test_kill_process(process).is_ok() && !is_zombie(process) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), gone).await.expect("the process exits");
}

fn is_zombie(process: Pid) -> bool {
    let stat = format!("/proc/{}/stat", process.as_raw_nonzero());
    std::fs::read_to_string(stat).is_ok_and(|stat| stat.contains(") Z "))
}

#[tokio::test]
async fn input_and_output_are_passed() {
    let mut call = shell("read line; echo \"got $line$EXTRA\"; echo hm >&2; exit 3");
    call.input = b"port=2\nnever read\n".to_vec();
    call.variables = vec![("EXTRA".into(), "!".into())];
    let outcome = run(&call).await;
    assert_eq!(outcome.ended, Ended::Exited(3));
    assert_eq!(
        (outcome.stdout.text(), outcome.stderr.text()),
        ("got port=2!\n".into(), "hm\n".into())
    );
    assert!(!outcome.is_success());
}

#[tokio::test]
async fn a_reason_for_humans_is_one_line() {
    let reason = async |script: &str| run(&shell(script)).await.reason();
    let agent = "echo INFO: starting >&2; echo 'ocf-exit-reason:No such disk' >&2; exit 1";
    assert_eq!(reason(agent).await, "No such disk");
    assert_eq!(reason("echo one >&2; echo ' two'; exit 1").await, "one; two");
    assert_eq!(reason("exit 4").await, "exit status 4");
    let long = reason("head -c 9000 /dev/zero | tr '\\0' x; echo end; exit 1").await;
    assert!(long.starts_with("...x") && long.ends_with("xend") && long.len() < 500, "{long}");
}

#[tokio::test]
async fn a_service_inherits_no_environment() {
    let mut call = shell("pwd; env | grep -vE '^(PWD|SHLVL|_)='");
    (call.bare, call.children) = (true, staying("bare"));
    call.variables = vec![("A".into(), "b".into())];
    assert_eq!(run(&call).await.full_output(), "/\nA=b");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_timeout_kills_the_process_group() {
    let mut call = shell("trap '' TERM; sleep 1000 & echo $!; while :; do wait; done");
    call.limit = Duration::from_millis(200);
    let outcome = run(&call).await;
    assert_eq!(outcome.ended, Ended::Overdue);
    until_gone(printed_process(&outcome)).await;
}

#[tokio::test]
async fn a_child_process_does_not_delay_the_result() {
    let mut call = shell("sleep 1000 & echo $!");
    let outcome = run(&call).await;
    assert!(outcome.is_success());
    assert!(outcome.took < call.limit, "{:?}", outcome.took);
    until_gone(printed_process(&outcome)).await;

    call.children = staying("child");
    let service = printed_process(&run(&call).await);
    test_kill_process(service).expect("the service keeps running");
    rustix::process::kill_process(service, rustix::process::Signal::KILL).expect("killed");
}

/// Many init scripts start their daemon with the output of the script. If that were a pipe, SIGPIPE
/// would kill the daemon as soon as this process is killed, restarted or upgraded.
#[tokio::test]
async fn a_service_writes_to_a_file_and_not_to_a_pipe() {
    let file = std::env::temp_dir().join(format!("agents-worker-{}", std::process::id()));
    let mut call = shell("sleep 1000 & echo $!; echo no such disk >&2; exit 1");
    call.children = Children::Stay(file.clone());
    let outcome = run(&call).await;
    assert!(outcome.reason().ends_with("no such disk"), "{outcome:?}");
    let number = outcome.stderr.text().lines().next().unwrap().to_owned();
    for descriptor in 0..3 {
        let link = std::fs::read_link(format!("/proc/{number}/fd/{descriptor}")).unwrap();
        let expected = if descriptor == 0 { "/dev/null".as_ref() } else { file.as_path() };
        assert_eq!(link, expected);
    }
    let process = Pid::from_raw(number.parse().unwrap()).unwrap();
    rustix::process::kill_process(process, rustix::process::Signal::KILL).expect("killed");
    until_gone(process).await;
    std::fs::remove_file(file).expect("the file exists while the process runs");
}

#[tokio::test]
async fn long_output_is_truncated() {
    let mut call = shell("echo first; head -c 30000000 /dev/zero | tr '\\0' x; echo; echo last");
    call.keep = 100;
    let text = run(&call).await.stdout.text();
    assert!(text.starts_with("first\n") && text.ends_with("x\nlast\n"), "{text}");
    assert!(text.len() < 200, "{}", text.len());
}

#[tokio::test]
async fn a_missing_program_is_reported() {
    let outcome = run(&Call::new("/nonexistent/fence_nps")).await;
    let Ended::Impossible(why) = outcome.ended else { panic!("{:?}", outcome.ended) };
    assert!(why.contains("No such file"), "{why}");
}

#[tokio::test]
async fn dropping_the_future_kills_the_program() {
    let file = std::env::temp_dir().join(format!("agents-{}", std::process::id()));
    let call = shell(&format!("echo $$ > {0}.new; mv {0}.new {0}; sleep 1000", file.display()));
    let running = tokio::spawn(async move { run(&call).await });
    let text = async {
        loop {
            match std::fs::read_to_string(&file) {
                Ok(text) => return text,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    let text = tokio::time::timeout(Duration::from_secs(20), text).await.expect("it starts");
    running.abort();
    std::fs::remove_file(&file).expect("the file exists");
    let process = Pid::from_raw(text.trim().parse().unwrap()).unwrap();
    until_gone(process).await;
}
