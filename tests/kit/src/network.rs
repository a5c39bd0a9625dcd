//! A network with a fixed latency and cuts, for tests of a few state machines.
//!
//! It is generic, because the unit tests of `totem` cannot use a crate that depends on `totem`.

use std::collections::BTreeSet;
use std::ops::Add;
use std::time::Duration;

use crate::EventQueue;

/// One-way latency of every packet.
pub const LATENCY: Duration = Duration::from_micros(100);

/// Inputs `I` in transit to nodes `N`, in virtual time `T`.
pub struct Network<T, N, I> {
    /// Senders and receivers whose packets are dropped on arrival.
    pub cuts: BTreeSet<(N, N)>,
    inputs: EventQueue<T, (N, N, I)>,
}

impl<T, N, I> Default for Network<T, N, I> {
    fn default() -> Self {
        Self { cuts: BTreeSet::new(), inputs: EventQueue::default() }
    }
}

impl<T: Copy + Ord + Add<Duration, Output = T>, N: Copy + Ord, I> Network<T, N, I> {
    pub fn send(&mut self, now: T, from: N, to: N, input: I) {
        self.inputs.push(now + LATENCY, (from, to, input));
    }

    /// Schedules an input that does not cross the network, such as the end of a disk write.
    pub fn schedule(&mut self, at: T, node: N, input: I) {
        self.inputs.push(at, (node, node, input));
    }

    /// Cuts both directions between `side` and the rest of `nodes`.
    pub fn partition(&mut self, side: &[N], nodes: impl IntoIterator<Item = N>) {
        for other in nodes.into_iter().filter(|node| !side.contains(node)) {
            self.cuts.extend(side.iter().flat_map(|&node| [(node, other), (other, node)]));
        }
    }

    /// Advances `now` to the next event up to `end`, and returns its node and input. `timer` is the
    /// earliest timer of all nodes. It has no input, and expires after inputs with the same time.
    pub fn step(&mut self, now: &mut T, end: T, timer: Option<(T, N)>) -> Option<(N, Option<I>)> {
        let timer = timer.filter(|&(at, _)| at <= end);
        while self.inputs.next_time().is_some_and(|at| at <= timer.map_or(end, |(due, _)| due)) {
            let (at, (from, to, input)) = self.inputs.pop()?;
            if !self.cuts.contains(&(from, to)) {
                *now = at.max(*now);
                return Some((to, Some(input)));
            }
        }
        let (at, node) = timer?;
        *now = at.max(*now);
        Some((node, None))
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, LATENCY, Network};

    #[test]
    fn inputs_pass_in_order_before_a_timer_unless_they_are_cut() {
        let (mut network, mut now) = (Network::<Duration, u8, u8>::default(), Duration::ZERO);
        network.schedule(2 * LATENCY, 1, 0);
        [3, 2, 1].into_iter().for_each(|from| network.send(now, from, 4, from));
        network.partition(&[2], 1..=4);
        let timers = [Some((LATENCY, 1)), Some((LATENCY, 1)), Some((LATENCY, 1)), None];
        let events = timers.map(|timer| network.step(&mut now, LATENCY, timer));
        assert_eq!(events, [Some((4, Some(3))), Some((4, Some(1))), Some((1, None)), None]);
        assert_eq!(now, LATENCY);
    }
}
