//! Checks the names of the configuration as a restart would resolve them. A running node keeps the
//! addresses that it has, so a name that now leads to the loopback interface, to another host or
//! nowhere causes no trouble until the next restart.

use std::net::IpAddr;

use super::hosts;
use crate::names::{Answers, Known};
use crate::net::host_addresses::{AddressState, presence};

/// One warning for each name that should be corrected before this node restarts.
pub(super) fn warnings(known: &Known, now: &Answers) -> Vec<String> {
    let names = known.names.iter().filter(|(name, _)| name.parse::<IpAddr>().is_err());
    let line = |(name, used): (&String, &Vec<IpAddr>)| {
        let found = now.get(name).map(Vec::as_slice).unwrap_or_default();
        warning(name, used.first()?, found, *name == known.me)
    };
    names.filter_map(line).collect()
}

pub(super) fn warning(name: &str, used: &IpAddr, found: &[IpAddr], own: bool) -> Option<String> {
    if found.contains(used)
        || found.iter().any(|it| own && presence(*it) == AddressState::Usable && !it.is_loopback())
    {
        return None;
    }
    let whose = if own { "this node" } else { "its node" };
    let next = if own {
        "this node would not start again"
    } else {
        "this node would look there for it after a restart"
    };
    Some(match found.first() {
        None => format!(
            "{name} does not resolve here at the moment: {whose} stays known at {used}, but this \
             node would wait for the name after a restart; add it to /etc/hosts, or repair the \
             name server"
        ),
        Some(address) => format!(
            "{name} is {address} here now: {whose} stays known at {used}, but {next}; correct {}",
            hosts::defining(name, *address),
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_changed_to_loopback_or_do_not_resolve_are_reported() {
        let at = |text: &str| vec![text.parse::<IpAddr>().expect("valid")];
        let names = [("a", "192.0.2.1"), ("b", "192.0.2.2"), ("c", "192.0.2.3")];
        let names = names.map(|(name, address)| (name.to_owned(), at(address)));
        let known = Known { me: "a".to_owned(), names: names.into() };
        let now = [("a", "127.0.1.1"), ("b", "192.0.2.2")];
        let now = now.map(|(name, address)| (name.to_owned(), at(address))).into();
        let lines = warnings(&known, &now);
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(
            lines[0].starts_with("a is 127.0.1.1 here now: this node stays known at 192.0.2.1")
        );
        assert!(lines[1].starts_with("c does not resolve here at the moment"), "{lines:?}");
    }
}
