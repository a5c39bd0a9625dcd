//! Subscriptions to changes of a map. For a changed key, this module returns the sessions to
//! notify. The caller sends the notifications.

use std::collections::BTreeMap;

use crate::api::map::{KeyRefused, MAX_TRACKS, TrackFilter, Which};
use crate::command::SessionId;

impl TrackFilter {
    fn sees(&self, map: Which, key: &str, before: bool, after: bool) -> bool {
        let named = if self.prefix { key.starts_with(&self.key) } else { key == self.key };
        let kind = match (before, after) {
            (false, _) => self.added,
            (true, true) => self.changed,
            (true, false) => self.deleted,
        };
        self.map == map && named && kind
    }
}

/// All subscriptions, by session and id.
#[derive(Debug, Default)]
pub(super) struct Tracks(BTreeMap<(SessionId, u64), TrackFilter>);

impl Tracks {
    pub(super) fn add(
        &mut self,
        session: SessionId,
        track: u64,
        filter: TrackFilter,
    ) -> Result<(), KeyRefused> {
        if self.0.contains_key(&(session, track)) {
            return Err(KeyRefused::TrackTaken(track));
        }
        if self.0.range((session, 0)..=(session, u64::MAX)).count() >= MAX_TRACKS {
            return Err(KeyRefused::TooManyTracks);
        }
        self.0.insert((session, track), filter);
        Ok(())
    }

    pub(super) fn remove(&mut self, session: SessionId, track: u64) -> Result<(), KeyRefused> {
        self.0.remove(&(session, track)).map(drop).ok_or(KeyRefused::NoTrack(track))
    }

    /// Whether any session has subscribed to this map.
    pub(super) fn has_subscribers(&self, map: Which) -> bool {
        self.0.values().any(|filter| filter.map == map)
    }

    pub(super) fn has_prefix(&self, prefix: &str) -> bool {
        self.0.values().any(|filter| filter.prefix && filter.key == prefix)
    }

    pub(super) fn remove_session(&mut self, session: SessionId) {
        self.0.retain(|(of, _), _| *of != session);
    }

    /// Subscriptions that match a changed key. `before` is whether the key existed before the
    /// change, and `after` whether it exists now.
    pub(super) fn of<'t>(
        &'t self,
        map: Which,
        key: &'t str,
        before: bool,
        after: bool,
    ) -> impl Iterator<Item = (SessionId, u64)> + 't {
        let seen = self.0.iter().filter(move |(_, filter)| filter.sees(map, key, before, after));
        seen.map(|(id, _)| *id)
    }
}
