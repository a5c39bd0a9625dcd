//! `cluster join`: connects to the member that has printed the command, and runs the steps of the
//! member on this host.
//!
//! The member proves that it has the token before it can run anything here. The steps need root,
//! like those that `cluster add` runs over `ssh`.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::process::{Child, ChildStdin};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::listener::Timed;
use super::options::{JoinOptions, PORT};
use os::channel::{self, Token};

use crate::cluster::command::Status;
use crate::cluster::finding::Finding;
use crate::cluster::flags::ChangeOptions;
use crate::cluster::remote::link::{Admission, Hello, Kind, Link, Message};
use crate::cluster::remote::{Remote, hostname};
use crate::cluster::{EXIT_PROBLEM, NAME, Session};

/// A host that does not reply within this time is down, or a firewall drops the packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for the key exchange.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time between two messages of the member. Steps on other hosts take less, with retries.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(900);

/// Exit status of the shell for a command that cannot be started.
const CANNOT_START: u32 = 126;

impl Session<'_, '_, '_> {
    pub(super) fn join(&mut self, options: &JoinOptions) -> Status {
        if !rustix::process::geteuid().is_root() {
            return Err(
                Finding::new("not running as root", "run this as root, or with sudo").into()
            );
        }
        let token = options.token.clone().map_or_else(|| self.read_token(), Ok)?;
        let (name, ChangeOptions { overwrite, dry_run }) = (hostname(), options.change_options);
        let hello = Hello { name: name.clone(), overwrite, dry_run, json: self.options.json };
        let link = handshake(&connect(&options.address)?, &token, &hello)?;
        Ok(self.serve(&Arc::new(link), &name)?)
    }

    fn read_token(&mut self) -> io::Result<Token> {
        write!(self.streams.err, "token: ")?;
        self.streams.err.flush()?;
        let mut line = String::new();
        io::stdin().read_line(&mut line)?;
        line.parse().map_err(io::Error::other)
    }

    /// Runs the commands of the member until it reports the end.
    fn serve(&mut self, link: &Arc<Link>, name: &String) -> io::Result<u8> {
        let remote = Remote::new("ssh", false, [name]);
        let mut input: Option<ChildStdin> = None;
        loop {
            let Message { kind, number, content } = match link.receive(MESSAGE_TIMEOUT) {
                Ok(message) => message,
                Err(why) => return self.connection_lost(name, &why),
            };
            match kind {
                Kind::Run => {
                    let line = String::from_utf8_lossy(&content);
                    input = match remote.start(name, &line, number) {
                        Ok(child) => forward_output(child, link),
                        Err(why) => {
                            let _ = link.send_bytes(Kind::Errors, why.output().as_bytes());
                            let _ = link.send(Kind::Exit, CANNOT_START, &[]);
                            None
                        }
                    };
                }
                // A command that does not read its input reports the reason with its exit status.
                Kind::Input => drop(input.as_mut().map(|input| input.write_all(&content))),
                Kind::InputEnd => input = None,
                Kind::Show => show(self.streams.out, &content)?,
                Kind::ShowError => show(self.streams.err, &content)?,
                Kind::End => return Ok(u8::try_from(number).unwrap_or(EXIT_PROBLEM)),
                Kind::Output | Kind::Errors | Kind::Exit => {
                    return self.connection_lost(name, &ErrorKind::InvalidData.into());
                }
            }
        }
    }

    fn connection_lost(&mut self, name: &str, why: &io::Error) -> io::Result<u8> {
        writeln!(
            self.streams.err,
            "{NAME}: the connection to the member was lost: {why}\n\
             {NAME}: if cman_tool nodes on a member lists {name}, cluster invite {name} there \
             completes the join, and cluster remove {name} undoes it; else nothing was changed"
        )?;
        Ok(EXIT_PROBLEM)
    }
}

