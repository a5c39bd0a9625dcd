//! Whether the write-ahead log (WAL) of a standby is a prefix of that of a primary.
//!
//! Only such a standby may connect. PostgreSQL lets a diverged one confirm commits that it does not
//! have, because it compares positions as numbers.

use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::key::CopyId;

/// A log sequence number: a position in the WAL, in bytes.
pub type Lsn = u64;

/// A timeline, and the position at which a promotion has begun it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Timeline {
    pub number: u32,
    pub begin: Lsn,
}

/// The end of the WAL of a standby.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    pub timeline: Timeline,
    pub lsn: Lsn,
}

/// The WAL of a primary.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct History {
    /// The most recent ones, oldest first.
    pub timelines: Vec<Timeline>,
    /// The oldest position that it still has, and its end.
    pub oldest: Lsn,
    pub lsn: Lsn,
}

/// The WAL of a standby.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Log {
    /// `None` while it replays, or accepts no connection.
    pub position: Option<Position>,
    /// The highest timeline number in its files.
    pub newest: u32,
    /// The last primary that it has followed.
    pub source: Option<CopyId>,
    /// Whether its timeline numbers may mean something else, as after a promotion by hand.
    pub is_alien: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    Follow,
    /// The standby has to replay its WAL first, or the report of the primary is old.
    Unknown,
    /// The standby has WAL after this position that the primary lacks.
    Rewind(Lsn),
    /// It needs a full copy.
    Copy,
}

/// Reads the history file of timeline `number`. Each line has the number of an ancestor, and the
/// position of its end.
#[must_use]
pub fn parse_history(number: u32, text: &str) -> Option<Vec<Timeline>> {
    let (mut timelines, mut begin) = (Vec::new(), 0);
    for line in text.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#')) {
        let mut fields = line.split_whitespace();
        timelines.push(Timeline { number: fields.next()?.parse().ok()?, begin });
        let (high, low) = fields.next()?.split_once('/')?;
        let half = |it| u32::from_str_radix(it, 16).ok().map(u64::from);
        begin = half(high)? << 32 | half(low)?;
    }
    timelines.push(Timeline { number, begin });
    Some(timelines)
}

/// Judges a standby against the WAL of the copy `primary`.
#[must_use]
pub fn judge(log: Log, primary: CopyId, history: &History) -> Verdict {
    if planted!(DivergedStandbyConnects) {
        return Verdict::Follow;
    }
    let current = history.timelines.last().map_or(0, |it| it.number);
    // The WAL of one copy only grows, so a prefix of it stays one.
    let has_followed = log.source == Some(primary) && log.newest <= current;
    let unless_known = if has_followed { Verdict::Follow } else { Verdict::Unknown };
    let position = match log.position {
        _ if log.is_alien => return Verdict::Copy,
        None => return unless_known,
        Some(position) => position,
    };
    let mut rest = history.timelines.iter().skip_while(|it| **it != position.timeline);
    match (rest.next(), rest.next()) {
        (None, _) => Verdict::Copy,
        (_, Some(next)) if position.lsn > next.begin => Verdict::Rewind(next.begin),
        _ if position.lsn < history.oldest => Verdict::Copy,
        _ if position.lsn > history.lsn => unless_known,
        _ => Verdict::Follow,
    }
}

#[cfg(test)]
mod tests {
    use super::{CopyId, History, Log, Position, Timeline, Verdict, judge, parse_history};

    #[test]
    fn a_standby_follows_rewinds_or_copies() {
        let file = "1\t0/3000\tno recovery target specified\n\n2\t1/A0\tno recovery target\n";
        let timelines = parse_history(3, file).unwrap();
        let history = History { timelines, oldest: 0x1000, lsn: 0x1_0000_0100 };
        for (number, begin, lsn, verdict) in [
            (1, 0, 0x3000, Verdict::Follow),
            (1, 0, 0x3008, Verdict::Rewind(0x3000)),
            (1, 0, 0x0fff, Verdict::Copy),
            (2, 0x3000, 0x1_0000_00a8, Verdict::Rewind(0x1_0000_00a0)),
            (2, 0x2000, 0x3000, Verdict::Copy),
            (3, 0x1_0000_00a0, 0x1_0000_0100, Verdict::Follow),
            (3, 0x1_0000_00a0, 0x1_0000_0108, Verdict::Unknown),
            (4, 0x1_0000_00b0, 0x1_0000_00c0, Verdict::Copy),
        ] {
            let position = Some(Position { timeline: Timeline { number, begin }, lsn });
            let log = Log { position, newest: number, source: None, is_alien: false };
            assert_eq!(judge(log, CopyId(1), &history), verdict, "{position:?}");
        }
        assert_eq!(parse_history(2, "1\tnonsense"), None);
    }
}
