use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::{Plan, Types};

fn parse(element: &str) -> Result<Check, InvalidCheck> {
    let element = element.replacen(' ', " name=\"c\" ", 1);
    let text = format!("<cluster><rm><service name=\"s\"><{element}/></service></rm></cluster>");
    let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
    checks_of(&Plan::read(&tree, &Types::new()).services[0]).remove(0).1
}

async fn attempt(element: &str) -> CheckResult {
    parse(element).expect("it is valid").attempt().await
}

fn failed(why: &str) -> CheckResult {
    CheckResult::Failed(why.to_owned())
}

#[tokio::test]
async fn the_output_of_a_command_is_never_in_its_result() {
    let command = |line: &str| format!("check_command timeout=\"30\" command=\"{line}\"");
    let traced = command("set -x; echo -a S3cret; false");
    assert_eq!(attempt(&traced).await, failed("exit status 1"));
    let missing = CheckResult::Unknown("a program cannot be run: exit status 127".to_owned());
    assert_eq!(attempt(&command("/no/S3cret")).await, missing);
}

/// A server that sends this to every client at once. Returns its address.
async fn serve(response: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        }
    });
    address
}

#[test]
fn invalid_checks_name_the_attribute() {
    for (element, error) in [
        ("check_http text=\"x\"", "its url is not given"),
        ("check_http url=\"file:///x\"", "its url is not of the form"),
        ("check_http url=\"http://a/&#10;-o\"", "its url is not of the form"),
        ("check_http url=\"http://a\" status=\"300-200\"", "status \"300-200\" is not a list"),
        ("check_tcp address=\"a\"", "address \"a\" is not HOST:PORT"),
        ("check_gateway address=\"-f\"", "address \"-f\" is not an IP address"),
        ("check_gateway address=\"fe80::1%\"", "address \"fe80::1%\" is not an IP address"),
        ("check_gateway address=\"10.0.0.1%a\"", "address \"10.0.0.1%a\" is not an IP address"),
        ("check_command command=\"true\" interval=\"0\"", "interval \"0\" is not a time"),
        ("check_command command=\"true\" timeout=\"2d\"", "timeout \"2d\" is not a time"),
        ("check_command command=\"true\" failures=\"0\"", "failures \"0\" is not a number"),
    ] {
        let found = parse(element).expect_err(element).to_string();
        assert!(found.starts_with(error), "{element}: {found}");
    }
}

#[test]
fn only_failures_in_a_row_count_and_the_grace_time_only_excuses_them() {
    let results = |element: &str, attempts: &[(u64, bool)]| {
        let check = parse(element).unwrap();
        let mut counter = Counter::default();
        let count = |(age, passes): &(u64, bool)| {
            let attempt = if *passes { CheckResult::Passed } else { failed("") };
            let result = counter.count(&check, Duration::from_secs(*age), attempt);
            match result {
                None => '.',
                Some(CheckResult::Passed) => '+',
                Some(CheckResult::InGrace(_)) => 'g',
                Some(_) => '-',
            }
        };
        attempts.iter().map(count).collect::<String>()
    };
    let command = "check_command command=\"true\"";
    assert_eq!(
        results(command, &[0, 1, 2, 29, 30, 31, 32, 33].map(|age| (age, false))),
        "..gggg--"
    );
    let attempts = [true, false, false, true, false, false, false, true];
    assert_eq!(results(command, &attempts.map(|passes| (1, passes))), "+..+..-+");
    let attempts = [0, 2, 4, 6, 9, 10].map(|age| (age, age > 4));
    assert_eq!(results("check_gateway address=\"127.0.0.1\"", &attempts), "..-..+");
}

#[test]
fn the_defaults_detect_a_frozen_server_within_seven_seconds() {
    let check = parse("check_http url=\"http://a/\"").unwrap();
    assert!(check.interval + check.timeout * check.failures <= Duration::from_secs(7));
}

#[tokio::test]
async fn http_compares_the_status_and_the_text() {
    let address = serve("HTTP/1.0 503 Busy\r\n\r\nno backend\n200").await;
    let http = format!("check_http timeout=\"30\" url=\"http://{address}/[1]\"");
    assert_eq!(attempt(&http).await, failed("the response has status 503"));
    let http = format!("{http} status=\"200, 500-503\"");
    assert_eq!(attempt(&format!("{http} text=\"backend\"")).await, CheckResult::Passed);
    let missing = failed("the response does not contain \"503\"");
    assert_eq!(attempt(&format!("{http} text=\"503\"")).await, missing);
}

