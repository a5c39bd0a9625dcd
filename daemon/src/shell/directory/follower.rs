//! Policy for following the configuration in the directory: when to poll it, whether to propose a
//! new version to the cluster, and what to log.
//!
//! A message is logged only when it differs from the last one. A version that the cluster refused
//! is proposed again with exponential backoff. Normally one node polls and proposes for the whole
//! cluster. Another one takes over if that node cannot reach the directory. The module does no I/O:
//! the shell sends the queries and proposals.

use confdb::cluster::ldap_watch::LdapWatch;
use confdb::replica::Edition;
use tracing::Level;

use crate::shell::report::Line;

/// Maximum backoff of a refused version, in polls.
const MAX_BACKOFF: u32 = 128;

/// Number of consecutive polls without any server, after which another node takes over.
const MAX_MISSED: u32 = 3;

/// State of the LDAP directory as seen by this node.
#[derive(Debug)]
pub(in crate::shell) struct Follower {
    following: LdapWatch,
    /// Why this node has only its local copy of the configuration, if the directory fails.
    copy: Option<String>,
    /// The last message that was logged.
    logged: Option<String>,
    /// The last query returned no configuration.
    failing: bool,
    /// Number of consecutive queries that reached no server.
    missed: u32,
    refused: Option<Refused>,
    /// The running version at the last poll, if the directory had another one that stays unused.
    differs: Option<Edition>,
}

/// A version that the cluster refused, and its backoff.
#[derive(Clone, Copy, Debug)]
struct Refused {
    edition: Edition,
    /// Polls until the next proposal, and the backoff that they are part of.
    left: u32,
    pause: u32,
}

/// How to react to the version found in the directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::shell) struct Reaction {
    /// Propose it to the cluster.
    pub(in crate::shell) propose: bool,
    /// Message for the log.
    pub(in crate::shell) line: Option<Line>,
}

impl Follower {
    /// Creates the policy. `copy` is the reason why the node started with its local copy, if it
    /// did.
    pub(in crate::shell) const fn new(following: LdapWatch, copy: Option<String>) -> Self {
        let failing = copy.is_some();
        Self { following, copy, logged: None, failing, missed: 0, refused: None, differs: None }
    }

    /// Why this node uses its local copy of the configuration, if it does.
    pub(in crate::shell) fn copy(&self) -> Option<&str> {
        self.copy.as_deref()
    }

    /// Applies the settings of a new configuration.
    pub(in crate::shell) const fn set(&mut self, following: LdapWatch) {
        self.following = following;
    }

    /// Polling interval. Without `ldap_watch`, the polls only serve the status.
    pub(in crate::shell) const fn pace(&self) -> core::time::Duration {
        self.following.interval
    }

    /// Whether a node that starts would read another configuration than the `running` one.
    pub(in crate::shell) fn differs_from(&self, running: Edition) -> bool {
        self.differs == Some(running)
    }

    /// Whether to request notifications of changes from the server.
    pub(in crate::shell) const fn listens(&self, speaks: bool) -> bool {
        self.copy.is_some() || self.following.enabled && self.asks(speaks)
    }

    /// Whether to query the directory now. `speaks` is true for the node that polls for the
    /// cluster. A node that cannot reach the directory keeps trying.
    pub(in crate::shell) const fn asks(&self, speaks: bool) -> bool {
        self.copy.is_some() || speaks || !self.is_readable()
    }

    /// Whether one of the last polls reached a server.
    pub(in crate::shell) const fn is_readable(&self) -> bool {
        self.missed < MAX_MISSED
    }

    /// Records a query without a configuration as its result, and returns the message to log if it
    /// is new. `reached` is true if a server answered. The running configuration stays in force,
    /// and counts as a copy once the failure is certain, so that the status warns.
    pub(in crate::shell) fn failed(&mut self, why: &str, reached: bool) -> Option<Line> {
        self.failing = true;
        self.missed = if reached { 0 } else { self.missed.saturating_add(1) };
        let why = why.replace('\n', "; ");
        if reached || !self.is_readable() {
            self.copy = Some(why.clone());
        }
        self.log_once(Level::WARN, format!("the directory gives no configuration: {why}"))
    }

    /// Compares the version in the directory with the running one.
    pub(in crate::shell) fn found(
        &mut self,
        found: Edition,
        running: Edition,
        speaks: bool,
    ) -> Reaction {
        let mut recovered = std::mem::take(&mut self.failing);
        self.missed = 0;
        if found.version >= running.version {
            recovered |= self.copy.take().is_some();
        }
        let (has, runs) = (found.version, running.version);
        let is_refused = self.refused.is_some_and(|it| it.edition == found);
        let is_proposed = has > runs && self.following.enabled && !is_refused;
        let is_unused = has >= runs && found != running && !is_proposed;
        // A query of a client is followed by its proposal.
        self.differs = (is_unused && (speaks || self.differs_from(running))).then_some(running);
        let text = match (has.cmp(&runs), found.digest == running.digest) {
            (core::cmp::Ordering::Less, _) => {
                let text = format!("the directory has version {has}, the cluster runs {runs}");
                return Reaction { propose: false, line: self.log_once(Level::WARN, text) };
            }
            (core::cmp::Ordering::Equal, false) => {
                let text = format!(
                    "the directory has another version {has} than the cluster: raise \
                     rhcsConfig-version there"
                );
                return Reaction { propose: false, line: self.log_once(Level::WARN, text) };
            }
            (core::cmp::Ordering::Equal, true) if recovered => {
                format!("the directory answers, with version {has} that is in force")
            }
            (core::cmp::Ordering::Equal, true) => {
                self.logged = None;
                return Reaction::default();
            }
            (core::cmp::Ordering::Greater, _) if !self.following.enabled => format!(
                "the directory has version {has}, the cluster runs {runs}: activate it with \
                 cman_tool version -r"
            ),
            (core::cmp::Ordering::Greater, _) if !speaks => return Reaction::default(),
            (core::cmp::Ordering::Greater, _) => return self.newer(found),
        };
        Reaction { propose: false, line: self.log_once(Level::INFO, text) }
    }

    /// Proposes a newer version, unless it is in backoff after a refusal.
    fn newer(&mut self, found: Edition) -> Reaction {
        if let Some(refused) = self.refused.as_mut().filter(|refused| refused.edition == found) {
            refused.left = refused.left.saturating_sub(1);
            if refused.left > 0 {
                return Reaction::default();
            }
        }
        Reaction { propose: true, line: None }
    }

    /// Records that the proposed version is in force.
    pub(in crate::shell) fn taken(&mut self) {
        self.refused = None;
        self.logged = None;
    }

    /// Records that the cluster refused the proposal, and doubles its backoff. Returns the reason
    /// if it is not logged yet.
    pub(in crate::shell) fn refused(&mut self, found: Edition, why: &str) -> Option<Line> {
        let before = self.refused.filter(|refused| refused.edition == found);
        let pause = before.map_or(1, |refused| (refused.pause * 2).min(MAX_BACKOFF));
        self.refused = Some(Refused { edition: found, left: pause, pause });
        let (has, why) = (found.version, why.replace('\n', "; "));
        self.log_once(
            Level::WARN,
            format!("version {has} of the directory was not activated: {why}"),
        )
    }

    /// Returns a line unless its text is the same as that of the last one.
    fn log_once(&mut self, level: Level, text: String) -> Option<Line> {
        if self.logged.as_ref() == Some(&text) {
            return None;
        }
        self.logged = Some(text.clone());
        Some(Line::new(level, "CONFDB", text))
    }
}

#[cfg(test)]
mod tests;
