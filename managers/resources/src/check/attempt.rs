//! One attempt of a health check. HTTP uses `curl`, and a gateway `ping`.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use agents::{Call, Ended, Outcome, Output, run};
use nix::errno::Errno;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::{Check, CheckResult, Target};
use crate::runner::is_installed;

/// Maximum number of bytes of a response in which the text is searched.
const MAX_RESPONSE: usize = 1 << 20;

/// Time for the start of a program that enforces the timeout itself.
const START_TIME: Duration = Duration::from_secs(5);

/// Time for a name lookup, in which the resolver can try several silent servers.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Exit statuses of `curl` after a failed name lookup, and after its timeout.
const CURL_NO_HOST: i32 = 6;
const CURL_TIMEOUT: i32 = 28;

impl Check {
    /// Why this host cannot make the check. With `has_data`, the disks of the service are mounted
    /// or not needed.
    pub(crate) fn obstacle(&self, has_data: bool) -> Option<String> {
        let lacks = |program: &str, package: &str| {
            (!is_installed(program)).then(|| format!("there is no {program}: install {package}"))
        };
        match &self.target {
            Target::Http { .. } => lacks("curl", "curl"),
            Target::Gateway(_) => lacks("ping", "iputils-ping"),
            Target::Tcp { .. } => None,
            Target::Command(line) => missing_program(line).filter(|_| has_data),
        }
    }

    pub(super) async fn attempt(&self) -> CheckResult {
        if let Some(why) = self.obstacle(false) {
            return CheckResult::Unknown(why);
        }
        match &self.target {
            Target::Http { url, statuses, text } => self.request(url, statuses, text).await,
            Target::Tcp { address, text } => match look_up(address).await {
                Ok(found) => {
                    let greeted = timeout(self.timeout, greet(address, &found, text)).await;
                    greeted.unwrap_or_else(|_elapsed| self.overdue())
                }
                Err(unknown) => unknown,
            },
            Target::Gateway(address) => self.ping(address).await,
            Target::Command(line) => {
                let outcome = run(&call("/bin/sh", &["-c", line], self.timeout)).await;
                // Every user can read the result, and the output may have a password in any form.
                let (stdout, stderr) = (Output::new(0), Output::new(0));
                self.result_of(&Outcome { stdout, stderr, ..outcome })
            }
        }
    }

    const fn overdue(&self) -> CheckResult {
        CheckResult::Overdue(self.timeout)
    }

    fn result_of(&self, outcome: &Outcome) -> CheckResult {
        match outcome.ended {
            Ended::Exited(0) => CheckResult::Passed,
            Ended::Overdue => self.overdue(),
            // The program is missing or not executable, perhaps during an upgrade.
            Ended::Exited(126 | 127) => {
                CheckResult::Unknown(format!("a program cannot be run: {}", outcome.reason()))
            }
            Ended::Impossible(_) => CheckResult::Unknown(outcome.reason()),
            Ended::Exited(_) | Ended::Killed(_) => CheckResult::Failed(outcome.reason()),
        }
    }

    async fn request(&self, url: &str, good: &[RangeInclusive<u16>], text: &str) -> CheckResult {
        let seconds = self.timeout.as_secs_f64().to_string();
        let arguments = ["-q", "-sSgk", "--noproxy", "*", "-w", "\n%{http_code}", "-K", "-", "-m"];
        let mut call = call("curl", &arguments, self.timeout + START_TIME);
        call.arguments.push(seconds.into());
        // The address may contain a password, and every user can read a command line.
        (call.input, call.keep) = match curl_config(url).await {
            Ok(config) => (config.into_bytes(), MAX_RESPONSE),
            Err(unknown) => return unknown,
        };
        let outcome = run(&call).await;
        match outcome.ended {
            Ended::Exited(0) => {}
            Ended::Exited(CURL_TIMEOUT) | Ended::Overdue => return self.overdue(),
            Ended::Exited(status) => {
                let kind =
                    if status == CURL_NO_HOST { CheckResult::Unknown } else { CheckResult::Failed };
                return kind(text::printable(outcome.stderr.text().trim()).into());
            }
            Ended::Killed(signal) => {
                return CheckResult::Unknown(format!("curl was ended by signal {signal}"));
            }
            Ended::Impossible(why) => return CheckResult::Unknown(why),
        }
        let output = outcome.stdout.text();
        let (body, status) = output.rsplit_once('\n').unwrap_or_default();
        let status: u16 = status.parse().unwrap_or_default();
        if !good.iter().any(|range| range.contains(&status)) {
            CheckResult::Failed(format!("the response has status {status}"))
        } else if body.contains(text) {
            CheckResult::Passed
        } else {
            CheckResult::Failed(format!("the response does not contain {text:?}"))
        }
    }

