//! Managers with different versions of the rules.

use super::modes::{configure, new};
use super::{WWW, done, words};
use crate::clones::ClonePolicy;
use crate::machine::{Outcome, RULES, RULES_1, RULES_2, RULES_3, RULES_4};

#[test]
fn a_joining_manager_discards_only_the_state_that_it_does_not_support() {
    let mut services = new();
    done(&mut services, 1, Outcome::Broken(words()));
    configure(&mut services, |policies| {
        policies.maintenance = true;
        policies.clones.insert("clone:web".to_owned(), ClonePolicy::default());
    });
    for rules in (0..=RULES).rev() {
        services.on_rules(rules);
        assert_eq!(services.recent_restarts(WWW, 3).is_some(), rules >= RULES_4);
        assert_eq!(services.outages.contains_key(WWW), rules >= RULES_3);
        assert_eq!(services.policies().clones.contains_key("clone:web"), rules >= RULES_2);
        assert_eq!(services.policies().maintenance, rules >= RULES_1);
    }
}
