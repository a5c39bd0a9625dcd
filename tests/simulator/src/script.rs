//! Scenarios: text files with a sequence of commands and the expected trace of the simulated
//! cluster.
//!
//! A file contains a comment with its purpose, one command per line, `----`, and the resulting
//! trace. `tests/regenerate` updates the traces, and reviewers read the difference. Commands can
//! only do what operators, clients or faults can do. An error contains the invalid line.
//!
//! | command | meaning |
//! |---|---|
//! | `nodes 1 2 3` | the nodes, all started at the beginning; must be the first command |
//! | `down 3` | this node is not started |
//! | `old 3` | this node runs a release that is refused |
//! | `last 2` | this node runs the last release, which refuses none |
//! | `version 3 7` | version of the configuration on this node; the others have 1 |
//! | `set token 500ms`, `set grace`, `set consensus`, `set latency`, `set disk` | times |
//! | `set packet 600`, `set window 16`, `set first 4294967280` | limits; first sequence number |
//! | `set votes 1 1 3`, `set two-node` | voting |
//! | `set hints` | hosts send ICMP errors for closed ports |
//! | `set relays` | nodes probe their paths and relay packets for each other |
//! | `set expected 5 - 9` | expected votes in the files of the nodes; `-` for the sum |
//! | `set rules wait tie lowest window 500ms downscale` | rules that CMAN lacks; also `tie 3,1` |
//! | `set corosync "auto_tie_breaker: 1"` | count by a `corosync.conf` with this line in `quorum` |
//! | `set operated`, `set device-timeout 500ms` | votes change during the run; device timeout |
//! | `set sync-timeout 2s` | time for a device to judge a membership |
//! | `expected 1 4`, `votes 1 3 2` | node 1 sets expected votes, or votes of node 3 |
//! | `device 1 register "d" 1`, `device 1 poll yes`, `… no`, `… update "e" 2`, `… unregister` | |
//! | `device 1 vouch yes`, `… yes of 1.4`, `… no of 1.4` | device judges each ring; this ring |
//! | `device 1 watch` | the program of the device receives membership changes |
//! | `votes 1 device 2` | the operator of node 1 sets the votes of the quorum device |
//! | `device 1 gone` | the program of the device disconnects |
//! | `port 1 listen 11`, `port 1 close`, `port 1 asks 2 11` | does node 2 listen there? |
//! | `port 1 send 2 11 "a"`, `port 1 send all 11 "a"` | message to the listeners on port 11 |
//! | `barrier 1 "x" for 3`, `… for all`, `… patience 2s`, `… wait`, `… delete` | client of node 1 |
//! | `program 3 joins "cib"` | a new program of node 3 joins this process group |
//! | `program 3 says`, `… says safe`, `… says first`, `… middle`, `… last` | message to its group |
//! | `program 3 leaves`, `program 3 dies` | the next program in turn; the oldest one |
//! | `leave 3 remove` | leave, and reduce the expected votes of the others |
//! | `run 2s` | advance the time |
//! | `run until operational` | until all nodes are on one ring and synchronized |
//! | `run until sprung` | until the last `when` has fired |
//! | `say 1 "a"`, `say 1 safe "b"`, `say 1 "c" 5000` | multicast, optionally with a size in bytes |
//! | `crash 3`, `crash 3 losing-write`, `start 3`, `leave 3`, `pause 3 900ms` | nodes |
//! | `freeze 3 900ms` | stop the host of this node, including its clock |
//! | `disk 3 slow 700ms`, `… stuck`, `… full`, `… lossy`, `… good` | the disk of this node |
//! | `set disallowed`, `dirty 3` | keep out nodes with state; this node has state |
//! | `set disallowed from 2` | the same from this version of the configuration on |
//! | `kill 1 3` | the operator of node 1 kills node 3 |
//! | `reload 1`, `reload 1 refused-by 3` | `cman_tool version -r` with a newer file on node 1 |
//! | `reload 1 same-number` | the same with another text of the newest version |
//! | `write 1 cluster.rm.log_level=5`, `… refused-by 3` | a client of node 1 writes this key |
//! | `directory` | LDAP has a newer version; one node proposes it |
//! | `directory everyone` | the same, and every node proposes it |
//! | `directory hidden-from 1`, `directory shown-to 1` | node 1 loses or regains access to LDAP |
//! | `cut 1 > 2`, `mend 1 > 2` | one direction between two nodes |
//! | `drop multicast 1 > 2`, `drop unicast 1 > 2`, `pass …` | one kind of packet only |
//! | `drop unicast all > 2`, `drop multicast above 500 2 > all` | from or to all; large packets |
//! | `demand 50ms` | interval of messages that connected nodes must deliver in time |
//! | `split 1 2`, `join` | partition around these nodes; repair all links |
//! | `retune token 500ms`, `retune consensus`, `retune window 16`, `… at 2` | change timers |
//! | `set sealed`, `key learn`, `key use`, `key use at 2` | encryption; key rotation |
//! | `… when 3 holding-token` | after a fault or program command: wait for this state |

