//! The copies of a PostgreSQL database, as problems and as text.

use health::{Code, Problem};
use postgresql::view::{Activity, Replica, Role};

use crate::{Phase, ServiceView};

/// One line for each copy of the database of a service, with the name of its node.
#[must_use]
pub fn copy_lines(view: &ServiceView, name: &str) -> Vec<String> {
    let copies = view.services.database(name).into_iter().flat_map(|it| &it.copies);
    copies.map(|(id, it)| format!("{}: {it}", view.services.policies().name(*id))).collect()
}

/// The problems of a running service whose database lacks a standby.
#[must_use]
pub fn database_problems(view: &ServiceView, name: &str) -> Vec<Problem> {
    let service = view.services.services().get(name).filter(|it| it.phase == Phase::Started);
    let owner = service.and_then(|_| view.condition(name).owner);
    let Some((database, owner)) = view.services.database(name).zip(owner) else {
        return Vec::new();
    };
    let node = |id: u32| view.services.policies().name(id);
    let problem = |code, what, why| {
        let remedy = "if this lasts, /var/log/cluster/postgresql.log on that node has the cause";
        Problem::new(code, vec![name.to_owned()], [what, why, remedy.to_owned()])
    };
    if database.copies.is_empty() {
        let why = "cluster-postgresql does not report on this node".to_owned();
        return vec![problem(Code::CopyImpaired, format!("the copies of {name} are unknown"), why)];
    }
    if database.successor().is_none() {
        let what = format!("{name} cannot fail over; new commits may be only on {}", node(owner));
        return vec![problem(Code::DatabaseAlone, what, copy_lines(view, name).join("; "))];
    }
    // A lost node is a problem of its own.
    let is_impaired = |(id, it): &(&u32, &Replica)| {
        let works = it.activity == Activity::Streaming || it.role == Role::Primary;
        view.members.contains(id) && (!works || it.problem.is_some())
    };
    let impaired = database.copies.iter().filter(is_impaired).map(|(id, it)| {
        let what = format!("the copy of {name} on {} needs attention", node(*id));
        problem(Code::CopyImpaired, what, it.to_string())
    });
    impaired.collect()
}
