//! `cluster invite` and `cluster join`: add a node without `ssh`.
//!
//! The member prints a command with a random token, and waits for the host where it is run. That
//! host connects and proves that it has the token. Then the member does the same as `cluster add`,
//! with the same checks and steps, and uses this connection in place of `ssh`.
//!
//! A refused host can correct the problem and try again. The invitation ends with the first change:
//! after that, the token is useless. It exists only in the memory of the two commands.

mod join;
mod listener;
mod options;
mod plan;

use std::io::{self, LineWriter, Write};
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::{Timestamp, tz::TimeZone};
use serde_json::json;

use self::listener::{Event, OpenInvitation, Visitor};
pub(super) use self::options::Invitation;
use self::options::InviteOptions;
use super::command::Status;
use super::diagnosis::safety::packages;
use super::finding::{Finding, list};
use super::flags::{ChangeOptions, GlobalOptions};
use super::host_report::Host;

use super::remote::guest::{Guest, Mirror};
use super::remote::link::Kind;
use super::{EXIT_PROBLEM, EXIT_REFUSED, NAME, Session};
use crate::terminal::Streams;
use os::channel::Token;

/// Maximum number of wrong tokens that are printed.
const MAX_REPORTED: usize = 10;

/// Maximum length of a host name, as in the kernel and in DNS.
const MAX_NAME: usize = 253;