#[tokio::test]
async fn tcp_compares_the_greeting() {
    let tcp = format!("check_tcp timeout=\"30\" address=\"{}\"", serve("220 ready\r\n").await);
    assert_eq!(attempt(&tcp).await, CheckResult::Passed);
    assert_eq!(attempt(&format!("{tcp} text=\"ready\"")).await, CheckResult::Passed);
    let missing = failed("the greeting does not contain \"SSH\"");
    assert_eq!(attempt(&format!("{tcp} text=\"SSH\"")).await, missing);
}

#[tokio::test]
async fn a_check_without_an_answer_has_failed() {
    // The kernel accepts connections for a frozen server.
    let frozen = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = frozen.local_addr().unwrap();
    for element in [
        format!("check_http url=\"http://{address}/\""),
        format!("check_tcp address=\"{address}\" text=\"220\""),
        "check_command command=\"sleep 100\"".to_owned(),
    ] {
        let result = attempt(&format!("{element} timeout=\"200ms\"")).await;
        assert_eq!(result, CheckResult::Overdue(Duration::from_millis(200)), "{element}");
    }
}

#[tokio::test]
async fn only_a_suspended_server_fails_with_its_first_missing_answer() {
    for (command, is_suspended, expected) in
        [("sleep 100", true, 1), ("sleep 100", false, 3), ("false", true, 3)]
    {
        let timeout = if command == "false" { "30" } else { "100ms" };
        let times = format!("timeout=\"{timeout}\" interval=\"100ms\" grace=\"0\"");
        let check = parse(&format!("check_command command=\"{command}\" {times}")).unwrap();
        let (sender, mut results) = tokio::sync::mpsc::unbounded_channel();
        let attempts = async {
            let mut count = 1;
            while results.recv().await == Some(None) {
                count += 1;
            }
            count
        };
        tokio::select! {
            () = check.watch(|| async { is_suspended }, |it| sender.send(it).unwrap()) => {}
            count = attempts => assert_eq!(count, expected, "{command} {is_suspended}"),
        }
    }
}

#[tokio::test]
async fn a_command_that_cannot_run_has_no_result() {
    let command = |line: &str| format!("check_command timeout=\"30\" command=\"{line}\"");
    assert_eq!(attempt(&command("true")).await, CheckResult::Passed);
    assert_eq!(attempt(&command("exit 3")).await, failed("exit status 3"));
    assert!(matches!(attempt(&command("/no/such")).await, CheckResult::Unknown(_)));
    let check = parse(&command("/no/such -v")).unwrap();
    assert_eq!(check.obstacle(true).as_deref(), Some("there is no /no/such"));
    assert_eq!(check.obstacle(false), None, "it may be on a shared disk");
}

#[test]
fn a_gateway_can_have_a_link_local_address() {
    let check = parse("check_gateway address=\"fe80::1%eth0.7\"").unwrap();
    assert_eq!(check.target, Target::Gateway("fe80::1%eth0.7".to_owned()));
}

#[tokio::test]
async fn a_failed_name_lookup_has_no_result() {
    // The resolver rejects an empty label without a query.
    for element in ["check_http url=\"http://a..b/\"", "check_tcp address=\"a..b:80\""] {
        let result = attempt(element).await;
        assert!(matches!(result, CheckResult::Unknown(_)), "{element}: {result:?}");
    }
    let address = serve("HTTP/1.0 200 OK\r\n\r\n").await.replace("127.0.0.1", "localhost");
    let http = format!("check_http timeout=\"30\" url=\"http://{address}/\"");
    assert_eq!(attempt(&http).await, CheckResult::Passed);
}

#[test]
fn only_the_name_in_a_url_is_looked_up() {
    for (url, endpoint) in [
        ("http://user:secret@shop/a@b:1", Some("shop:80")),
        ("https://shop.example.org?a", Some("shop.example.org:443")),
        ("http://shop:8080", Some("shop:8080")),
        ("http://192.168.10.100/", None),
        ("http://[fd00::1]:80/", None),
        ("http://a\"b/", None),
    ] {
        assert_eq!(attempt::named_endpoint(url).as_deref(), endpoint, "{url}");
    }
}
