//! Decides when this node may feed its watchdog.

use std::collections::VecDeque;
use std::time::Duration;

use runtime::planted;

use super::limit::Timers;
use super::table::{Command, Node, Table};
use super::{interval, validity};

/// Interval for repeating a report that had no effect yet.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Renewals of this node. Times are durations since a start chosen by the caller.
#[derive(Debug)]
pub struct Feeder {
    me: u32,
    name: String,
    boot: String,
    /// Timeout of the running watchdog.
    timeout: Option<Duration>,
    /// Why there is no running watchdog.
    trouble: String,
    timers: Timers,
    /// Number of the last renewal.
    number: u64,
    /// This feeder has sent a renewal.
    has_renewed: bool,
    /// Renewals that this node has not received yet, and when they were sent.
    sent: VecDeque<(u64, Duration)>,
    next: Duration,
}

impl Feeder {
    /// Creates the feeder of node `me`. `number` must be higher than that of any renewal that an
    /// earlier daemon has sent since the boot.
    #[must_use]
    pub const fn new(me: u32, boot: String, number: u64) -> Self {
        Self {
            me,
            name: String::new(),
            boot,
            timeout: None,
            trouble: String::new(),
            timers: Timers { token: Duration::ZERO, grace: Duration::ZERO },
            number,
            has_renewed: false,
            sent: VecDeque::new(),
            next: Duration::ZERO,
        }
    }

    /// Sets the name of this node.
    pub fn set_name(&mut self, name: String) {
        self.name = name;
    }

    /// Sets the token timeout and the `pause_grace` of the cluster.
    pub const fn set_timers(&mut self, token: Duration, grace: Duration) {
        self.timers = Timers { token, grace };
    }

    /// Sets the timeout of the running watchdog. Without one, `trouble` is the reason; empty if
    /// none is needed.
    pub fn set_watchdog(&mut self, timeout: Option<Duration>, trouble: String) {
        if (self.timeout, &self.trouble) != (timeout, &trouble) {
            (self.timeout, self.trouble, self.next) = (timeout, trouble, Duration::ZERO);
            self.sent.clear();
        }
    }

    /// Returns whether to feed the watchdog now, and a command for the table. `acts` is false while
    /// this node is not in the quorate partition.
    pub fn step(&mut self, now: Duration, acts: bool, table: &Table) -> (bool, Option<Command>) {
        let entry = self.entry(table);
        // Without settings, this node only withdraws the watchdog of an earlier daemon.
        if let Some(node) = entry.filter(|_| self.name.is_empty()) {
            self.name.clone_from(&node.name);
        }
        let Some(timeout) = self.timeout else {
            let known = entry.map_or((0, ""), |node| (node.timeout, &*node.trouble));
            let is_pending = self.is_renewal_pending(table);
            let due = acts && now >= self.next && (is_pending || known != (0, &*self.trouble));
            return (false, due.then(|| self.disarm(now, is_pending)));
        };
        let received = entry.map_or(0, |node| node.renewal);
        // The numbers of an earlier daemon are higher if the clock was set back.
        self.number = self.number.max(received);
        let mut is_fresh = false;
        while let Some((_, at)) = self.sent.front().filter(|(number, _)| *number <= received) {
            is_fresh = now <= *at + validity(timeout) || planted!(RenewalsStayValid);
            self.sent.pop_front();
        }
        let feeds = is_fresh && acts || planted!(FeedsWithoutQuorum);
        self.sent.retain(|(_, at)| now <= *at + timeout);
        (feeds, (acts && now >= self.next).then(|| self.renew(now, timeout)))
    }

    /// Time of the next step if no event arrives before. Only a running watchdog needs one.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.timeout.map(|_| self.next)
    }

    /// Whether the other nodes have recorded that this node has no running watchdog. Only then may
    /// the device be opened, changed or stopped.
    #[must_use]
    pub fn is_released(&self, table: &Table) -> bool {
        let is_recorded = self.entry(table).is_none_or(|node| node.timeout == 0);
        is_recorded && !self.is_renewal_pending(table) || planted!(OpensUnannounced)
    }

    /// Whether another node has asked this one to let its watchdog expire.
    #[must_use]
    pub fn is_condemned(&self, table: &Table) -> bool {
        self.entry(table).is_some_and(|node| node.condemned)
    }

    /// Whether the last renewal may still arrive, and announce a running watchdog.
    fn is_renewal_pending(&self, table: &Table) -> bool {
        self.has_renewed && self.entry(table).is_none_or(|node| node.renewal < self.number)
    }

    fn entry<'t>(&self, table: &'t Table) -> Option<&'t Node> {
        table.nodes().get(&self.me).filter(|node| node.boot == self.boot)
    }

    fn disarm(&mut self, now: Duration, is_renewal_pending: bool) -> Command {
        self.next = now + RESEND_INTERVAL;
        let (name, boot) = (self.name.clone(), self.boot.clone());
        if is_renewal_pending {
            // The renewal may have been lost. This command follows it, and has a visible effect.
            return Command::Renew { name, boot, timeout: 0, number: self.number };
        }
        Command::Disarm { name, boot, trouble: self.trouble.clone() }
    }

    fn renew(&mut self, now: Duration, timeout: Duration) -> Command {
        self.next = now + interval(timeout);
        self.number += 1;
        self.has_renewed = true;
        self.sent.push_back((self.number, now));
        let (name, boot, number) = (self.name.clone(), self.boot.clone(), self.number);
        Command::Renew { name, boot, timeout: self.timers.announce(timeout), number }
    }
}

#[cfg(test)]
mod tests {
    use runtime::replica::Shared;

    use super::*;

    #[test]
    fn a_feeder_without_settings_keeps_the_name_in_the_table() {
        let (mut feeder, mut table) = (Feeder::new(1, "boot".to_owned(), 7), Table::default());
        let (name, boot) = ("node1".to_owned(), "boot".to_owned());
        table.on_command(1, Command::Renew { name, boot, timeout: 10_000, number: 1 });
        let (_, release) = feeder.step(Duration::ZERO, true, &table);
        table.on_command(1, release.expect("the release is announced"));
        assert!(feeder.is_released(&table));
        assert_eq!(table.nodes()[&1].name, "node1");
    }

    #[test]
    fn a_watchdog_is_not_released_while_a_renewal_may_arrive() {
        for is_lost in [false, true] {
            let (mut feeder, mut table) = (Feeder::new(1, "boot".to_owned(), 7), Table::default());
            feeder.set_watchdog(Some(Duration::from_secs(10)), String::new());
            let (_, renewal) = feeder.step(Duration::ZERO, true, &table);
            feeder.set_watchdog(None, String::new());
            assert!(!feeder.is_released(&table));
            let (_, release) = feeder.step(Duration::ZERO, true, &table);
            if !is_lost {
                table.on_command(1, renewal.expect("a renewal is due"));
                assert!(!feeder.is_released(&table));
            }
            table.on_command(1, release.expect("the release is announced"));
            assert!(feeder.is_released(&table));
        }
    }
}