use core::time::Duration;

use totem::{Limits, NodeId, Plant, Seq, Timing};

use crate::plan::{AttackRates, DurationRange, NodePlan, Plan, Quality, Traffic, Voting};
use crate::releases::Releases;
use crate::trace::Detail;
use crate::world::World;

mod ports;
mod programs;
mod run;
mod votes;

/// Separates the commands from the expected trace.
pub const LINE: &str = "----";

/// Runs a scenario. Returns the complete file with the actual trace.
///
/// # Errors
/// The line that is invalid or cannot be executed, or the violated property.
pub fn replay(text: &str) -> Result<String, String> {
    let commands: Vec<&str> = commands(text).collect();
    let world = play(text, plain())?;
    Ok(format!("{}\n{LINE}\n{}", commands.join("\n"), world.trace.scenario()))
}

fn commands(text: &str) -> impl Iterator<Item = &str> {
    text.lines().take_while(|line| *line != LINE)
}

/// Runs the commands of a scenario and returns the world. Settings without a command come from
/// `plan`.
///
/// # Errors
/// The line that is invalid or cannot be executed, or the violated property.
pub fn play(text: &str, mut plan: Plan) -> Result<World, String> {
    let mut world: Option<World> = None;
    for (index, line) in commands(text).enumerate() {
        let at = |what: String| format!("line {}: {line}\n{what}", index + 1);
        let words = words(line).map_err(at)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        if words.is_empty() || prepare(&mut plan, world.is_none(), &words).map_err(at)? {
            continue;
        }
        let world = world.get_or_insert_with(|| World::new(plan.clone(), Detail::Story));
        run::command(world, &plan, &words).map_err(at)?;
    }
    world.ok_or("the scenario contains no command that runs the world".into())
}

/// Splits a line at spaces and removes comments. Quoted words keep their quotes.
fn words(line: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() && !rest.starts_with('#') {
        let end = if let Some(quoted) = rest.strip_prefix('"') {
            quoted.find('"').ok_or("a quote is not closed")? + 2
        } else {
            rest.find(' ').unwrap_or(rest.len())
        };
        words.push(rest[..end].to_string());
        rest = rest[end..].trim_start();
    }
    Ok(words)
}

/// A plan without faults. All times are round numbers.
#[must_use]
pub fn plain() -> Plan {
    let fixed = |millis: u64| DurationRange::micros(millis * 1_000, millis * 1_000);
    let calm = Quality::calm(fixed(1));
    Plan {
        seed: 1,
        kind: None,
        machines: Vec::new(),
        two_node: false,
        disallowed: None,
        voting: Voting::default(),
        timing: Timing {
            token: Duration::from_secs(1),
            consensus: Duration::from_millis(1_200),
            retransmit: Duration::from_millis(10),
            ..Timing::default()
        },
        limits: Limits { window: 64, per_turn: 16, accelerated: 8, ..Limits::for_packet(1_400) },
        links: 1,
        relays: false,
        homes: None,
        rough: calm,
        calm,
        disk: fixed(2),
        lateness: DurationRange::NONE,
        packet_cost: Duration::ZERO,
        shared_processors: None,
        traffic: Traffic { pause: fixed(1), burst: 1, safe: 0, long: 0, huge: 0 },
        programs: None,
        callback: 0,
        tamper: None,
        hints_per_million: 0,
        false_alarms: 0,
        demand: None,
        faults: Vec::new(),
        heal: Duration::ZERO,
        versions: Vec::new(),
        releases: Releases::default(),
        dead: Vec::new(),
        plant: Plant::default(),
    }
}

