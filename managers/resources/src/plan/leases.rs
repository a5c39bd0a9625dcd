//! The addresses and units of a service with `takeover="lease"`. Each has a lease of its own, so it
//! has one owner whatever its service is called.

use std::collections::BTreeSet;
use std::time::Duration;

use lease::resource::PRIMARY;

use super::{Resource, Service};
use crate::backend::Attributes;

/// Marks a leased resource. No configuration can set an attribute with this prefix.
const MARK: &str = "__leased";

/// Interval of the status checks of an address. They need no process, and notice the end of its
/// lease.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(1);

impl Attributes {
    pub(crate) fn is_leased(&self) -> bool {
        self.get(MARK).is_some()
    }

    /// The lease of a leased resource. `None` if its unit has no valid name.
    pub(crate) fn lease(&self) -> Option<lease::resource::Resource> {
        lease::resource::Resource::parse(self.get(MARK)?)
    }
}

impl Resource {
    /// Gives leases to the addresses and units in this tree.
    pub(super) fn add_leases(&mut self) {
        let primary = self.database().map(|it| format!("{PRIMARY}postgresql@{}", it.stem()));
        let name = match self.kind.as_str() {
            "ip" => self.name.split('/').next(),
            "systemd" => Some(self.name.strip_suffix(".service").unwrap_or(&self.name)),
            _ => primary.as_deref(),
        };
        self.attributes.0.extend(name.map(|it| (MARK.to_owned(), it.to_owned())));
        let checks = self.actions.iter_mut().filter(|it| it.name == "status" && it.depth == 0);
        checks.filter(|_| self.kind == "ip").for_each(|it| it.interval = ADDRESS_INTERVAL);
        self.children.iter_mut().for_each(Self::add_leases);
    }
}

impl Service {
    /// The names of its leases. Empty if its takeover waits for fencing.
    #[must_use]
    pub fn leases(&self) -> BTreeSet<String> {
        let all = self.root.all().into_iter().filter_map(|it| it.attributes.lease());
        all.map(|it| it.name()).collect()
    }
}
