//! The conditions for a copy on a host. `add` checks them, and so does each start or repair.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{Access, access};

use super::launch::MODULE;
use super::{Place, call, output};
use crate::error::{Error, Result};

/// The first release of each version that does not skip the wait for a standby after a start.
const RELEASES: [(u8, u32); 3] = [(15, 13), (16, 9), (17, 5)];

const MOUNTS: &str = "/proc/self/mounts";

/// Each with its remedy.
pub(crate) type Obstacles = Vec<(String, String)>;

pub(crate) fn obstacle(what: impl Into<String>, remedy: impl Into<String>) -> (String, String) {
    (what.into(), remedy.into())
}

/// Fails with the first obstacle.
pub(crate) fn refuse(obstacles: &Obstacles) -> Result {
    let error = |(what, remedy): &(String, String)| Error::Obstacle(format!("{what}: {remedy}"));
    obstacles.first().map(error).map_or(Ok(()), Err)
}

pub(crate) async fn programs(place: &Place) -> Obstacles {
    let major = place.instance.version;
    let Some((_, first)) = RELEASES.into_iter().find(|it| it.0 == major) else {
        return vec![obstacle(format!("PostgreSQL {major} is not supported"), "use 15, 16 or 17")];
    };
    let shown = output(&call(place.program("postgres"), ["--version"])).await.unwrap_or_default();
    let minor =
        shown.split_whitespace().find_map(|it| it.strip_prefix(&format!("{major}."))?.parse().ok());
    let mut found = Vec::new();
    if minor.is_none_or(|it: u32| it < first) {
        let what = format!("it needs PostgreSQL {major}.{first} or later");
        found.push(obstacle(what, format!("apt install postgresql-{major}")));
    }
    if !Path::new(MODULE).is_file() {
        found.push(obstacle(format!("{MODULE} is missing"), "install rgmanager again"));
    }
    found
}

/// The processor and the C library, on which the format of the data and its order depend.
pub(crate) async fn platform() -> Result<String> {
    let library = output(&call("getconf", ["GNU_LIBC_VERSION"])).await?;
    Ok(format!("{} with {library}", std::env::consts::ARCH))
}

/// A repair renames the data directory.
pub(crate) fn replaceable(data: &Path) -> Obstacles {
    let parent = data.ancestors().skip(1).find(|it| it.exists()).unwrap_or(data);
    let device = |it: &Path| it.metadata().ok().map(|it| it.dev());
    let is_fixed = data.is_symlink() || device(data).is_some_and(|it| Some(it) != device(parent));
    let mounts = match std::fs::read(MOUNTS) {
        Ok(mounts) => mounts,
        Err(why) => return vec![obstacle(format!("{MOUNTS}: {why}"), "mount /proc")],
    };
    let what = if is_fixed {
        format!("{} is a mount point or a link", data.display())
    } else if has_mount(&mounts, data) || data.join("pg_wal").is_symlink() {
        format!("a part of {} is a mount point or a link", data.display())
    } else if access(parent, Access::WRITE_OK).is_err() {
        format!("the owner of the server cannot write to {}", parent.display())
    } else {
        return Vec::new();
    };
    let remedy =
        "a repair replaces the data directory: put all of it into one directory of that user";
    vec![obstacle(what, remedy)]
}

fn has_mount(mounts: &[u8], directory: &Path) -> bool {
    let real = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    let real = real.display().to_string().replace(' ', "\\040");
    let is_below =
        |line: &str| line.split(' ').nth(1).is_some_and(|it| Path::new(it).starts_with(&real));
    String::from_utf8_lossy(mounts).lines().any(is_below)
}
