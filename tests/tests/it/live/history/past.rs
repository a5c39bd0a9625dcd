//! State from the past that no `uuid` identifies, and hosts that a consent has given up.

use super::recovery::until_primary;
use super::site::Site;

/// Requires that the clone waits for an operator, and promotes the instance on this host.
#[track_caller]
pub(super) fn choose_primary(site: &Site<'_>, host: usize) {
    until_held_back(site, host, "the record of the last primary is lost");
    site.until(host, &format!("cluster service promote db iscsi{}", host + 1));
    until_primary(site, host);
}

#[track_caller]
fn until_held_back(site: &Site<'_>, host: usize, reason: &str) {
    site.wait(reason, || {
        let shown = site.run(host, "cluster service show db | tr -s ' \\n' ' '").stdout;
        assert_eq!(site.primary(), None, "{shown}");
        shown.contains(reason)
    });
}

mod long {
    use super::super::recovery::{follow, push, until_primary};
    use super::super::site::{Layout, PAIR, THREE, with_site};
    use super::{choose_primary, until_held_back};

    #[test]
    #[ignore = "root"]
    fn a_pair_without_a_uuid_notices_the_loss_of_all_state() {
        with_site("no-uuid", PAIR, |site| {
            site.configure_by_hand(2);
            site.until_healthy();
            push(site, 0, "before");
            site.hosts().for_each(|host| site.off(host));
            site.hosts().for_each(|host| site.wipe(host, "lib"));
            site.until_complete();
            follow(site, 0, "have lost their state", "The stored state is lost");
            choose_primary(site, 1);
        });
    }

    #[test]
    #[ignore = "root"]
    fn the_host_of_a_former_cluster_with_this_name_brings_nothing_into_a_new_one() {
        with_site("same-name", THREE, |site| {
            site.configure_by_hand(1);
            site.on(0);
            until_primary(site, 0);
            push(site, 0, "sudoers");
            site.off(0);
            site.configure_by_hand(3);
            site.until_complete();
            let shown = follow(site, 1, "has another history than iscsi1", "Two histories meet");
            assert!(shown.contains("no known copy") && shown.contains("no version"), "{shown}");
            choose_primary(site, 1);
            push(site, 1, "own");
            site.wait("the former host follows", || site.file(0, "own").exists());
            push(site, 0, "later");
            assert_eq!(Vec::from_iter(site.files(2)), ["later", "own"]);
            site.until(1, "cluster status --full | grep 'on iscsi1: delete register.aside'");
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_primary_that_was_given_up_is_not_promoted_if_it_returns_first() {
        with_site("returns", PAIR, |site| {
            site.set_up(1);
            let (old, new) = site.primary().map(|it| (it, 1 - it)).expect("it is healthy");
            site.rack.set_device(Some("fails=1"));
            [old, new].into_iter().for_each(|host| site.off(host));
            site.rack.set_device(None);
            let boot = site.home(new).join("boot");
            site.shell(&format!("sed -i '/start rgmanager/d' {}", boot.display()));
            site.on(new);
            follow(site, new, "no quorum here", "The survivor is outdated");
            site.until_complete();
            until_held_back(site, old, "or given up, since it was the primary");
        });
    }

    #[test]
    #[ignore = "root"]
    fn one_consent_repairs_the_only_node() {
        with_site("only-node", Layout { nodes: 1, has_witness: false }, |site| {
            site.set_up(1);
            push(site, 0, "before");
            site.off(0);
            site.shell("echo damage >iscsi1/lib/register");
            site.on(0);
            let shown = follow(site, 0, "its record is damaged", "A record is damaged");
            assert!(shown.contains("version 1 of iscsi1"), "{shown}");
            push(site, 0, "after");
            choose_primary(site, 0);
        });
    }
}
