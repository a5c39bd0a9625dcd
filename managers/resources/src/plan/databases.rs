//! The PostgreSQL database of a service. It decides where the service can start, so a service has
//! at most one.

use postgresql::Instance;

use super::{Resource, Service};
use crate::backend::ResourceBackend;

impl Service {
    #[must_use]
    pub fn database(&self) -> Option<&Instance> {
        self.root.all().into_iter().find_map(Resource::database)
    }
}

impl Resource {
    pub(crate) const fn database(&self) -> Option<&Instance> {
        if let ResourceBackend::Database(instance) = &self.means { Some(instance) } else { None }
    }

    /// Refuses all databases in this tree after the first. `has_one` is whether that was found.
    pub(super) fn refuse_further_databases(&mut self, has_one: &mut bool) {
        if self.database().is_some() && std::mem::replace(has_one, true) {
            let why = "a service can have only one database: add another service for it";
            self.means = ResourceBackend::Missing(why.to_owned());
        }
        self.children.iter_mut().for_each(|it| it.refuse_further_databases(has_one));
    }
}
