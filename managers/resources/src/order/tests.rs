use std::collections::BTreeSet;
use std::panic::resume_unwind;

use fastrand::Rng;
use runtime::planted::plant;

use super::{Layout, Operation, Sequence};
use crate::backend::{Attributes, ResourceBackend};
use crate::plan::{FailureScope, RateLimit, Resource, Role};

/// Generates a random service.
fn resource(rng: &mut Rng, name: &mut u32, depth: u32) -> Resource {
    *name += 1;
    let own = *name;
    let children = if depth == 4 { 0 } else { rng.usize(0..4) };
    let level = |rng: &mut Rng| rng.bool().then(|| rng.u8(1..4));
    let levels = (level(rng), level(rng));
    let spare = depth > 0 && rng.u8(0..5) == 0;
    Resource {
        kind: "thing".into(),
        name: own.to_string(),
        attributes: Attributes::default(),
        reconfigurable: Vec::new(),
        means: ResourceBackend::Nothing,
        role: Role::Plain,
        actions: Vec::new(),
        stake: if spare { FailureScope::Spare } else { FailureScope::Service },
        patience: RateLimit::default(),
        strict: false,
        levels,
        children: (0..children).map(|_| resource(rng, name, depth + 1)).collect(),
    }
}

/// Fake agents that fail at random.
struct Agents {
    runs: BTreeSet<usize>,
    /// Resources that fail to start. Half of them run anyway.
    lame: BTreeSet<usize>,
    /// Resources that fail to stop.
    stuck: BTreeSet<usize>,
}

fn demand(holds: bool, property: &str) {
    if !holds {
        resume_unwind(Box::new(property.to_owned()));
    }
}

impl Agents {
    fn new(rng: &mut Rng, count: usize) -> Self {
        let mut some = |often: u32| (0..count).filter(|_| rng.u32(0..100) < often).collect();
        let (lame, stuck) = (some(10), some(5));
        Self { runs: BTreeSet::new(), lame, stuck }
    }

    fn go(&mut self, layout: &Layout<'_>, mut course: Sequence<'_, '_>) -> Option<usize> {
        let (mut steps, mut held) = (0, false);
        while let Some(step) = course.next() {
            steps += 1;
            demand(steps <= 3 * layout.count(), "the number of steps is limited");
            let worked = match step {
                Operation::Start(place) => {
                    demand(!held, "nothing starts after a failed stop");
                    self.start(layout, place)
                }
                Operation::Stop(place) => self.stop(layout, place),
            };
            held |= !worked && matches!(step, Operation::Stop(_));
            course.answer(if worked { Ok(()) } else { Err("told to fail".to_owned()) });
        }
        course.failed().map(|failed| failed.place)
    }

    fn start(&mut self, layout: &Layout<'_>, place: usize) -> bool {
        let ground = layout.lineage(place).skip(1).all(|below| self.runs.contains(&below));
        demand(ground, "a resource starts after its parents");
        let lame = self.lame.contains(&place);
        if !lame || place.is_multiple_of(2) {
            self.runs.insert(place);
        }
        !lame
    }

    fn stop(&mut self, layout: &Layout<'_>, place: usize) -> bool {
        let busy =
            layout.subtree(place).into_iter().skip(1).any(|above| self.runs.contains(&above));
        demand(!busy, "a resource stops after its children");
        let stuck = self.stuck.contains(&place) && self.runs.contains(&place);
        if !stuck {
            self.runs.remove(&place);
        }
        !stuck
    }
}

fn world(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let root = resource(&mut rng, &mut 0, 0);
    let layout = Layout::new(&root);
    let all = layout.subtree(0);
    levels_hold(&layout);
    let mut agents = Agents::new(&mut rng, layout.count());
    let failed = agents.go(&layout, Sequence::start(&layout, &all));
    for place in 0..layout.count() {
        let spare = layout.spare(place);
        let runs = agents.runs.contains(&place);
        if failed.is_none() {
            demand(runs || spare.is_some(), "all critical resources run");
            let fails = |part| agents.lame.iter().any(|it| layout.spare(*it) == Some(part));
            demand(!spare.is_some_and(fails) || !runs, "a failed non-critical part is stopped");
        }
    }
    if let Some(place) = failed {
        let lame = agents.lame.contains(&place) || agents.stuck.contains(&place);
        demand(lame, "the reported resource has failed");
        demand(layout.spare(place).is_none() || agents.stuck.contains(&place), "it is critical");
    }
    if rng.bool() && failed.is_none() {
        let part = rng.usize(0..layout.count());
        let which = layout.subtree(part).intersection(&agents.runs).copied().collect();
        agents.lame.clear();
        let failed = agents.go(&layout, Sequence::restart(&layout, &which));
        demand(failed.is_some() || which.is_subset(&agents.runs), "a restart restores all");
    }
    let failed = agents.go(&layout, Sequence::stop(&layout, &all));
    let grounds = |place: &usize| layout.lineage(*place).collect::<BTreeSet<_>>();
    let stuck: BTreeSet<usize> =
        agents.runs.iter().filter(|it| agents.stuck.contains(it)).flat_map(grounds).collect();
    demand(failed.is_none() == agents.runs.is_empty(), "a stop without failures leaves nothing");
    demand(agents.runs.is_subset(&stuck), "only stuck resources and parents stay");
}

/// Siblings start and stop in the order of their levels.
fn levels_hold(layout: &Layout<'_>) {
    let stops = layout.stops(&layout.subtree(0));
    let stopped = |place: &usize| stops.iter().position(|it| it == place);
    for place in 0..layout.count() {
        for one in layout.children(place) {
            for other in layout.children(place) {
                let levels = [one, other].map(|it| layout.resource(*it).levels);
                let start = levels.map(|it| it.0.unwrap_or(u8::MAX));
                demand(start[0] >= start[1] || one < other, "the lower level starts first");
                let stop = levels.map(|it| it.1.unwrap_or(0));
                demand(stop[0] >= stop[1] || stopped(one) < stopped(other), "… and stops first");
            }
        }
    }
}

#[test]
fn services_start_and_stop_in_order_despite_failures() {
    kit::check_seeds(kit::seeds(0..3000), world);
}

#[test]
fn every_planted_bug_is_found() {
    let bugs = ["SpareCounts", "SpareLeftRunning", "StartAfterFailedStop", "GroundIsStopped"];
    kit::check_bugs(bugs, |bug| {
        kit::find_bug(bug, 0..3000, |seed, bug| {
            plant(bug);
            kit::failure_of(|| world(seed))
        })
    });
}
