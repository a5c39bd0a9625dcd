//! A `cluster.conf` that a consent has given up never returns, whatever its version is.

mod long {
    use super::super::recovery::{follow, has_token, push, run_section, set_token, until_primary};
    use super::super::site::{PAIR, Site, THREE, with_site};

    /// Gives the cluster of this host a version that no consent exceeds, and another timeout.
    fn jump(site: &Site<'_>, host: usize) {
        let edit = "s/config_version=.[0-9]*./config_version=\"2100000000\"/";
        site.until(host, &format!("sed -i '{edit}' $CLUSTER_CONF && cman_tool version -r"));
        site.until(host, &set_token(1100));
    }

    /// Waits until the status of `lost` shows that it is kept out. The other host must be a member
    /// with its own configuration.
    #[track_caller]
    fn until_kept_out(site: &Site<'_>, lost: usize, kept: usize) {
        site.wait("the lost host is kept out", || {
            [lost, kept].into_iter().for_each(|host| site.on(host));
            assert!(has_token(site, kept, 1000), "the configuration has returned");
            let shown = site.run(lost, "cluster status --full | tr -s ' \\n' ' '").stdout;
            shown.contains("a consent to a loss has given up this one: copy that of a member")
        });
        let status = site.lab.connect(kept).and_then(|mut it| it.status()).expect("it runs");
        assert!(status.me.state == client::NodeState::Member && has_token(site, kept, 1000));
    }

    fn copy_and_restart(site: &Site<'_>, from: usize, to: usize) {
        site.off(to);
        let [from, to] = [from, to].map(|host| site.lab.home(host).config());
        std::fs::copy(from, to).expect("the lab owns it");
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_majority_with_a_higher_version_is_kept_out_in_any_order() {
        with_site("jump", THREE, |site| {
            site.set_up(1);
            site.off(2);
            jump(site, 0);
            site.hosts().for_each(|host| site.off(host));
            site.on(2);
            follow(site, 2, "no quorum here", "The majority is lost");
            site.off(2);
            // After a power loss, and after one more restart of the lost host.
            for _ in 0..2 {
                until_kept_out(site, 0, 2);
                site.off(0);
            }
            // The lost hosts have a quorum when they meet the kept one.
            site.off(2);
            site.wait("the lost hosts have a quorum", || {
                (0..2).for_each(|host| site.on(host));
                site.run(0, "cman_tool wait -q -t 1").code == Some(0)
            });
            (0..2).for_each(|lost| until_kept_out(site, lost, 2));
            (0..2).for_each(|lost| copy_and_restart(site, 2, lost));
            site.until_complete();
            assert!(site.hosts().all(|host| has_token(site, host, 1000)));
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_given_up_host_with_a_higher_version_joins_with_the_next_one_above_it() {
        with_site("jump-pair", PAIR, |site| {
            site.set_up(1);
            site.off(1);
            jump(site, 0);
            site.off(0);
            site.on(1);
            follow(site, 1, "no quorum here", "The survivor is outdated");
            until_primary(site, 1);
            until_kept_out(site, 0, 1);
            push(site, 1, "kept");
            let edit = "s/config_version=.[0-9]*./config_version=\"2100000002\"/";
            run_section(site, 1, "A node has another", |it| {
                format!("sed -i '{edit}' $CLUSTER_CONF && {it}")
            });
            site.wait("the lost host follows", || {
                site.on(0);
                has_token(site, 0, 1000) && site.file(0, "kept").exists()
            });
            let stored = site.home(0).join("lib/last_consent");
            site.wait("it stores the consent", || stored.exists());
        });
    }
}
