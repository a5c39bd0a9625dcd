//! Runs the benchmarks, alone and in comparison with Corosync. The exit status is an error if a
//! measurement failed.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use lab::record::Journal;
use lab::site;
use races::engine::Engine;
use races::race::faults::Fault;
use races::race::limit::Flood;
use races::race::table::Case;
use races::race::{self, Plan};
use races::{Effort, report, steady, watch};

/// Measure the speed of the ring, alone and compared with Corosync
#[derive(Debug, Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Options {
    /// Kinds of measurements
    #[arg(value_enum, default_value = "all")]
    what: Vec<What>,
    /// Append the results to this file, one JSON object per line
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Length of a run in seconds
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(2..=600))]
    seconds: u32,
    /// Number of runs per measurement; the result is their median
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=99))]
    rounds: u8,
    #[command(subcommand)]
    part: Option<Part>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
enum What {
    /// All of the following
    All,
    /// Rings in this process, without I/O
    Rings,
    /// Encryption and decryption of a packet
    Seal,
    /// Passing the token between three daemons
    Hop,
    /// Throughput of three daemons
    Live,
}

#[derive(Debug, Subcommand)]
enum Part {
    /// Compare daemons that take turns on the same hosts
    Race(Race),
    /// Create a report with Markdown tables and plots
    Report {
        /// Files with results
        #[arg(required = true)]
        records: Vec<PathBuf>,
        /// Output directory
        #[arg(long, value_name = "DIR", default_value = "target/speed")]
        into: PathBuf,
    },
    /// Print the table of messages in docs/speed.md
    Table {
        /// Files with results
        #[arg(required = true)]
        records: Vec<PathBuf>,
    },
    /// Print the table of faults in docs/speed.md
    Faults {
        /// Files with results
        #[arg(required = true)]
        records: Vec<PathBuf>,
    },
    /// Print the table of large clusters in docs/speed.md
    Large {
        /// Files with results
        #[arg(required = true)]
        records: Vec<PathBuf>,
    },
    /// Print the membership and quorum changes of the daemon at this socket
    #[command(hide = true)]
    Watch { socket: PathBuf },
    /// Send multicast datagrams without a protocol
    #[command(hide = true)]
    Flood { size: usize, seconds: u32, receivers: usize, segmented: u8 },
    /// Count instructions, and fail if a workload exceeds its baseline by more than 2 percent
    Guard {
        /// Update the stored values in the source tree instead
        #[arg(long)]
        write: bool,
    },
    /// Simulate large clusters with virtual time, and count packets, bytes and rings
    Cluster {
        /// Numbers of nodes
        #[arg(default_values_t = [8, 32, 64, 96, 128])]
        nodes: Vec<usize>,
        /// Count the instructions of each node instead; needs valgrind
        #[arg(long)]
        instructions: bool,
        /// Append the results to this file
        #[arg(long, value_name = "FILE")]
        json: Option<PathBuf>,
    },
    /// Run one workload of the guard under callgrind
    #[command(hide = true)]
    Steady {
        /// Name of the workload
        name: String,
        /// Multiplier for the number of messages
        times: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
enum Topic {
    /// All of the following, except the table
    All,
    /// Datagrams without a protocol, as an upper limit
    Limit,
    /// Throughput and latency
    Speed,
    /// The table of messages in docs/speed.md
    Table,
    /// Throughput of programs with normal priority that use the C libraries
    Ordinary,
    /// Throughput with packet loss
    Loss,
    /// Two networks, one of which is cut or loses packets
    Links,
    /// Killed, disconnected, paused and leaving nodes
    Failure,
    /// Longest time without a write during faults of hosts and of their network
    Faults,
    /// Rolling restart, steady writes, packet loss and a crash in large clusters
    Large,
    /// Formation of a cluster
    Formation,
    /// Cost of an idle cluster
    Idle,
}

impl Topic {
    const ALL: [Self; 11] = [
        Self::Limit,
        Self::Speed,
        Self::Table,
        Self::Ordinary,
        Self::Loss,
        Self::Links,
        Self::Failure,
        Self::Faults,
        Self::Large,
        Self::Formation,
        Self::Idle,
    ];

    /// Default numbers of nodes.
    const fn nodes(self) -> &'static [usize] {
        match self {
            Self::All => &[],
            Self::Limit | Self::Speed => &[2, 3, 5, 8],
            Self::Table => &[2, 3, 8],
            Self::Ordinary => &[3, 8],
            Self::Loss | Self::Links => &[3],
            Self::Failure => &[3, 5, 8, 16],
            Self::Faults => &[3, 8, 40],
            Self::Large => &[8, 24, 40],
            Self::Formation => &[3, 8, 16, 32],
            Self::Idle => &[3, 8, 32, 64],
        }
    }
}

#[derive(Debug, Args)]
struct Race {
    /// Kinds of comparisons
    #[arg(value_enum, default_value = "all")]
    topics: Vec<Topic>,
    /// Compared daemons
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "clusterd,corosync-aes256,corosync-plain,corosync-udpu"
    )]
    engines: Vec<Engine>,
    /// Numbers of nodes; each kind of comparison has its own default
    #[arg(long, value_delimiter = ',')]
    nodes: Vec<usize>,
    /// Kinds of faults for the comparison of faults; default: all
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Groups of rows for the table of messages; default: all
    #[arg(long, value_enum, value_delimiter = ',')]
    cases: Vec<Case>,
    /// Message sizes in bytes
    #[arg(long, value_delimiter = ',', default_value = "64,1024,8192,65536,1000000")]
    sizes: Vec<usize>,
    /// MTU of the network in bytes
    #[arg(long, default_value_t = 1500)]
    mtu: u32,
    /// Append the results to this file, one JSON object per line
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Length of a run in seconds
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(2..=600))]
    seconds: u32,
    /// Number of runs per measurement
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=99))]
    rounds: u8,
}

