use super::super::tests::{assert_warned, good, problems, text};
use super::*;

fn disk(sections: &str) -> QuorumDisk {
    good(sections).quorum_disk.expect("there is a quorumd")
}

#[test]
fn defaults_fit_the_token_timeout() {
    let disk = disk("<quorumd label=\"q\"/>");
    assert_eq!((disk.name.as_str(), disk.interval), ("q", Duration::from_secs(1)));
    assert_eq!((disk.tko, disk.tko_up, disk.upgrade_wait, disk.master_wait), (4, 2, 2, 3));
    assert_eq!((disk.votes, disk.min_score, disk.reboot), (1, 1, Reboot::default()));
    assert_eq!(disk.realtime, Some((Policy::RoundRobin, 1)));
    assert_eq!(problems("<quorumd device=\"/dev/loop0\"/>"), (true, vec![]));
}

#[test]
fn configured_values_override_defaults() {
    let disk = disk(
        "<quorumd device=\"/d\" cman_label=\"n\" interval=\"0.25\" tko=\"8\" tko_up=\"1\" \
         upgrade_wait=\"1\" master_wait=\"5\" votes=\"1\" reboot=\"1\" scheduler=\"fifo\" \
         priority=\"7\" max_error_cycles=\"3\" status_file=\"/s\">\
         <heuristic program=\"a b\" score=\"2\" interval=\"1\" tko=\"3\"/>\
         <heuristic program=\"c\"/></quorumd>",
    );
    assert_eq!((disk.name.as_str(), disk.interval), ("n", Duration::from_millis(250)));
    assert_eq!((disk.tko, disk.tko_up, disk.upgrade_wait, disk.master_wait), (8, 1, 1, 5));
    assert_eq!(
        (disk.timeout(), disk.takeover()),
        (Duration::from_secs(2), Duration::from_millis(3500))
    );
    assert_eq!(disk.heuristics.len(), 2);
    assert_eq!((disk.min_score, disk.max_error_cycles), (2, Some(3)));
    assert!(disk.reboot.on_low_score && !disk.reboot.on_lost_disk);
    assert_eq!(disk.realtime, Some((Policy::Fifo, 7)));
}

#[test]
fn earlier_releases_accepted_any_value() {
    let (usable, found) = problems(
        "<quorumd interval=\"x\" tko=\"1\" reboot=\"maybe\" min_score=\"5\"><heuristic/></quorumd>",
    );
    assert!(usable);
    assert_eq!(found.len(), 6, "{found:#?}");
}

#[test]
fn a_takeover_must_end_before_the_token_timeout() {
    let text = "<quorumd label=\"cluster_qdisk\" votes=\"1\" interval=\"1\" tko=\"10\"/>";
    assert_warned(
        text,
        "cluster.quorumd.tko: a new master takes over the votes within 17000 ms, but the token \
         timeout is 10000 ms: the cluster may lose its quorum when the master fails",
    );
    assert_eq!(problems(&format!("<totem token=\"18000\"/>{text}")), (true, vec![]));
    assert_warned(
        "<cman quorum_dev_poll=\"3000\"/><quorumd label=\"q\"/>",
        "cluster.quorumd: the votes expire after 3000 ms (quorum_dev_poll), before a node has lost \
         the disk",
    );
}

#[test]
fn the_recommended_token_timeout_ends_the_warning() {
    let recommended = |token: u32, settings: &str| {
        let file = text(&format!("<totem token='{token}'/><quorumd label='q' {settings}/>"));
        let warnings = crate::load::configuration("f", file.as_bytes()).unwrap().warnings;
        let warning = warnings.into_iter().find(|it| it.what.contains("takes over"))?;
        Some(warning.expected.unwrap().split('"').nth(1).unwrap().parse::<u32>().unwrap())
    };
    assert_eq!(recommended(4000, ""), Some(10_000));
    let all = ["", "interval='2'", "interval='0.7'", "tko='10'", "upgrade_wait='20'", "tko_up='9'"];
    for (token, settings) in (1000..20_000).step_by(500).flat_map(|it| all.map(|more| (it, more))) {
        let again = recommended(token, settings).and_then(|token| recommended(token, settings));
        assert_eq!(again, None, "{token} {settings}");
    }
}

#[test]
fn votes_of_the_disk_must_be_expected() {
    let disk = "<quorumd label=\"q\" votes=\"2\"/>";
    assert_eq!((good(disk).voting.expected_votes, problems(disk)), (4, (true, vec![])));
    assert_warned(
        &format!("<cman expected_votes=\"2\"/>{disk}"),
        "cluster.cman.expected_votes: \"2\" would let two partitions be quorate, so all 4 votes \
         are expected",
    );
    assert_eq!(
        problems("<cman expected_votes=\"4\"/><quorumd label=\"q\" votes=\"2\"/>"),
        (true, vec![])
    );
    assert_warned(
        "<cman two_node=\"1\" expected_votes=\"1\"/><quorumd label=\"q\"/>",
        "cluster.quorumd: the quorum disk has no effect with two_node: each node is quorate \
         without it",
    );
}