/// Parses a command that describes the world. Returns `false` for commands that run it.
fn prepare(plan: &mut Plan, early: bool, words: &[&str]) -> Result<bool, String> {
    match words {
        ["nodes" | "down" | "old" | "last" | "version" | "set", ..] if !early => {
            Err("this command must precede the ones that run the world".into())
        }
        ["nodes", ids @ ..] => {
            plan.machines = ids.iter().map(|id| machine(id)).collect::<Result<_, _>>()?;
            Ok(true)
        }
        ["version", id, version] => {
            let version =
                version.parse().map_err(|_| format!("{version}: not a version number"))?;
            let index = node(plan, id)?;
            plan.versions.push((index, version));
            Ok(true)
        }
        [release @ ("old" | "last"), id] => {
            let (index, Releases { unsupported, last }) = (node(plan, id)?, &mut plan.releases);
            if *release == "old" { unsupported } else { last }.push(index);
            Ok(true)
        }
        ["down", id] => {
            let index = node(plan, id)?;
            plan.machines[index].start = None;
            Ok(true)
        }
        ["set", "two-node"] => {
            plan.two_node = true;
            Ok(true)
        }
        ["set", "disallowed"] => {
            plan.disallowed = Some(0);
            Ok(true)
        }
        ["set", "disallowed", "from", version] => {
            let version =
                version.parse().map_err(|_| format!("{version}: not a version number"))?;
            plan.disallowed = Some(version);
            Ok(true)
        }
        ["set", what @ ("sealed" | "relays")] => {
            plan.relays |= *what == "relays";
            plan.tamper = Some(AttackRates { flip: 0, truncate: 0, replay: 0, foreign: 0 });
            Ok(true)
        }
        ["set", "hints"] => {
            plan.hints_per_million = 1_000_000;
            Ok(true)
        }
        ["set", "votes", words @ ..] => {
            for (machine, word) in plan.machines.iter_mut().zip(words) {
                machine.votes = votes(word)?;
            }
            Ok(true)
        }
        ["set", words @ ..] if votes::prepare(&mut plan.voting, words)? => Ok(true),
        ["set", dial, value] => set(plan, dial, value).map(|()| true),
        _ => Ok(false),
    }
}

fn votes(word: &str) -> Result<quorum::Votes, String> {
    word.parse().map(quorum::Votes::new).map_err(|_| format!("{word}: not a number of votes"))
}

fn set(plan: &mut Plan, dial: &str, value: &str) -> Result<(), String> {
    let fixed = |span| DurationRange { least: span, most: span };
    let number = || value.parse::<u32>().map_err(|_| format!("{value}: not a number"));
    match dial {
        "token" => plan.timing.token = time(value)?,
        "grace" => plan.timing.grace = time(value)?,
        "consensus" => plan.timing.consensus = time(value)?,
        "disk" => plan.disk = fixed(time(value)?),
        "latency" => {
            plan.calm.latency = fixed(time(value)?);
            plan.rough = plan.calm;
        }
        "first" => plan.limits.first = Seq::new(number()?),
        "packet" => plan.limits.packet = usize::try_from(number()?).map_err(|e| e.to_string())?,
        "window" => {
            plan.limits.window = number()?;
            plan.limits.per_turn = plan.limits.per_turn.min(plan.limits.window);
            plan.limits.accelerated = plan.limits.accelerated.min(plan.limits.per_turn);
        }
        other => return Err(format!("{other}: no such setting")),
    }
    Ok(())
}

fn machine(id: &str) -> Result<NodePlan, String> {
    let id = id.parse().ok().and_then(NodeId::new).ok_or(format!("{id}: not a node id"))?;
    Ok(NodePlan { id, votes: quorum::Votes::ONE, clock_ppm: 0, start: Some(Duration::ZERO) })
}

fn node(plan: &Plan, id: &str) -> Result<usize, String> {
    let found = plan.machines.iter().position(|machine| machine.id.to_string() == id);
    found.ok_or_else(|| format!("{id}: there is no such node"))
}

fn time(text: &str) -> Result<Duration, String> {
    let bad = || format!("{text}: not a time such as 900ms or 2s");
    if let Some(millis) = text.strip_suffix("ms") {
        return millis.parse().map(Duration::from_millis).map_err(|_| bad());
    }
    let seconds = text.strip_suffix('s').ok_or_else(bad)?;
    seconds.parse().map(Duration::from_secs).map_err(|_| bad())
}

#[cfg(test)]
mod tests;
