//! Runs the commands `claim` and `claimed` of a service, by the rule of [`crate::provider`].
//!
//! Their output is discarded: it may contain a token, and every user can read the status.

use std::time::Duration;

use agents::{Call, Ended, run};
use lease::resource::Files;
use tokio::time::{Instant, sleep};

use super::{Failure, Runner, link};
use crate::check::missing_program;
use crate::plan::Service;
use crate::provider::{Provider, Reply, Routing, Schedule};

/// A claim may wait until the provider has moved the address.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between two searches for the addresses on this host.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(1);

impl Runner {
    /// Keeps the provider's address at this `node` until the future is dropped, which kills the
    /// running command. Without `may_claim`, it only reports where the address is.
    pub async fn keep_address(
        &self,
        provider: &Provider,
        node: &str,
        may_claim: bool,
        mut report: impl FnMut(Routing),
    ) {
        let (began, mut schedule) = (Instant::now(), Schedule::default());
        // A lease can end before this manager learns of that.
        let files = Files::new(&self.host.run_dir);
        let is_up = || {
            provider.leases.iter().all(|it| files.is_held(it))
                && (provider.addresses.is_empty() || link::has_any(&provider.addresses))
        };
        let mut delay = Duration::ZERO;
        loop {
            if may_claim && schedule.is_claim_due(began.elapsed()) && is_up() {
                let ended = self.call(provider, &provider.claim, node, CLAIM_TIMEOUT).await;
                let result = failure(&ended, CLAIM_TIMEOUT).map_or(Ok(()), Err);
                let how = result.as_ref().err().map_or("succeeded", String::as_str);
                (self.log)(&format!("service:{}: claim {how}", provider.service));
                schedule.on_claim(began.elapsed(), result);
            }
            sleep(delay).await;
            while !is_up() {
                report(Routing::Missing("this node has no address of the service".to_owned()));
                sleep(ADDRESS_INTERVAL).await;
            }
            let ended = self.call(provider, &provider.claimed, node, POLL_TIMEOUT).await;
            let reply = if ended == Ended::Exited(1) {
                Reply::Elsewhere
            } else {
                failure(&ended, POLL_TIMEOUT).map_or(Reply::Ours, Reply::None)
            };
            let routing;
            (routing, delay) = schedule.on_reply(began.elapsed(), reply);
            report(routing);
        }
    }

    async fn call(&self, provider: &Provider, line: &str, node: &str, limit: Duration) -> Ended {
        let variables = [
            ("CLUSTER_SERVICE", provider.service.clone()),
            ("CLUSTER_NODE", node.to_owned()),
            ("CLUSTER_ADDRESSES", provider.addresses.join(" ")),
        ];
        let call = Call {
            arguments: vec!["-c".into(), line.into()],
            variables: variables.map(|(name, value)| (name.to_owned(), value)).into(),
            limit,
            noted: Some(self.host.work.clone()),
            ..Call::new("/bin/sh")
        };
        run(&call).await.ended
    }
}

/// How a command has failed, as text that follows its name.
fn failure(ended: &Ended, limit: Duration) -> Option<String> {
    Some(match ended {
        Ended::Exited(0) => return None,
        Ended::Exited(126 | 127) => "cannot run a program".to_owned(),
        Ended::Exited(status) => format!("exited with {status}"),
        Ended::Killed(signal) => format!("was ended by signal {signal}"),
        Ended::Overdue => format!("got no answer within {} s", limit.as_secs()),
        Ended::Impossible(why) => format!("cannot be run: {why}"),
    })
}

/// Why this host could not claim the address of a service. It runs no command, because only the
/// owner may. With `has_data`, the programs cannot be on a disk that is not mounted yet.
pub(super) fn obstacle(service: &Service, has_data: bool) -> Option<Failure> {
    let reason = match Provider::of(service)? {
        Ok(it) => {
            [it.claim, it.claimed].iter().filter(|_| has_data).find_map(|it| missing_program(it))?
        }
        Err(why) => why.to_string(),
    };
    Some(Failure { resource: "provider".to_owned(), reason })
}
