//! The state of a node as Corosync's tools show it.

use std::collections::{BTreeMap, BTreeSet};

use super::site::Site;

/// Values by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Observed(pub(super) BTreeMap<String, String>);

/// Lines of `corosync-quorumtool` that must agree.
const QUORUM: [&str; 7] =
    ["Node ID", "Quorate", "Expected votes", "Highest expected", "Total votes", "Quorum", "Flags"];

/// Keys below `runtime.config.totem` that must agree.
const TIMEOUTS: [&str; 9] = [
    "token",
    "consensus",
    "join",
    "merge",
    "hold",
    "token_retransmit",
    "token_retransmits_before_loss_const",
    "max_messages",
    "window_size",
];

/// Keys of the map that are not compared. Corosync loses the first one at a reload, and the second
/// one at a refused reload. It shows no default of the third one, and does not hide the secret key.
const IGNORED: [&str; 4] =
    [".bindnetaddr", "nodelist.local_node_pos", "quorum.device.votes", "totem.key"];

impl Observed {
    /// Members, votes and quorum. Also returns the ring id, which differs between the engines.
    pub(super) fn quorum(site: &Site<'_>, host: usize) -> Result<(Self, String), String> {
        let ran = site.run(host, "corosync-quorumtool -s -i")?;
        let (mut view, mut ring) = (Self::default(), String::new());
        view.set("status", format!("{:?}", ran.code));
        let (head, rows) = ran.stdout.split_once("Nodeid").unwrap_or((&ran.stdout, ""));
        for (name, value) in head.lines().filter_map(|line| line.split_once(':')) {
            let value = value.split_whitespace().collect::<Vec<_>>().join(" ");
            if QUORUM.contains(&name) {
                view.set(name, value);
            } else if name == "Ring ID" {
                ring = value;
            }
        }
        let mut members = Vec::new();
        for row in rows.lines().skip(1) {
            let mut words = row.split_whitespace();
            let (Some(id), Some(votes)) = (words.next(), words.next()) else { continue };
            // The quorum device has the id 0. Its votes are part of the total.
            if id != "0" {
                view.set(&format!("votes of {id}"), votes);
                members.push(id);
            }
        }
        view.set("members", members.join(" "));
        Ok((view, ring))
    }

    /// Adds timeouts, links, and the addresses and ports of the sockets.
    pub(super) fn add_settings(&mut self, site: &Site<'_>, host: usize) -> Result<(), String> {
        let script = "corosync-cmapctl runtime.config.totem.; corosync-cfgtool -s; ss -Hlun";
        let output = site.run(host, script)?.stdout;
        let (mut links, mut sockets) = (Vec::new(), BTreeSet::new());
        for line in output.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["LINK", "ID", number, ..] => links.push(number),
                ["UNCONN", _, _, local, _] => {
                    let (address, port) = local.rsplit_once(':').unwrap_or_default();
                    let address = address.split('%').next().unwrap_or_default();
                    // Corosync also sends from ports that the kernel selects.
                    sockets.extend(port.parse::<i16>().ok().map(|port| (address, port)));
                }
                [key, _, "=", value] => {
                    let name = key.strip_prefix("runtime.config.totem.").unwrap_or(key);
                    if TIMEOUTS.contains(&name) {
                        self.set(name, value);
                    }
                }
                _ => {}
            }
        }
        // `clusterd` also uses the port below that of a link, if a firewall lets it.
        let mut main = Vec::new();
        while let Some((address, port)) = sockets.pop_last() {
            sockets.remove(&(address, port - 1));
            main.push(format!("{address}:{port}"));
        }
        self.set("sockets", main.join(" "));
        self.set("links", links.join(" "));
        Ok(())
    }

    /// Adds the keys of the map that show the configuration.
    pub(super) fn add_map(&mut self, site: &Site<'_>, host: usize) -> Result<(), String> {
        let output =
            site.run(host, "corosync-cmapctl logging. nodelist. quorum. totem. uidgid.")?;
        for (key, value) in output.stdout.lines().filter_map(|line| line.split_once(' ')) {
            if !IGNORED.iter().any(|name| key.ends_with(name)) {
                self.set(key, value);
            }
        }
        Ok(())
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.0.insert(name.to_owned(), value.into());
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> u64 {
        self.get(name).split(' ').next().and_then(|it| it.parse().ok()).unwrap_or(0)
    }

    pub(super) fn is_quorate(&self) -> bool {
        self.get("Quorate") == "Yes"
    }

    /// Whether half of the votes are quorate in this view, and not in the other one.
    pub(super) fn wins_tie_unlike(&self, other: &Self) -> bool {
        let is_tie = self.number("Total votes") == self.number("Expected votes") / 2;
        is_tie && self.is_quorate() && !other.is_quorate()
    }

    /// Names of the values that differ.
    pub(super) fn differing<'v>(&'v self, other: &'v Self) -> BTreeSet<&'v str> {
        let names = self.0.keys().chain(other.0.keys()).map(String::as_str);
        names.filter(|name| self.get(name) != other.get(name)).collect()
    }

    /// The names of the values that differ, except those of votes and quorum.
    pub(super) fn differing_beyond_votes<'v>(
        &'v self,
        other: &'v Self,
    ) -> impl Iterator<Item = &'v str> {
        let is_of_votes =
            |name: &&str| QUORUM.contains(name) || *name == "status" || name.starts_with("votes");
        self.differing(other).into_iter().filter(move |name| !is_of_votes(name))
    }

    /// One line for each of these values, where `self` is the view of Corosync.
    pub(super) fn describe(&self, ours: &Self, names: &BTreeSet<&str>) -> String {
        let line = |name: &&str| {
            format!("  {name}: Corosync {:?}, clusterd {:?}\n", self.get(name), ours.get(name))
        };
        names.iter().map(line).collect()
    }
}
