//! The module `system` where the kernel is not Linux: no real node can start.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use daemon::settings::KeySource;

use super::Host;
use super::local::Local;
use crate::Error;
use crate::configuration::Configuration;
use crate::replication::{Seeds, Stored};

pub(crate) struct System(Infallible);

impl System {
    pub(crate) async fn embed(
        _: u32,
        _: Configuration,
        _: KeySource,
        _: Local,
    ) -> Result<Self, Error> {
        Err(unsupported())
    }

    pub(crate) async fn connect(_: PathBuf, _: Local) -> Result<(Self, u32), Error> {
        Err(unsupported())
    }

    pub(crate) fn guest(
        _: &Configuration,
        _: &KeySource,
        _: Option<&KeySource>,
    ) -> Result<Self, Error> {
        Err(unsupported())
    }

    pub(crate) async fn restore(&self, _: Option<Seeds>) -> Result<(), Error> {
        match self.0 {}
    }

    pub(crate) fn into_host(self) -> Arc<dyn Host> {
        match self.0 {}
    }
}

pub(crate) async fn blocking<T>(_: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    Err(unsupported())
}

pub(crate) fn read_state_dir(_: &Path) -> Result<BTreeMap<String, Stored>, Error> {
    Err(unsupported())
}

pub(crate) fn write_state_dir(_: &Path, _: Seeds, _: bool) -> Result<(), Error> {
    Err(unsupported())
}

pub(crate) fn wall() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

pub(crate) fn random() -> Result<u64, Error> {
    Err(unsupported())
}

fn unsupported() -> Error {
    Error::Io(format!(
        "a real node needs Linux, and this is {}: use clusterd::testing, or a container",
        std::env::consts::OS
    ))
}
