//! One history: no push is lost, and no old copy becomes the primary, whatever host returns.
//!
//! The [`campaign`] makes random faults on the real programs of a [`site`], and the [`ledger`] and
//! `history/agent.sh` are its oracles. [`recovery`] runs the procedures of the manual. A power loss
//! here loses no write that has reached the kernel.
//!
//! `SEEDS=A..B` selects the clusters. A seed fixes the random numbers, but not the timing.

mod campaign;
mod configuration;
mod ledger;
mod past;
mod recovery;
mod site;
mod speed;

#[test]
#[ignore = "root"]
fn a_given_up_configuration_and_push_do_not_return() {
    site::with_site("given-up", site::WITNESSED_PAIR, |site| recovery::give_up_first_host(site, 2));
}

mod long {
    use super::campaign::run;
    use super::site::{PAIR, THREE, WITNESSED_PAIR};

    /// Faults in the life of each cluster.
    const FAULTS: u32 = 25;

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_a_pair_leave_one_history() {
        run("pair", PAIR, kit::seeds(0..1), FAULTS);
    }

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_a_pair_with_a_witness_leave_one_history() {
        run("witnessed", WITNESSED_PAIR, kit::seeds(0..1), FAULTS);
    }

    #[test]
    #[ignore = "root"]
    fn drawn_faults_of_three_nodes_leave_one_history() {
        run("three", THREE, kit::seeds(0..1), FAULTS);
    }
}