    async fn ping(&self, address: &str) -> CheckResult {
        let seconds = self.timeout.as_secs_f64().to_string();
        let arguments = ["-n", "-q", "-c", "1", "-W", &seconds, address];
        let outcome = run(&call("ping", &arguments, self.timeout + START_TIME)).await;
        if outcome.ended == Ended::Exited(1) {
            return CheckResult::Failed(format!("{address} does not answer"));
        }
        self.result_of(&outcome)
    }
}

/// The obstacle of a shell command that begins with the path of a missing program.
pub(crate) fn missing_program(line: &str) -> Option<String> {
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-".contains(letter);
    let program = line.split_whitespace().next()?;
    let is_path = program.starts_with('/') && program.chars().all(is_plain);
    (is_path && !Path::new(program).exists()).then(|| format!("there is no {program}"))
}

fn call(program: &str, arguments: &[&str], limit: Duration) -> Call {
    Call { arguments: arguments.iter().map(OsString::from).collect(), limit, ..Call::new(program) }
}

/// The addresses of `HOST:PORT`. The error is the result of the attempt.
async fn look_up(endpoint: &str) -> Result<Vec<SocketAddr>, CheckResult> {
    let unknown = |why: String| CheckResult::Unknown(format!("cannot look up {endpoint}: {why}"));
    let found = timeout(LOOKUP_TIMEOUT, lookup_host(endpoint)).await;
    let found = found.map_err(|_elapsed| unknown("no name server answers".to_owned()))?;
    Ok(found.map_err(|why| unknown(why.to_string()))?.collect())
}

/// The configuration file for `curl`: the URL, and the addresses of its host.
async fn curl_config(url: &str) -> Result<String, CheckResult> {
    let quoted = url.replace('\\', "\\\\").replace('"', "\\\"");
    let config = format!("url \"{quoted}\"\n");
    let Some(endpoint) = named_endpoint(url) else { return Ok(config) };
    let address = |it: &SocketAddr| match it.ip() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => format!("[{address}]"),
    };
    let addresses: Vec<String> = look_up(&endpoint).await?.iter().map(address).collect();
    Ok(format!("{config}resolve \"{endpoint}:{}\"\n", addresses.join(",")))
}

/// `HOST:PORT` of a URL, if `curl` would pass that host to the resolver as it is.
pub(super) fn named_endpoint(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    let default = if scheme == "https" { "443" } else { "80" };
    let (host, port) = authority.split_once(':').unwrap_or((authority, default));
    let is_plain = host.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
    let is_name = is_plain && host.parse::<IpAddr>().is_err() && !host.ends_with(".localhost");
    Some(format!("{host}:{}", port.parse::<u16>().ok().filter(|_| is_name)?))
}

/// Connects to the server `address` at one of those `found`, and reads until it has sent `text`.
async fn greet(address: &str, found: &[SocketAddr], text: &str) -> CheckResult {
    let mut stream = match TcpStream::connect(found).await {
        Ok(stream) => stream,
        Err(why) => {
            let errno = why.raw_os_error().map(Errno::from_raw);
            let is_local = matches!(errno, Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOMEM));
            let why = format!("{address}: {why}");
            return if is_local { CheckResult::Unknown(why) } else { CheckResult::Failed(why) };
        }
    };
    let (mut received, mut searched, wanted) = (Vec::new(), 0, text.as_bytes());
    while !wanted.is_empty() && !received[searched..].windows(wanted.len()).any(|it| it == wanted) {
        searched = received.len().saturating_sub(wanted.len());
        let is_full = received.len() >= MAX_RESPONSE;
        if is_full || !matches!(stream.read_buf(&mut received).await, Ok(1..)) {
            return CheckResult::Failed(format!("the greeting does not contain {text:?}"));
        }
    }
    CheckResult::Passed
}
