//! Live tests with real daemons on hosts in network namespaces: user-visible behavior, and its
//! timing.
//!
//! The tests need privileges and time, so they run only on request, see [`lab`]. Each test
//! describes behavior that users can rely on. Time limits are those of the manual.

mod access;
mod addresses;
mod administration;
mod admission;
mod adopt;
mod agreed_key;
mod arm64;
mod async_client;
mod bypass;
mod callbacks;
mod cman;
mod cman_programs;
mod conflicts;
mod corosync_conf;
mod demo;
mod device;
mod differential;
mod directory;
mod disks;
mod engine;
mod errors;
mod failures;
mod faults;
mod fencing;
mod files;
mod gate;
mod groups;
mod history;
mod hosts;
mod identity;
mod input;
mod invalid_clients;
mod keys;
mod large;
mod last_quorum;
mod last_release;
mod leases;
mod life;
mod limits;
mod links;
mod load;
mod locks;
mod logs;
mod managers;
mod memory_root;
mod modes;
mod object_votes;
mod objects;
mod old_files;
mod one_way_loss;
mod packages;
mod pages;
mod path_changes;
mod path_mtu;
mod pauses;
mod postgresql;
mod quorum_disk;
mod quorum_loss;
mod relays;
mod remedies;
mod replicas;
mod services;
mod shutdown_objections;
mod status_advice;
mod stored;
mod systemd;
mod takeovers;
mod tie_breaker;
mod transcripts;
mod tutorial;
mod units;
mod unsafe_settings;
mod upgrades;
mod versions;
mod witness;

use std::time::Duration;

/// Configuration of two hosts.
const LISTING1: &str = include_str!("live/listing1.conf");

/// Configuration of three hosts.
const THREE: &str = include_str!("live/three.conf");

/// Reads a file below `live/` when the test runs, so that a change of it needs no build.
fn script(name: &str) -> &'static str {
    let path = format!("{}/tests/it/live/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).expect("it is checked in").leak()
}

/// Prints measured times as a figure.
fn figure(what: &str, times: &[Duration]) {
    let times: Vec<String> =
        times.iter().map(|time| format!("{:.1} ms", time.as_secs_f64() * 1000.0)).collect();
    figure_of(what, &times.join(", "));
}

/// Prints a figure to stderr directly, because the test harness captures printed output.
fn figure_of(what: &str, measured: &str) {
    use std::io::Write;
    // Figures are optional, so a closed terminal is not an error.
    let _ = writeln!(std::io::stderr(), "FIGURE {what}: {measured}");
}
