//! Runs Pacemaker and other unmodified programs on `clusterd`, in network namespaces.

use std::path::PathBuf;

use lab::managers::engine::{Engine, Transport};
use lab::managers::{self, SCENARIOS, Setup};
use lab::record::Journal;
use testbed::scratch::Scratch;

/// Scenarios that install the libraries like a package. The others use `LD_LIBRARY_PATH`.
const PACKAGED: [&str; 2] = ["sam", "companions"];

/// The settings for a short run of a scenario.
fn setup(name: &str, engine: Engine, clusterd: PathBuf, libraries: Option<PathBuf>) -> Setup {
    let transport = Transport::Udp;
    let token = Some(if name == "power-loss" { 30_000 } else { 1000 });
    let package = engine == Engine::Clusterd && PACKAGED.contains(&name);
    Setup { engine, transport, clusterd, libraries, package, keep: false, token }
}

/// Runs a scenario, or prints why it is skipped.
fn play(name: &str, engine: Engine) {
    let programs = lab::programs();
    let scenario = SCENARIOS.into_iter().find(|scenario| scenario.name == name);
    let scenario = scenario.expect("the scenario exists");
    let missing: Vec<&str> = scenario.missing().iter().map(|(_, package)| *package).collect();
    kit::need(missing.is_empty(), format!("apt install {}", missing.join(" ")));
    let scratch = Scratch::new("cluster-libraries").expect("the temporary directory is writable");
    let clusterd = programs.join("clusterd");
    let setup = match engine {
        Engine::Corosync => setup(name, engine, clusterd, None),
        Engine::Clusterd => {
            managers::install(&clusterd, scratch.path()).unwrap_or_else(|why| panic!("{why}"));
            setup(name, engine, clusterd, Some(scratch.path().to_owned()))
        }
    };
    let mut journal = Journal::new(None).expect("it has no file");
    let failures = scenario.run(&setup, &mut journal).unwrap_or_else(|why| panic!("{why}"));
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
#[ignore = "root"]
fn corosync_tools_print_the_same_output_with_clusterd() {
    play("tools", Engine::Corosync);
    play("tools", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn libraries_return_the_results_of_corosync() {
    // Not run on Corosync here, because its libcfg sometimes returns no addresses just after the
    // start. The `managers` program can do it.
    play("libraries", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn sam_restarts_a_program_that_stops_responding() {
    play("sam", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn a_witness_keeps_one_of_two_nodes_quorate() {
    play("witness", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn notifyd_reports_events_and_dlm_joins_its_group() {
    play("companions", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn pacemaker_runs_on_clusterd() {
    play("pacemaker", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn a_web_server_survives_process_daemon_and_host_failures() {
    play("www", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn pacemaker_fences_a_lost_node() {
    play("stonith", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn pacemaker_does_not_wait_for_a_host_that_is_off() {
    play("power-loss", Engine::Clusterd);
}

#[test]
#[ignore = "root"]
fn pacemaker_and_dlm_run_through_pauses_and_a_crash_with_the_bypass() {
    play("silent-host", Engine::Clusterd);
}
