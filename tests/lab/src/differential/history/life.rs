//! Steps with several commands of an administrator. `now` is the situation after the step.
//!
//! Corosync never replaces an older file. So its hosts get the newest one by hand, and `clusterd`
//! must reach the same state without that.

use std::time::Duration;

use super::super::inputs::{EXPECT_FIVE, WAIT_FOR_ALL};
use super::super::plan::{Change, Situation, Step};
use super::super::site::let_pass;
use super::super::view::Observed;
use super::{Cluster, Views};

pub(super) const RELOAD: &str = "corosync-cfgtool -R";

/// The entry of the table that explains a difference after a change of one input.
pub(super) fn intended(
    step: Option<&Step>,
    [theirs, ours]: [&Views; 2],
    outcomes: &[Observed; 2],
) -> Option<&'static str> {
    let differ_only_in = |name: &str| {
        let mut pairs = theirs.values().zip(ours.values());
        outcomes[0] == outcomes[1]
            && pairs.all(|(one, other)| one.differing(other).iter().all(|it| *it == name))
    };
    let exits = outcomes.each_ref().map(|it| it.get("exit"));
    match step {
        Some(Step::Set(words))
            if *words == EXPECT_FIVE && differ_only_in("quorum.expected_votes") =>
        {
            Some("map-writes")
        }
        Some(Step::Reload(_, Change::Options(lines)))
            if *lines == WAIT_FOR_ALL && differ_only_in("Flags") =>
        {
            Some("reload-applies-more")
        }
        Some(Step::MoveNames(_)) if exits == ["Some(7)", "Some(0)"] => Some("failed-lookup"),
        Some(_) | None => None,
    }
}

impl Cluster<'_> {
    pub(super) fn succeed(&self, host: usize, line: &str) -> Result<(), String> {
        let ran = self.site.run(host, line)?;
        if ran.code == Some(0) && ran.stderr.lines().all(|it| !it.contains("CS_ERR")) {
            return Ok(());
        }
        Err(format!("{line}: {ran:?}\n{}", self.site.log(host, 15)))
    }

    /// Writes the file on these hosts, and reloads on the first one.
    fn reload(&self, hosts: &[usize], now: &Situation) -> Result<(), String> {
        hosts.iter().try_for_each(|host| self.write(*host, &now.conf))?;
        hosts.first().map_or(Ok(()), |host| self.succeed(*host, RELOAD))
    }

    /// Waits until exactly these hosts are the members.
    fn await_only(&self, hosts: &[usize], now: &Situation) -> Result<(), String> {
        let then = Situation { running: hosts.iter().copied().collect(), ..now.clone() };
        hosts.iter().try_for_each(|host| self.quorum(*host, &then).map(drop))
    }

    /// Whether a host is on the same ring after some work.
    pub(super) fn keeps_ring(
        &self,
        host: usize,
        now: &Situation,
        work: impl FnOnce() -> Result<(), String>,
    ) -> Result<bool, String> {
        let (_, before) = Observed::quorum(&self.site, host)?;
        work()?;
        // A broken ring forms again within token + consensus.
        let_pass(Duration::from_millis(u64::from(now.conf.token) * 5 / 2));
        Ok(before == Observed::quorum(&self.site, host)?.1)
    }

    /// Gives the user and the group `tester` an id, and admits both by name.
    pub(super) fn set_account(&self, host: usize, id: u32) -> Result<(), String> {
        for (file, rest) in [("passwd", "1::/:"), ("group", "")] {
            let line = format!("(cat /run/{file}.old; echo tester:x:{id}:{rest}) >/run/{file}");
            self.succeed(host, &line)?;
        }
        self.site.write(host, "uidgid.d/account", b"uidgid {\nuid: tester\ngid: tester\n}\n")
    }

    pub(super) fn set(&self, words: &str, now: &Situation) -> Result<(), String> {
        let line = format!("corosync-cmapctl -s {words}");
        now.active().into_iter().try_for_each(|host| self.succeed(host, &line))
    }

    pub(super) fn return_older(&mut self, host: usize, now: &Situation) -> Result<(), String> {
        let others = others(host, now);
        self.site.stop(host)?;
        self.await_only(&others, now)?;
        self.reload(&others, now)?;
        if self.site.is_corosync {
            self.write(host, &now.conf)?;
        }
        self.start(host, &now.conf)
    }

    pub(super) fn return_newer(&mut self, host: usize, now: &Situation) -> Result<(), String> {
        let others = others(host, now);
        others.iter().try_for_each(|other| self.site.stop(*other))?;
        self.await_only(&[host], now)?;
        self.reload(&[host], now)?;
        self.site.stop(host)?;
        others.iter().try_for_each(|other| self.start(*other, &now.conf))?;
        self.await_only(&others, now)?;
        if self.site.is_corosync {
            self.reload(&others, now)?;
        }
        self.start(host, &now.conf)
    }

    pub(super) fn remove(&mut self, stops_first: bool, now: &Situation) -> Result<(), String> {
        let (host, others) = (now.conf.votes.len(), now.active());
        if stops_first {
            self.site.stop(host)?;
            self.await_only(&others, now)?;
        }
        self.write(host, &now.conf)?;
        self.reload(&others, now)?;
        // Corosync has cut that node off, so the command may fail.
        self.site.run(0, &format!("corosync-cfgtool -k {}", host + 1))?;
        self.site.kill(host);
        // With votes of runtime, that can cost the quorum. The manual then says to reload again.
        let has_waited = !stops_first && !self.site.is_corosync;
        if has_waited && now.had_runtime_votes && !self.quorum(0, now)?.is_quorate() {
            self.succeed(0, RELOAD)?;
        }
        Ok(())
    }

    pub(super) fn add(&mut self, starts_first: bool, now: &Situation) -> Result<(), String> {
        let host = now.conf.votes.len() - 1;
        self.write(host, &now.conf)?;
        if starts_first {
            self.site.launch(host)?;
        }
        self.reload(&others(host, now), now)?;
        if starts_first { self.started(host, &now.conf) } else { self.start(host, &now.conf) }
    }
}

fn others(host: usize, now: &Situation) -> Vec<usize> {
    now.active().into_iter().filter(|other| *other != host).collect()
}