impl Session<'_, '_, '_> {
    pub(super) fn invitation(&mut self, command: &Invitation) -> Status {
        match command {
            Invitation::Invite(options) => self.invite(options),
            Invitation::Join(options) => self.join(options),
        }
    }

    fn invite(&mut self, options: &InviteOptions) -> Status {
        let (address, conf) = self.address_for_invitation(options.node.as_ref())?;
        let address = SocketAddr::new(address, options.port);
        let listener = TcpListener::bind(address).map_err(|why| {
            let remedy = "end the other invitation, or choose another port with --port; \
                          ss -tlnp shows the program that uses it";
            Finding::problem([address.ip()], format!("cannot wait at {address}: {why}"), remedy)
        })?;
        let token = Token::random()?;
        self.announce(address, &token, options.seconds, &packages(&conf))?;
        let end = Instant::now() + Duration::from_secs(options.seconds.into());
        let invitation = OpenInvitation::open(listener, token);
        let mut wrong = 0;
        while let Some(event) = invitation.next(end) {
            match event {
                Event::Visitor(visitor) => {
                    if let Some(code) = self.admit(options, *visitor)? {
                        return Ok(code);
                    }
                    invitation.reopen();
                }
                Event::WrongToken(from) => {
                    wrong += 1;
                    if wrong <= MAX_REPORTED {
                        writeln!(self.streams.err, "{NAME}: {from} has tried a wrong token")?;
                    }
                }
            }
        }
        let again = "the invitation has expired, and nothing was changed. To invite again";
        let node = options.node.as_ref().map_or(String::new(), |node| format!(" {node}"));
        writeln!(self.streams.err, "{NAME}: {again}: cluster invite{node}")?;
        Ok(EXIT_PROBLEM)
    }

    /// Prints the command for the new host.
    fn announce(
        &mut self,
        address: SocketAddr,
        token: &Token,
        seconds: u32,
        packages: &[&str],
    ) -> io::Result<()> {
        let command = format!("cluster join {address} {token}");
        let out = &mut *self.streams.out;
        if self.options.json {
            let object = json!({ "command": command, "seconds": seconds, "packages": packages });
            writeln!(out, "{object}")?;
            return out.flush();
        }
        let end = Timestamp::now() + Duration::from_secs(seconds.into());
        let end = end.to_zoned(TimeZone::system()).strftime("%F %H:%M:%S");
        writeln!(
            out,
            "Run this as root on the new host, which needs the packages {}:\n\n    {command}\n\n\
             It works for one host, until {end}. Ctrl-C ends the invitation.\n\
             waiting for a connection to TCP port {}",
            list(packages),
            address.port()
        )?;
        out.flush()
    }

    /// Adds a host that has the token. Returns the exit status if that ends the invitation.
    fn admit(&mut self, options: &InviteOptions, visitor: Visitor) -> io::Result<Option<u8>> {
        let Visitor { address, hello, link } = visitor;
        let name = options.node.clone().unwrap_or(hello.name);
        let guest = Guest { name, link: Arc::new(link) };
        let own = options.change_options;
        let change_options = ChangeOptions {
            dry_run: own.dry_run || hello.dry_run,
            overwrite: own.overwrite || hello.overwrite,
        };
        let settings =
            GlobalOptions { json: self.options.json || hello.json, ..self.options.clone() };
        let link = &*guest.link;
        let mirror = |own, kind| LineWriter::new(Mirror { own, link, kind });
        let mut out = mirror(&mut *self.streams.out, Kind::Show);
        let mut err = mirror(&mut *self.streams.err, Kind::ShowError);
        let mut streams = Streams { out: &mut out, err: &mut err };
        let mut session =
            Session { options: &settings, streams: &mut streams, guest: Some(guest.clone()) };
        let status = session.add_guest(&guest.name, address, change_options);
        let code = session.conclude(status)?;
        let is_open = code == EXIT_REFUSED || (hello.dry_run && !own.dry_run);
        if is_open && !settings.json {
            writeln!(err, "{NAME}: the invitation is still open for the same command")?;
        }
        drop((out, err));
        // If the connection is lost, the other side reports it.
        let _ = link.send(Kind::End, code.into(), &[]);
        Ok((!is_open).then_some(code))
    }

    fn add_guest(&mut self, name: &String, address: IpAddr, options: ChangeOptions) -> Status {
        if !is_host_name(name) {
            let what = "the new host has an invalid name";
            let remedy = "set another one there: hostnamectl hostname NAME";
            return Err(Finding::problem([address], what, remedy).into());
        }
        let (here, conf) = self.local_host(&[])?;
        if here.members().contains(name) {
            return Err(plan::already_member(name).into());
        }
        if !self.options.json {
            writeln!(
                self.streams.out,
                "{name} ({address}) has the token: checking it and the network"
            )?;
        }
        let (_, witness) = super::plan::join::key_and_witness(&conf);
        let mut change = self.plan_add(std::slice::from_ref(name), |here, hosts| {
            plan::stages(here, hosts, witness.is_some(), options.overwrite)
        })?;
        self.require_register(&mut change, std::slice::from_ref(name));
        let code = self.change_nodes(change, options.dry_run)?;
        if code == EXIT_PROBLEM
            && let Ok((here, conf)) = self.local_host(&[])
            && conf.cluster.node(name).is_some()
            && !here.members().contains(name)
        {
            writeln!(
                self.streams.err,
                "{NAME}: {name} is configured, but not a member. To complete the join: cluster \
                 invite {name}; to undo it: cluster remove {name}"
            )?;
        }
        Ok(code)
    }

    /// Warnings about members that `ssh` does not reach. An invitation does not depend on `ssh`, so
    /// there the warning is that nobody has checked whether they resolve the name of the new host.
    pub(super) fn unchecked(&self, unreached: Vec<Finding>, new: &[Host]) -> Vec<Finding> {
        let (Some(_), Some(host), false) = (&self.guest, new.first(), unreached.is_empty()) else {
            return unreached.into_iter().map(Finding::into_warning).collect();
        };
        let nodes: Vec<&String> = unreached.iter().flat_map(|finding| &finding.nodes).collect();
        let address = host.address().map_or_else(|| "ADDRESS".to_owned(), |it| it.to_string());
        let what = format!("ssh cannot reach it, to check whether it resolves {}", host.name);
        let remedy = format!(
            "{} must have a line \"{address} {}\" in /etc/hosts, or use a name server",
            list(&nodes),
            host.name
        );
        vec![Finding::warning(&nodes, what, remedy)]
    }
}

/// Whether this can be the name of a host. It comes from the new host, and is part of commands.
fn is_host_name(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    let begins = name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
    begins && name.len() <= MAX_NAME && name.chars().all(is_plain)
}

#[cfg(test)]
mod tests;
