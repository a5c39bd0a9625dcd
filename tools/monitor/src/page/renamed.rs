//! The page of release 0.3.0, whose permission contains only actions. Its programs still compile.

use jiff::tz::TimeZone;

use super::{Layout, Permission, render};
use crate::action_service::{Session, SessionView};
use crate::operators::Record;
use crate::state::ClusterState;

/// A [`Permission`] with a [`SessionView`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Access {
    #[default]
    Off,
    Visitor,
    Operator(SessionView),
}

/// Like [`render`].
#[must_use]
pub fn page(
    state: &ClusterState,
    now: i64,
    zone: &TimeZone,
    layout: Layout,
    access: &Access,
) -> String {
    let permission = match access.clone() {
        Access::Off => Permission::Off,
        Access::Visitor => Permission::Visitor,
        Access::Operator(SessionView { ends, records }) => {
            let records = records.into_iter().map(Record::entry).collect();
            Permission::Operator(Session { ends, records })
        }
    };
    render(state, now, zone, layout, &permission)
}
