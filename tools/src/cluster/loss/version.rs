//! The part of a consent that keeps the configuration of this side: the daemon stores the consent,
//! and passes it to the members. It outranks every version of an absent host.
//!
//! The version number also rises above any that such a host is likely to have. A running node never
//! goes back to a lower one, so the host would otherwise wait for the operator.

use client::Error;
use client::confdb::Edit;
use client::map::{CONSENT, Map, Value};
use client::proto::Reason;
use confdb::Configuration;

use super::{Side, connect};
use crate::cluster::command::Step;
use crate::cluster::draft::written_file;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::witness::corosync;
use crate::loader::Environment;
use crate::retry::retry;

/// The Unix time of 2026-01-01.
const EPOCH: i64 = 1_767_225_600;

/// The smallest increase.
const MIN_STEP: u32 = 1000;

/// A clock beyond this would leave too few of the 2³¹ versions.
const MAX_TIME: u32 = 2_100_000_000;

/// Versions from these on look like a Unix time, and like a date such as 2027010801.
const MIN_UNIX_TIME: u32 = 1_000_000_000;
const MIN_DATE: u32 = 2_000_000_000;

/// The version after a consent at the Unix time `now`: the present time in the notation of
/// `version`. A lost host stays below it if it counts its changes, uses the Unix time or a date, or
/// has had a consent and less than one change a second since.
fn raised(version: u32, now: i64) -> u32 {
    let time = match version {
        ..MIN_UNIX_TIME => Some(now.saturating_sub(EPOCH)),
        MIN_UNIX_TIME..MIN_DATE => Some(now),
        // Another time zone may have the next day.
        MIN_DATE.. => jiff::Timestamp::from_second(now.saturating_add(86_400))
            .ok()
            .and_then(|it| it.strftime("%Y%m%d99").to_string().parse().ok()),
    };
    let time = time.and_then(|it| u32::try_from(it).ok());
    let time = time.filter(|it| (MIN_STEP..MAX_TIME).contains(it)).unwrap_or(0);
    // A repeated consent must not get ahead of the clock, or it would outrank a later one.
    let is_repeated = time > 0 && time.abs_diff(version) < MIN_STEP;
    time.max(version.saturating_add(if is_repeated { 1 } else { MIN_STEP }))
}

/// An LDAP directory has only one history, and needs no step.
pub(super) fn steps(side: &Side, here: &Host, conf: &Configuration) -> Vec<Step> {
    if Environment::from_env().uses_directory() {
        return Vec::new();
    }
    let own = side.clone();
    let give = Step::call("give up the configurations of the absent hosts".to_owned(), move || {
        Ok(Vec::from_iter(give().map_err(|why| own.failure(&why))?))
    });
    [give].into_iter().chain(raise(side, here, conf)).collect()
}

/// Passes the consent to the daemon, and returns the wait for its disk. That keeps the connection,
/// because a daemon that restarts forgets a consent that it has not stored.
fn give() -> Result<Option<Step>, Error> {
    let mut daemon = connect()?;
    // Release 0.5 has no such key.
    if let Err(Error::Refused { reason: Reason::Absent, .. }) = daemon.map_get(Map::Keys, CONSENT) {
        return Ok(None);
    }
    daemon.map_set(Map::Keys, CONSENT, Value::U8(1))?;
    let missing = move || match daemon.map_get(Map::Keys, CONSENT) {
        Ok(lack) => lack.as_text().filter(|it| !it.is_empty()).map(str::to_owned),
        Err(why) => Some(why.to_string()),
    };
    Ok(Some(Step::Until("the consent is stored".to_owned(), Box::new(missing))))
}

fn raise(side: &Side, here: &Host, conf: &Configuration) -> Vec<Step> {
    let now = || jiff::Timestamp::now().as_second();
    if conf.tree.original().is_some() && corosync::is_of_proxmox() {
        let what = "Proxmox VE may replace corosync.conf with that of a host that returns";
        let remedy = "reinstall that host before it starts";
        return vec![Step::Warn(Finding::warning([&here.name], what, remedy))];
    } else if conf.tree.original().is_some() {
        let what = "config_version stays, so a host that returns may not start with its own file";
        let remedy = "reload corosync.conf, and then copy it to that host";
        let warning = Finding::warning([&here.name], what, remedy);
        let steps = corosync::set_version(here, raised(conf.cluster.config_version, now()));
        return steps.unwrap_or_else(|| vec![Step::Warn(warning)]);
    }
    vec![side.call("raise the version of the configuration".to_owned(), move |daemon| {
        let old = daemon.status().map_err(|why| why.to_string())?.config_version;
        let value = raised(u32::try_from(old).unwrap_or(u32::MAX), now()).to_string();
        let edit =
            [Edit::Set { path: "cluster".to_owned(), key: "config_version".to_owned(), value }];
        let version = retry(|| daemon.tree_edit(&edit)).map_err(|why| why.to_string())?.version;
        written_file(Environment::from_env().file(), version);
        Ok(())
    })]
}

#[cfg(test)]
mod tests {
    use super::{EPOCH, raised};

    #[test]
    fn a_later_consent_outranks_an_earlier_one_and_its_changes() {
        let (day, now) = (86_400, EPOCH + 30_000_000);
        assert!(raised(1, now + day) > raised(900, now) + 10_000);
        let repeated = (0..3).fold(5, |version, _| raised(version, now));
        assert!(raised(5, now + 10) > repeated, "{repeated}");
        assert_eq!(raised(2_026_010_101, now), 2_026_121_599, "a date as the version");
        assert!(raised(2_026_121_201, now + 2 * day) > raised(2_026_121_401, now) + 5, "two dates");
        assert_eq!(i64::from(raised(1_700_000_000, now)), now, "the Unix time as the version");
        for now in [0, EPOCH, now, i64::MAX] {
            assert!(raised(2_026_010_101, now) > 2_026_010_199, "{now}");
            assert!((1007..i32::MAX.unsigned_abs()).contains(&raised(7, now)), "{now}");
        }
    }
}
