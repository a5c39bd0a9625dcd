//! The consent for a PostgreSQL database of which no copy with every commit is present.

use control::postgresql::Instance;
use control::postgresql::control::Request;
use control::postgresql::view::Loss;

use super::{Side, managers};
use crate::cluster::command::Step;

pub(super) struct DatabaseLoss {
    service: String,
    database: Instance,
    loss: Loss,
}

impl DatabaseLoss {
    /// The databases that wait. Their keepers only run beside `rgmanager`.
    pub(super) fn all() -> Vec<Self> {
        let Ok(view) = managers().services() else { return Vec::new() };
        let all = view.services.policies().services.iter().filter_map(|(name, policy)| {
            let loss = view.services.database(name)?.loss.clone()?;
            Some(Self {
                service: name.clone(),
                database: policy.database.as_ref()?.parse().ok()?,
                loss,
            })
        });
        all.collect()
    }

    pub(super) fn name(&self) -> &str {
        self.service.strip_prefix("service:").unwrap_or(&self.service)
    }

    /// The node whose copy continues.
    pub(super) const fn keeps(&self) -> u32 {
        self.loss.keeps.node
    }

    pub(super) fn accept(self, side: &Side, subject: &str) -> Step {
        let (side, what) = (side.clone(), format!("the register names the copy of {subject}"));
        Step::call(format!("let {subject} continue"), move || {
            let (keeps, Self { service, database, loss }) = (self.keeps(), self);
            let told = managers().tell_keeper(&database, &Request::AcceptLoss(loss));
            told.map_err(|why| side.failure(&format_args!("cluster-postgresql {why}")))?;
            let missing = move || {
                let view = managers().services().ok();
                let view = view.as_ref().and_then(|it| it.services.database(&service));
                let is_done = view.is_some_and(|it| it.loss.is_none() && it.named.contains(&keeps));
                (!is_done).then(|| "its keeper has not recorded the consent".to_owned())
            };
            Ok(vec![Step::Until(what, Box::new(missing))])
        })
    }
}