/// Sends the output of a command and its exit status to the member. Returns its input.
fn forward_output(mut child: Child, link: &Arc<Link>) -> Option<ChildStdin> {
    let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (input, output, errors) = pipes;
    let errors = errors.map(|errors| {
        let link = Arc::clone(link);
        thread::spawn(move || forward(errors, &link, Kind::Errors))
    });
    let link = Arc::clone(link);
    // If the connection is lost, the main thread reports it.
    thread::spawn(move || {
        if let Some(output) = output {
            forward(output, &link, Kind::Output);
        }
        let _ = errors.map(thread::JoinHandle::join);
        let status = child.wait().ok().and_then(|status| status.code());
        let status = status.and_then(|code| u32::try_from(code).ok());
        let _ = link.send(Kind::Exit, status.unwrap_or(EXIT_PROBLEM.into()), &[]);
    });
    input
}

fn forward(mut output: impl Read, link: &Link, kind: Kind) {
    let mut buffer = vec![0; 1 << 14];
    while let Ok(size) = output.read(&mut buffer)
        && size > 0
        && link.send_bytes(kind, buffer.get(..size).unwrap_or_default()).is_ok()
    {}
}

/// Prints text of the member, without control characters for the terminal.
fn show(out: &mut dyn Write, text: &[u8]) -> io::Result<()> {
    let is_text = |letter: &char| !letter.is_control() || matches!(letter, '\n' | '\t');
    let text: String = String::from_utf8_lossy(text).chars().filter(is_text).collect();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// Connects to `HOST:PORT` or `HOST`.
fn connect(address: &str) -> Result<TcpStream, Finding> {
    let found = resolve(address).map_err(|why| {
        let remedy = "copy the address as cluster invite has printed it";
        Finding::new(format!("cannot resolve {address}: {why}"), remedy)
    })?;
    let mut last = None;
    for address in found {
        match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(stream) => return Ok(stream),
            Err(why) => last = Some((address, why)),
        }
    }
    let Some((address, why)) = last else {
        return Err(Finding::new(
            format!("{address} has no address"),
            "use the address of a member",
        ));
    };
    let port = address.port();
    let open = format!("nft insert rule inet filter input tcp dport {port} accept");
    Err(if why.kind() == ErrorKind::ConnectionRefused {
        let what = format!("no invitation is open at {address}: it was used, has expired or ended");
        let remedy = "on the member, run cluster invite again; if it is still waiting, open its";
        Finding::new(what, format!("{remedy} firewall: {open}"))
    } else {
        let what = format!("cannot connect to {address}: {why}; a firewall may block the port");
        Finding::new(what, format!("on the member: {open}"))
    })
}

fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, PORT)]);
    }
    if address.contains(':') {
        return Ok(address.to_socket_addrs()?.collect());
    }
    Ok((address, PORT).to_socket_addrs()?.collect())
}

/// Exchanges keys, and proves that this host has the token.
fn handshake(stream: &TcpStream, token: &Token, hello: &Hello) -> Result<Link, Finding> {
    let talk = || -> io::Result<(Option<Admission>, Link)> {
        let mut timed = Timed { stream, end: Instant::now() + HANDSHAKE_TIMEOUT };
        let mut keys = channel::connect(&mut timed, token)?;
        keys.sending.send(&mut timed, &serde_json::to_vec(hello)?)?;
        let mut verdict = [0];
        timed.read_exact(&mut verdict)?;
        let [verdict] = verdict;
        Ok((Admission::ALL.into_iter().find(|it| it.code() == verdict), Link::new(stream, keys)?))
    };
    match talk() {
        Ok((Some(Admission::Welcome), link)) => Ok(link),
        Ok((Some(Admission::WrongToken), _)) => Err(Finding::new(
            "the token is wrong, or belongs to an earlier invitation",
            "copy the command that cluster invite has printed last on the member",
        )),
        Ok((Some(Admission::Busy), _)) => Err(Finding::new(
            "another host is joining with this invitation",
            "wait until it has joined, then run cluster invite again on the member",
        )),
        Ok((None, _)) => Err(other_release()),
        Err(why) if why.kind() == ErrorKind::Unsupported => Err(other_release()),
        Err(why) => {
            let what = format!("the member does not answer as expected: {why}");
            Err(Finding::new(what, "check the port, then run this command again"))
        }
    }
}

fn other_release() -> Finding {
    let what = "another program or another release of cluster invite uses this port";
    let remedy = format!("install release {} on the member too", env!("CARGO_PKG_VERSION"));
    Finding::new(what, remedy)
}

#[cfg(test)]
mod tests;
