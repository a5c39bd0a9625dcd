//! Random diverged histories with gaps in their logs, then random pushes and merges. The oracle
//! tracks each write, and does not depend on the lineage.

use fastrand::Rng;

use super::Line;

const PATHS: [&str; 3] = ["/a", "/b", "/c"];
const NODES: usize = 5;

/// A version with sets of writes, as bits.
#[derive(Clone, Default)]
struct Node {
    line: Line,
    /// The writes that have made each file. Several nodes can remove a file at the same time.
    writes: [u64; PATHS.len()],
    /// The writes that a user has replaced in an ancestor of the version.
    replaced: u64,
}

impl Node {
    /// Writes or removes a file. `serial` is unique.
    fn push(&mut self, serial: usize, random: &mut Rng) {
        let file = random.usize(..PATHS.len());
        let path = PATHS[file];
        let is_removal = self.line.manifest.get(path.as_ref()).is_some() && random.u8(..3) == 0;
        let change = if is_removal { path.to_owned() } else { format!("{path}={serial}") };
        // The marker gives each push a stamp of its own.
        self.line = self.line.clone().push(&format!("{change} /push{serial}/"));
        self.replaced |= std::mem::replace(&mut self.writes[file], 1 << serial);
    }

    /// Catches up. Returns a path whose file was lost: not replaced by a user, and no conflict.
    fn follow(&mut self, agreed: &Self) -> Option<&'static str> {
        let (before, contested) = (self.line.manifest.clone(), self.line.follow(&agreed.line));
        self.replaced |= agreed.replaced;
        for (file, path) in PATHS.into_iter().enumerate() {
            let after = self.line.manifest.get(path.as_ref());
            let sides =
                [(&before, self.writes[file]), (&agreed.line.manifest, agreed.writes[file])];
            let is_lost = before.get(path.as_ref()) != after
                && self.writes[file] != 0
                && self.writes[file] & self.replaced == 0;
            if is_lost && !contested.contains(path) {
                return Some(path);
            }
            let same = sides.iter().filter(|it| it.0.get(path.as_ref()) == after).map(|it| it.1);
            let all = same.clone().fold(0, |all, it| all | it);
            let live = same.filter(|it| it & self.replaced == 0).fold(0, |all, it| all | it);
            self.writes[file] = if live == 0 { all } else { live };
        }
        None
    }
}

fn run(seed: u64) {
    let (random, mut serials) = (&mut Rng::with_seed(seed), 0..);
    let mut first = Node::default();
    serials.by_ref().take(2).for_each(|serial| first.push(serial, random));
    let mut nodes = vec![first; NODES];
    // Release 0.4: a node pushes, or gets the version and the logs of another one.
    for serial in serials.by_ref().take(12) {
        let [node, other] = [0; 2].map(|_| random.usize(..NODES));
        if random.u8(..3) == 0 {
            nodes[node] = nodes[other].clone();
        } else {
            nodes[node].push(serial, random);
        }
    }
    for Node { line, .. } in &mut nodes {
        line.logs.remove(&random.u64(2..=2 * line.number));
        *line = line.traced(0);
    }
    for serial in serials.take(24) {
        let [node, other] = [0; 2].map(|_| random.usize(..NODES));
        let agreed = nodes[other].clone();
        if random.u8(..4) == 0 {
            nodes[node].push(serial, random);
        } else if nodes[node].line.lineage.head() < agreed.line.lineage.head() {
            assert_eq!(nodes[node].follow(&agreed), None, "seed {seed}, step {serial}");
        }
    }
}

#[test]
fn no_merge_loses_a_change_despite_gaps_in_the_logs() {
    kit::check_seeds(kit::seeds(0..200), run);
}
