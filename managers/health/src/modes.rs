//! Modes that an operator turns on: maintenance of the cluster, and standby of single nodes.

use text::operand;

use crate::code::Code;
use crate::problem::{Found, List};

/// The modes that are on, each with the command that ends it. `standby` contains node names.
pub(crate) fn problems(maintenance: bool, standby: &[String]) -> List {
    let maintenance = maintenance.then(|| Found {
        predicate: "the cluster is in maintenance mode".to_owned(),
        why: "services are checked, but not started, stopped or moved".to_owned(),
        remedy: "cluster maintenance off".to_owned(),
        ..Found::default()
    });
    let standby = standby.iter().map(|node| Found {
        name: node.clone(),
        predicate: "is in standby".to_owned(),
        why: "no service runs there".to_owned(),
        remedy: format!("cluster unstandby {}", operand(node)),
        since: None,
    });
    let maintenance = maintenance.into_iter().map(|found| (Code::Maintenance, found));
    maintenance.chain(standby.map(|found| (Code::NodeStandby, found))).collect()
}

/// The same modes for `clustat`, one line each.
#[must_use]
pub fn hints(maintenance: bool, standby: &[String]) -> Vec<String> {
    let hint = |(code, found): (Code, Found)| {
        let Found { name, predicate, why, remedy, .. } = found;
        if code == Code::Maintenance {
            format!("maintenance mode: {why}; to end it: {remedy}")
        } else {
            format!("{name} {predicate}, {why}; to end it: {remedy}")
        }
    };
    problems(maintenance, standby).into_iter().map(hint).collect()
}

#[cfg(test)]
mod tests {
    use super::hints;

    #[test]
    fn each_mode_is_listed_with_the_command_that_ends_it() {
        assert_eq!(
            hints(true, &["iscsi2".to_owned()]),
            [
                "maintenance mode: services are checked, but not started, stopped or moved; to \
                 end it: cluster maintenance off",
                "iscsi2 is in standby, no service runs there; to end it: cluster unstandby iscsi2",
            ]
        );
        assert!(hints(false, &[]).is_empty());
    }
}
