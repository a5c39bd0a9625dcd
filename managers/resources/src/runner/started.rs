//! Resources that may have been started on this host since its last boot.
//!
//! A resource whose agent is missing counts as stopped only if it was never started. The record is
//! in a runtime directory, so that it survives a restart of the service manager.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::host::plain_name;

/// Pair of service and resource.
type Started = (String, String);

/// Resources that may be running, each with a file that contains its name.
#[derive(Debug, Default)]
pub(super) struct StartedResources(BTreeMap<Started, PathBuf>);

impl StartedResources {
    /// Reads the record of earlier service managers.
    pub(super) fn load(folder: &Path) -> Self {
        let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|file| file.path());
        let started = files.filter_map(|file| {
            let text = fs::read_to_string(&file).ok()?;
            let (service, resource) = text.split_once('\n')?;
            Some(((service.to_owned(), resource.to_owned()), file))
        });
        Self(started.collect())
    }

    pub(super) fn contains(&self, service: &str, resource: &str) -> bool {
        self.0.contains_key(&(service.to_owned(), resource.to_owned()))
    }

    /// Whether only other services have started this resource.
    pub(super) fn is_foreign(&self, service: &str, resource: &str) -> bool {
        !self.contains(service, resource) && self.0.keys().any(|(_, it)| it == resource)
    }

    /// Whether this service has started the resource, and no other one has.
    pub(super) fn is_only_user(&self, service: &str, resource: &str) -> bool {
        self.contains(service, resource) && self.0.keys().filter(|it| it.1 == resource).count() == 1
    }

    pub(super) fn has_service(&self, service: &str) -> bool {
        let mut later = self.0.range((service.to_owned(), String::new())..);
        later.next().is_some_and(|((it, _), _)| it == service)
    }

    pub(super) fn insert(&mut self, folder: &Path, service: &str, resource: &str) {
        if self.contains(service, resource) {
            return;
        }
        let file = folder.join(plain_name(&format!("{service}+{resource}")));
        // Without the file, only a restarted service manager lacks the record.
        let _ = fs::create_dir_all(folder);
        let _ = fs::write(&file, format!("{service}\n{resource}"));
        self.0.insert((service.to_owned(), resource.to_owned()), file);
    }

    pub(super) fn remove(&mut self, service: &str, resource: &str) {
        if let Some(file) = self.0.remove(&(service.to_owned(), resource.to_owned())) {
            let _ = fs::remove_file(file);
        }
    }
}