fn main() -> ExitCode {
    let options = Options::parse();
    let failures = match &options.part {
        Some(Part::Watch { socket }) => watch::run(socket)
            .map_err(|error| format!("watch: {error}"))
            .err()
            .into_iter()
            .collect(),
        Some(Part::Flood { size, seconds, receivers, segmented }) => {
            let length = Duration::from_secs(u64::from(*seconds));
            let segmented = *segmented > 0;
            let flood = Flood { size: *size, length, receivers: *receivers, segmented };
            flood.run().map_err(|error| format!("flood: {error}")).err().into_iter().collect()
        }
        Some(Part::Race(race)) => run(race),
        Some(Part::Report { records, into }) => {
            report::write(records, into).err().into_iter().collect()
        }
        Some(Part::Table { records }) => print_table(report::table(records)),
        Some(Part::Faults { records }) => print_table(report::faults(records)),
        Some(Part::Large { records }) => print_table(report::large(records)),
        Some(Part::Steady { name, times }) => return steady(name, *times),
        Some(Part::Cluster { nodes, instructions, json }) => {
            swarm(nodes, *instructions, json.as_deref())
        }
        Some(Part::Guard { write }) => guard(*write).err().into_iter().collect(),
        None => measure(&options),
    };
    for failure in &failures {
        eprintln!("bench: {failure}");
    }
    if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn print_table(table: Result<String, String>) -> Vec<String> {
    table.map(|table| print!("{table}")).err().into_iter().collect()
}

/// Runs the comparisons. Returns the reasons for missing results.
fn run(options: &Race) -> Vec<String> {
    let journal = Journal::new(options.json.as_deref());
    let mut journal = match (journal, site::enter()) {
        (Ok(journal), Ok(())) => journal,
        (journal, entered) => {
            return [journal.err(), entered.err()].into_iter().flatten().collect();
        }
    };
    for topic in Topic::ALL {
        let is_implied = options.topics.contains(&Topic::All) && topic != Topic::Table;
        if !is_implied && !options.topics.contains(&topic) {
            continue;
        }
        let plan = Plan {
            engines: options.engines.clone(),
            nodes: if options.nodes.is_empty() {
                topic.nodes().into()
            } else {
                options.nodes.clone()
            },
            sizes: options.sizes.clone(),
            rounds: usize::from(options.rounds),
            length: Duration::from_secs(u64::from(options.seconds)),
            mtu: options.mtu,
        };
        let done = match topic {
            Topic::All => Ok(()),
            Topic::Limit => race::limit::limits(&plan, &mut journal),
            Topic::Speed => race::speed(&plan, &mut journal),
            Topic::Table => race::table::table(&plan, &options.cases, &mut journal),
            Topic::Ordinary => race::ordinary::speeds(&plan, &mut journal),
            Topic::Loss => race::loss::losses(&plan, &mut journal),
            Topic::Links => race::links::links(&plan, &mut journal),
            Topic::Failure => race::failure::failures(&plan, &mut journal),
            Topic::Faults => {
                let all = if options.faults.is_empty() { &Fault::ALL[..] } else { &options.faults };
                race::faults::faults(&plan, all, &mut journal)
            }
            Topic::Large => race::large::large(&plan, &mut journal),
            Topic::Formation => race::failure::formation(&plan, &mut journal),
            Topic::Idle => race::idle::idle(&plan, &mut journal),
        };
        journal.failures.extend(done.err());
    }
    journal.failures
}

fn swarm(nodes: &[usize], instructions: bool, json: Option<&Path>) -> Vec<String> {
    let mut journal = match Journal::new(json) {
        Ok(journal) => journal,
        Err(why) => return vec![why],
    };
    let run = if instructions { races::swarm::instructions::run } else { races::swarm::run };
    let done = run(nodes, &mut journal);
    journal.failures.extend(done.err());
    journal.failures
}

fn steady(name: &str, times: u64) -> ExitCode {
    if steady::run(name, times).is_none() {
        eprintln!("bench steady: no path {name}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn guard(write: bool) -> Result<(), String> {
    let known = (!write).then_some(steady::STORED_VALUES);
    let text = steady::guard(known, &mut Journal::new(None)?)?;
    if write {
        let at = steady::STORED_PATH;
        std::fs::write(at, text).map_err(|error| format!("{at}: {error}"))?;
    }
    Ok(())
}

/// Runs the selected measurements. Returns the reasons for missing results.
fn measure(options: &Options) -> Vec<String> {
    let mut journal = match Journal::new(options.json.as_deref()) {
        Ok(journal) => journal,
        Err(why) => return vec![why],
    };
    let effort = Effort {
        length: Duration::from_secs(u64::from(options.seconds)),
        rounds: usize::from(options.rounds),
    };
    let wanted = |what| options.what.contains(&What::All) || options.what.contains(&what);
    let hosts = [What::Hop, What::Live].into_iter().any(wanted);
    let entered = if hosts { site::enter() } else { Ok(()) };
    for what in [What::Rings, What::Seal, What::Hop, What::Live] {
        if !wanted(what) {
            continue;
        }
        let on_hosts = |run: fn(Effort, &mut Journal) -> Result<(), String>,
                        journal: &mut Journal| {
            entered.clone().and_then(|()| run(effort, journal))
        };
        let done = match what {
            What::All => Ok(()),
            What::Rings => races::rings(effort, &mut journal),
            What::Seal => races::seal(effort, &mut journal),
            What::Hop => on_hosts(races::hop, &mut journal),
            What::Live => on_hosts(races::live, &mut journal),
        };
        journal.failures.extend(done.err());
    }
    journal.failures
}
