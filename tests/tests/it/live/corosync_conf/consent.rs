//! A `corosync.conf` that a consent has given up never returns, although no file is written.

mod long {
    use super::super::{Cluster, PCS_TWO, RELOADED};

    const LOST: usize = 0;
    const KEPT: usize = 1;

    impl Cluster {
        /// Waits until the lost host is kept out. The other one must be a member with this file.
        #[track_caller]
        fn until_kept_out(&self, text: &str) {
            let remedy = "replace it with the file of a member";
            let status = || self.lab.connect(LOST).and_then(|mut daemon| daemon.status());
            // A new wait causes no event, but a line in the log.
            self.lab.written(LOST, self.file(LOST), |_| {
                status().is_ok_and(|it| it.waits.iter().any(|it| it.contains(remedy)))
            });
            self.lab.shows(&[KEPT], "its own vote", |it| it.quorum.present == 1);
            assert!(self.reports(LOST, remedy)[0]);
            assert_eq!(self.key(KEPT, "totem.token"), "totem.token (u32) = 1000");
            assert_eq!(self.text(KEPT), text);
        }

        fn restart(&mut self, first: usize) {
            self.lab.kill(LOST);
            self.lab.kill(KEPT);
            self.lab.start(first, &[]);
            self.lab.agree(&[first]);
            self.lab.start(1 - first, &[]);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_file_is_kept_out_until_it_is_replaced() {
        for number in ["", "config_version: 2100000000\n"] {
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

            cluster.lab.start(LOST, &[]);
            cluster.until_kept_out(&kept);
            for first in [LOST, KEPT] {
                cluster.restart(first);
                cluster.until_kept_out(&kept);
            }

            cluster.edit(LOST, &kept);
            cluster.lab.agree(&[LOST, KEPT]);
            let stored = cluster.lab.home(LOST).dir().join("lib/last_consent");
            cluster.lab.written(LOST, &stored, |it| it.ends_with(" hacluster\n"));
            cluster.lab.kill(LOST);
            cluster.lab.start(LOST, &[]);
            cluster.lab.agree(&[LOST, KEPT]);
            for host in [LOST, KEPT] {
                assert_eq!(cluster.key(host, "totem.token"), "totem.token (u32) = 1000");
            }
        }
    }
}
