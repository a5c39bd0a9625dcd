//! A `corosync.conf` that a consent has given up never returns.

mod long {
    use super::super::{Cluster, PCS_TWO, RELOADED};

    const LOST: usize = 0;
    const KEPT: usize = 1;

    /// One host continues alone with another timeout and this `number`, and is given up.
    fn give_up(number: &str) -> Cluster {
        let text = PCS_TWO.replace("totem {\n", "totem {\ntoken: 1000\n");
        let mut cluster = Cluster::start(&text, 2);
        let kept = cluster.text(KEPT);
        cluster.lab.kill(KEPT);
        cluster.lab.agree(&[LOST]);
        cluster.edit(LOST, &kept.replace("token: 1000\n", &format!("token: 900\n{number}")));
        assert_eq!(cluster.output(LOST, "corosync-cfgtool -R"), RELOADED);
        cluster.lab.kill(LOST);
        cluster.lab.start(KEPT, &[]);
        cluster.lab.agree(&[KEPT]);
        let ran = cluster.lab.run(KEPT, "cluster accept-loss --force --ssh false");
        assert_eq!(ran.code, Some(0), "{ran:?}");
        cluster
    }

    #[track_caller]
    fn both_use_the_kept_file(cluster: &Cluster) {
        cluster.lab.agree(&[LOST, KEPT]);
        for host in [LOST, KEPT] {
            assert_eq!(cluster.key(host, "totem.token"), "totem.token (u32) = 1000");
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_file_with_a_lower_number_is_replaced() {
        let mut cluster = give_up("");
        cluster.lab.start(LOST, &[]);
        both_use_the_kept_file(&cluster);
        cluster.lab.written(LOST, cluster.file(LOST), |it| it.contains("token: 1000"));
    }

    #[test]
    #[ignore = "root"]
    fn a_node_with_a_given_up_file_of_a_higher_number_ends_until_that_is_replaced() {
        let mut cluster = give_up("config_version: 2100000000\n");
        let kept = cluster.text(KEPT);
        cluster.lab.start(LOST, &[]);
        assert_eq!(cluster.lab.ended(LOST).code(), Some(1));
        let refused = cluster.lab.run(LOST, "clusterd");
        assert!(refused.stderr.contains("replace it with the file of a member"), "{refused:?}");
        assert_eq!(cluster.text(KEPT), kept);

        cluster.edit(LOST, &kept);
        cluster.lab.start(LOST, &[]);
        both_use_the_kept_file(&cluster);
    }
}
