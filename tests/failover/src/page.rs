//! The service of the demonstration: an init script (`start`, `stop`, `status`) for a small web
//! server. All hosts use the same address, so only one can serve the page at a time.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Pid;
use testbed::home;
use testbed::process::kill;

/// Name of the script.
pub(crate) const NAME: &str = "page";

/// Environment variable with the address of the page.
pub(crate) const ADDRESS: &str = "FAILOVER_PAGE";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Precedes the name of the host in the page.
const SERVED_BY: &str = "served by ";

pub(crate) fn main() -> ExitCode {
    let word = std::env::args().nth(1).unwrap_or_default();
    let done = match word.as_str() {
        "start" => start(),
        "stop" => stop(),
        "status" if is_served_here() => Ok(()),
        // Status 3 means "not running" in the LSB specification of init scripts.
        "status" => return ExitCode::from(3),
        "serve" => serve(),
        _ => Err(io::Error::other("usage: page start|stop|status")),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// Directory of this host. Its last component is the name of the host.
fn host() -> PathBuf {
    std::env::var_os("CLUSTER_RUN_DIR").map(PathBuf::from).unwrap_or_default()
}

fn name() -> String {
    host().file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn address() -> io::Result<SocketAddr> {
    let text = std::env::var(ADDRESS).map_err(io::Error::other)?;
    text.parse().map_err(io::Error::other)
}

fn start() -> io::Result<()> {
    if is_served_here() {
        return Ok(());
    }
    let program = std::env::args_os().next().unwrap_or_default();
    let mut server = Command::new(program);
    server.arg("serve").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut server = server.spawn()?;
    let pipe = server.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    home::ready(pipe).map_err(io::Error::other)?;
    fs::write(host().join("page.pid"), server.id().to_string())
}

fn stop() -> io::Result<()> {
    let text = fs::read_to_string(host().join("page.pid")).unwrap_or_default();
    let server = text.parse().ok().and_then(Pid::from_raw).filter(|_| is_served_here());
    server.map_or(Ok(()), |pid| kill(pid, Instant::now() + REQUEST_TIMEOUT).map(drop))
}

fn is_served_here() -> bool {
    address().is_ok_and(|address| fetch_server_name(address) == Some(name()))
}

/// Serves the page until the process is killed.
fn serve() -> io::Result<()> {
    let listener = match address().and_then(TcpListener::bind) {
        Ok(listener) => listener,
        Err(why) => {
            println!("{why}");
            return Err(why);
        }
    };
    println!("ready");
    let page = format!("<!doctype html><title>failover</title><h1>{SERVED_BY}{}</h1>\n", name());
    let head = "HTTP/1.0 200 OK\r\nContent-Type: text/html; charset=utf-8\r\n\r\n";
    for stream in listener.incoming() {
        // Errors of one client do not matter.
        let _ = stream.and_then(|mut stream| {
            stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
            let _ = stream.read(&mut [0; 4096])?;
            stream.write_all(format!("{head}{page}").as_bytes())
        });
    }
    Ok(())
}

/// Name of the host that serves the page; `None` without a reply.
pub(crate) fn fetch_server_name(address: SocketAddr) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (_, by) = answer.split_once(SERVED_BY)?;
    Some(by.split('<').next().unwrap_or_default().to_owned())
}
