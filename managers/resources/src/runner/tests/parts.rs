//! Histories of failures and changes in a service with non-critical and independent parts. A child
//! never starts without its parent, and exactly the parts that were given up are stopped.

use std::collections::BTreeSet;
use std::fs;

use fastrand::Rng;

use super::{Lab, Service};

/// Each name begins with that of its parent.
const NAMES: [&str; 4] = ["a", "ab", "abc", "ad"];

/// A service in which each resource has a random `__independent_subtree`.
async fn service(lab: &Lab, rng: &mut Rng, colours: [u8; 4]) -> Service {
    let [a, ab, abc, ad] = std::array::from_fn(|at| {
        let (name, scope, colour) = (NAMES[at], rng.u8(..4).min(2), colours[at]);
        format!(r#"<thing name="{name}" colour="{colour}" __independent_subtree="{scope}">"#)
    });
    lab.service(&format!("{a}{ab}{abc}</thing></thing>{ad}</thing></thing>")).await
}

fn running(lab: &Lab) -> BTreeSet<&'static str> {
    NAMES.into_iter().filter(|name| lab.dir.join(name).exists()).collect()
}

fn assert_order<'l>(calls: &'l [String], mut running: BTreeSet<&'l str>, broken: &str) {
    for (action, name) in calls.iter().filter_map(|call| call.split_once(' ')) {
        let parent = &name[..name.len() - 1];
        assert!(action == "stop" || parent.is_empty() || running.contains(parent), "{calls:?}");
        if action == "stop" {
            running.remove(name);
        } else if name != broken {
            running.insert(name);
        }
    }
}

async fn follow(seed: u64) {
    let (lab, mut rng, mut colours) = (Lab::new("parts"), Rng::with_seed(seed), [0; 4]);
    let mut current = service(&lab, &mut rng, colours).await;
    assert!(lab.runner.start(&current).await.is_good());
    lab.log();
    for _ in 0..8 {
        let broken = NAMES.get(rng.usize(..8)).unwrap_or(&"none");
        let (marker, mut before) = (lab.mark(&format!("{broken}.start")), running(&lab));
        let at = rng.usize(..NAMES.len());
        let outcome = if rng.bool() {
            for name in before.extract_if(.., |name| name.starts_with(NAMES[at])) {
                fs::remove_file(lab.dir.join(name)).unwrap();
            }
            lab.runner.expire_checks(&current.name);
            lab.runner.check(&current).await.outcome
        } else {
            colours[at] += rng.u8(..2);
            let old = std::mem::replace(&mut current, service(&lab, &mut rng, colours).await);
            lab.runner.apply(&old, &current, || ()).await.outcome
        };
        assert_order(&lab.log(), before, broken);
        if !outcome.is_good() {
            // The manager recovers the whole service.
            return;
        }
        let given_up = lab.runner.given_up().remove(&current.name).unwrap_or_default();
        let is_due = |name: &&str| !given_up.iter().any(|id| format!("ocf:{name}").starts_with(id));
        assert_eq!(running(&lab), NAMES.into_iter().filter(is_due).collect(), "{given_up:?}");
        fs::remove_file(marker).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn exactly_the_parts_that_were_given_up_are_stopped() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    kit::check_seeds(kit::seeds(0..100), |seed| runtime.block_on(follow(seed)));
}
