//! Whether the WAL of a stopped server leads from its last checkpoint to a position without a gap.

use std::fs;
use std::path::{Path, PathBuf};

use agents::Ended;
use postgresql::timeline::{Lsn, Timeline, parse_history};
use serde::{Deserialize, Serialize};

use super::Server;
use super::data::{Data, names};
use crate::error::{Error, Result, at, optional};

/// The longest record of a checkpoint, with a page header. `pg_waldump` needs one whole record.
const MAX_CHECKPOINT_LEN: u64 = 192;

const MIN_SEGMENT_LEN: u64 = 1 << 20;

/// The directory with the links for `pg_waldump`, which reads only one timeline.
const LINKS: &str = "wal";

/// The end of the WAL that a disk has stored. It may lie inside a record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Flushed {
    pub(crate) timeline: u32,
    pub(crate) lsn: Lsn,
}

/// A standby shows the beginning of the segment that it asks for as flushed, before it has it.
pub(crate) const fn may_be_requested(lsn: Lsn) -> bool {
    lsn.is_multiple_of(MIN_SEGMENT_LEN)
}

/// The files from the checkpoint to `end`, each with its name on the first timeline.
struct Segments {
    files: Vec<(String, PathBuf)>,
    end: Lsn,
}

impl Server {
    pub(crate) async fn has_wal(&self, data: Data, flushed: Flushed) -> Result<bool> {
        let found = self.as_owner(move |it| segments(&it.data.join("pg_wal"), data, flushed));
        let Some(Segments { files, end }) = found.await.map_err(Error::data)? else {
            return Ok(false);
        };
        if files.is_empty() {
            return Ok(true);
        }
        let links = self.place.volatile(LINKS);
        optional(&links, fs::remove_dir_all(&links))?;
        fs::create_dir(&links).map_err(at(&links))?;
        for (name, file) in &files {
            std::os::unix::fs::symlink(file, links.join(name)).map_err(at(&links))?;
        }
        let text = |lsn: Lsn| format!("{:X}/{:X}", lsn >> 32, lsn & 0xffff_ffff);
        let arguments = [
            "--quiet".to_owned(),
            format!("--path={}", links.display()),
            format!("--start={}", text(data.checkpoint)),
            format!("--end={}", text(end)),
        ];
        let outcome = agents::run(&self.call("pg_waldump", arguments)).await;
        // An unreadable file gives the same status as a gap, and proves nothing.
        let read = move |_: &Self| {
            let read = |it| std::io::copy(&mut fs::File::open(it)?, &mut std::io::sink());
            files.iter().try_for_each(|(_, it)| read(it).map(drop).map_err(at(it)))
        };
        match outcome.ended {
            Ended::Exited(0) => Ok(true),
            Ended::Exited(1) => self.as_owner(read).await.map(|()| false).map_err(Error::data),
            Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue | Ended::Impossible(_) => {
                Err(Error::Program("pg_waldump".to_owned(), outcome.reason()))
            }
        }
    }
}

/// `None` if a timeline or a file is missing.
fn segments(wal: &Path, data: Data, flushed: Flushed) -> Result<Option<Segments>> {
    let timelines = history(wal, data.timeline)?;
    let Some(own) = timelines.iter().position(|it| it.number == flushed.timeline) else {
        return Ok(None);
    };
    // A promotion drops a partial record.
    let end = timelines.get(own + 1).map_or(flushed.lsn, |next| next.begin.min(flushed.lsn));
    if end <= data.checkpoint + MAX_CHECKPOINT_LEN {
        return Ok(Some(Segments { files: Vec::new(), end }));
    }
    let present = names(wal)?;
    let Some(any) = present.iter().find(|it| it.len() == 24) else { return Ok(None) };
    let size = wal.join(any).metadata().map_err(at(wal))?.len().max(MIN_SEGMENT_LEN);
    let file = |begin: Lsn| {
        let name = |timeline: u32| {
            format!("{timeline:08X}{:08X}{:08X}", begin >> 32, (begin & 0xffff_ffff) / size)
        };
        // A timeline begins with a copy of the segment of its fork, and the original may be gone.
        let begun = timelines.partition_point(|it| it.begin < begin + size);
        let candidates = &timelines[own.min(begun - 1)..begun];
        let found = candidates.iter().map(|it| name(it.number)).find(|it| present.contains(it));
        Some((name(1), wal.join(found?)))
    };
    let files = (data.checkpoint / size..end.div_ceil(size)).map(|it| file(it * size));
    Ok(files.collect::<Option<_>>().map(|files| Segments { files, end }))
}

fn history(wal: &Path, number: u32) -> Result<Vec<Timeline>> {
    let path = wal.join(format!("{number:08X}.history"));
    let text = if number == 1 { Vec::new() } else { fs::read(&path).map_err(at(&path))? };
    let mut timelines = parse_history(number, &String::from_utf8_lossy(&text))
        .ok_or_else(|| Error::Obstacle(format!("{} is damaged", path.display())))?;
    // A standby may be promoted before it has reached the fork of a timeline that it lists.
    let mut next = Lsn::MAX;
    for timeline in timelines.iter_mut().rev() {
        next = timeline.begin.min(next);
        timeline.begin = next;
    }
    Ok(timelines)
}
