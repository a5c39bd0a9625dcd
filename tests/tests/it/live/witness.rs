//! `cluster-witness vote` on real daemons, with `cluster-witness serve` on a further host.

mod long;

use lab::Witnessed;

/// The end of the line that an outdated node logs.
const REFUSED: &str = "If that state is lost for good, run here: cluster accept-loss";

/// Running nodes with a token timeout of 2 s.
fn running(nodes: usize) -> Witnessed {
    Witnessed::running(&Witnessed::conf(nodes, "", "<totem token=\"2000\"/>"), nodes)
}

/// Number of times that the daemon of a host has lost its quorum.
fn losses(site: &Witnessed, host: usize) -> usize {
    site.lab.whole_log(host).matches("quorum lost").count()
}

fn is_quorate(site: &Witnessed, host: usize) -> bool {
    site.lab.connect(host).and_then(|mut it| it.status()).expect("the daemon runs").quorum.quorate
}

/// Starts a host alone, and checks that it waits for the other one.
fn start_refused(site: &mut Witnessed, host: usize, waits_for: &str) {
    site.start(host);
    site.until_logged(host, REFUSED);
    assert!(site.log(host).contains(&format!("waits for {waits_for},")), "{}", site.logs());
    assert!(!site.log(host).contains("has the vote") && !is_quorate(site, host), "{}", site.logs());
}

#[test]
#[ignore = "root"]
fn one_host_takes_over_without_a_gap_and_the_other_one_is_outdated() {
    let mut site = running(2);
    site.kill(0);
    site.until_current(&[1]);
    assert_eq!(losses(&site, 1), 0, "{}", site.lab.log(1));
    site.kill(1);
    start_refused(&mut site, 0, "iscsi2");

    // Fewer expected votes are an override, which no status advises.
    site.kill_vote(0);
    for line in ["cman_tool status", "cluster status --json"] {
        let shown = site.lab.run(0, line).stdout;
        assert!(shown.contains("not quorate") && !shown.contains("cman_tool expected"), "{shown}");
    }
    let refused = site.lab.run(0, "cman_tool expected -e 1");
    assert!(refused.stderr.contains("bypass the witness") && !is_quorate(&site, 0), "{refused:?}");
    // The request of `corosync-quorumtool -e 1`.
    site.lab.connect(0).and_then(|mut it| it.set_expected(1)).expect("root may override");
    site.lab.shows(&[0], "a quorum", |it| it.quorum.quorate);
}
