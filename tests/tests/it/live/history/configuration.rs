//! A `cluster.conf` that a consent has given up never returns, whatever its version is.

mod long {
    use super::super::recovery::{follow, has_token, set_token, until_primary};
    use super::super::site::{PAIR, Site, THREE, with_site};

    /// Gives the cluster of this host a version that no consent exceeds, and another timeout.
    fn jump(site: &Site<'_>, host: usize) {
        let edit = "s/config_version=.[0-9]*./config_version=\"2100000000\"/";
        site.until(host, &format!("sed -i '{edit}' $CLUSTER_CONF && cman_tool version -r"));
        site.until(host, &set_token(1100));
    }

    /// Starts both hosts until `lost` has ended. The other one must keep its configuration.
    #[track_caller]
    fn until_given_up(site: &Site<'_>, lost: usize, kept: usize) {
        let record = site.home(lost).join("lib/last_consent");
        site.wait("the lost host has ended", || {
            [kept, lost].into_iter().for_each(|host| site.on(host));
            assert!(has_token(site, kept, 1000), "the configuration has returned");
            std::fs::read_to_string(&record).is_ok_and(|it| !it.contains(" - "))
        });
        site.off(lost);
        let refused = site.run(lost, "clusterd");
        let remedy = "replace it with the file of a member";
        assert!(refused.code == Some(8) && refused.stderr.contains(remedy), "{refused:?}");
        site.until(lost, "cluster check --here | grep 'a consent to a loss has given up'");
    }

    fn copy_configuration(site: &Site<'_>, from: usize, to: usize) {
        let [from, to] = [from, to].map(|host| site.lab.home(host).config());
        std::fs::copy(from, to).expect("the lab owns it");
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_majority_with_a_higher_version_ends_until_its_files_are_replaced() {
        with_site("jump", THREE, |site| {
            site.set_up(1);
            site.off(2);
            jump(site, 0);
            site.hosts().for_each(|host| site.off(host));
            site.on(2);
            follow(site, 2, "no quorum here", "The majority is lost");
            until_given_up(site, 0, 2);
            // Now no side is quorate when they meet.
            site.off(2);
            until_given_up(site, 1, 2);
            (0..2).for_each(|lost| copy_configuration(site, 2, lost));
            site.until_complete();
            assert!(site.hosts().all(|host| has_token(site, host, 1000)));
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_host_of_a_pair_keeps_its_file_only_by_the_override() {
        with_site("jump-pair", PAIR, |site| {
            site.set_up(1);
            site.off(1);
            jump(site, 0);
            site.off(0);
            site.on(1);
            follow(site, 1, "no quorum here", "The survivor is outdated");
            until_primary(site, 1);
            until_given_up(site, 0, 1);
            std::fs::remove_file(site.home(0).join("lib/last_consent")).expect("it is written");
            site.off(1);
            site.on(0);
            site.until(0, "ccs_tool query /cluster/totem/@token | grep 1100");
        });
    }
}
