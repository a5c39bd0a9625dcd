//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.
//!
//! These types contain an [`Action`](crate::action::Action). Their successors contain a
//! [`Task`](crate::task::Task), unless another type is given.

#[doc(hidden)]
pub(crate) mod action_service {
    use crate::action::Action;

    #[deprecated(note = "use `Request`")]
    pub type Ask = crate::action_service::Request<Action>;
    #[deprecated(note = "use `Reply`")]
    pub type Answer = crate::action_service::Reply<Action>;
    #[deprecated(note = "use `Session`")]
    pub type SessionView = crate::action_service::Session<Action>;
}

#[doc(hidden)]
pub(crate) mod operators {
    use crate::action::Action;

    #[deprecated(note = "use `Entry`")]
    pub type Record = crate::operators::Entry<Action>;
    #[deprecated(note = "use `Sessions`")]
    pub type Operators = crate::operators::Sessions<Action>;
}

#[doc(hidden)]
pub(crate) mod page {
    use jiff::tz::TimeZone;

    use crate::action::Action;
    use crate::page::{Layout, Permission, render};
    use crate::state::ClusterState;

    #[deprecated(note = "use `Permission`")]
    pub type Access = Permission<Action>;

    #[deprecated(note = "use `render`")]
    #[must_use]
    pub fn page(
        state: &ClusterState,
        now: i64,
        zone: &TimeZone,
        layout: Layout,
        access: &Permission<Action>,
    ) -> String {
        let permission = match access.clone() {
            Permission::Off => Permission::Off,
            Permission::Visitor => Permission::Visitor,
            Permission::Operator(session) => {
                Permission::Operator(session.map(|it| Some(it.into())))
            }
        };
        render(state, now, zone, layout, &permission)
    }
}
