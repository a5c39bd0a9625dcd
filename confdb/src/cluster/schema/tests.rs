use super::super::tests::{problems, text};
use super::is_typo;
use crate::error::Severity;

#[test]
fn settings_of_cman_cause_no_problems() {
    let sections = "<cman nodename=\"a\" debug_mask=\"1\" disable_openais=\"1\">\
          <multicast addr=\"239.1.1.1\" ttl=\"1\" port=\"5405\"/><altmulticast addr=\"239.1.1.2\"/>\
        </cman>\
        <totem token=\"20000\" secauth=\"1\"/>\
        <quorumd label=\"q\" interval=\"1\" tko=\"4\" votes=\"1\">\
          <heuristic program=\"ping -c1 x\" score=\"1\" interval=\"2\" tko=\"1\"/></quorumd>\
        <fencedevices><fencedevice name=\"n\" agent=\"fence_x\" what=\"ever\"/></fencedevices>\
        <fence_daemon post_join_delay=\"30\" clean_start=\"0\" override_time=\"3\"/>\
        <fence_xvmd debug=\"1\" key_file=\"/k\"/><group groupd_compat=\"0\"/>\
        <dlm log_debug=\"0\" protocol=\"tcp\"><lockspace name=\"l\" nodir=\"1\">\
          <master name=\"a\" weight=\"1\"/></lockspace></dlm>\
        <gfs_controld enable_withdraw=\"1\" plock_ownership=\"0\"/><clvmd interface=\"cman\"/>\
        <uidgid uid=\"ais\" gid=\"ais\"/>\
        <logging timestamp=\"on\"><logging_daemon name=\"corosync\" subsys=\"CPG\"/></logging>\
        <rm log_level=\"7\"><failoverdomains><failoverdomain name=\"d\" ordered=\"0\">\
          <failoverdomainnode name=\"a\" priority=\"1\"/></failoverdomain></failoverdomains>\
          <resources><ip address=\"1\"/><own name=\"x\" agents=\"thing\"/></resources>\
          <service name=\"www\" domain=\"d\" __max_restarts=\"1\"><ip ref=\"1\">\
            <any thing=\"goes\"><action name=\"start\" timeout=\"9\"/></any></ip>\
            <own ref=\"x\"/></service><vm name=\"v\" path=\"/etc/xen\"/></rm>";
    assert_eq!(problems(sections), (true, vec![]));
}

#[test]
fn unknown_names_are_reported_at_every_level() {
    let (usable, lines) = problems(
        "<cman><multicats addr=\"1\"/></cman><dlm log_debg=\"1\"/>\
         <fencedevices><fencedevice name=\"n\" agent=\"a\"><inner/></fencedevice></fencedevices>",
    );
    assert!(usable);
    assert_eq!(
        lines,
        [
            "cluster.cman.multicats: cman has no element multicats; it has no effect",
            "cluster.dlm.log_debg: dlm has no attribute log_debg; it has no effect",
            "cluster.fencedevices.fencedevice.inner: fencedevice has no element inner; it has no \
             effect",
        ]
    );
}

/// A published configuration has both typos. Its file systems would have stayed mounted.
#[test]
fn misspelled_attributes_of_resources_are_reported() {
    let (usable, lines) = problems(
        "<rm><resources><fs name=\"docroot\" device=\"/dev/x\" \
         mountpoint=\"/srv\" fsytpe=\"ext3\" force_umount=\"1\"/></resources></rm>",
    );
    assert!(usable);
    assert_eq!(
        lines,
        [
            "cluster.rm.resources.fs.fsytpe: fs has no attribute fsytpe; it has no effect",
            "cluster.rm.resources.fs.force_umount: \
             fs has no attribute force_umount; it has no effect",
        ]
    );
}

#[test]
fn misspelled_attributes_of_every_resource_type_are_reported() {
    for kind in crate::resources::types() {
        for it in kind.attributes {
            let wrong = format!("{}x", it.name);
            let section = format!("<rm><resources><{} {wrong}=\"1\"/></resources></rm>", kind.name);
            let expected = format!("{} has no attribute {wrong}", kind.name);
            let (_, lines) = problems(&section);
            assert!(lines.iter().any(|line| line.contains(&expected)), "{section}: {lines:?}");
        }
    }
}

/// `cman_tool version -r` refuses these, and accepts attributes that a custom agent may have.
#[test]
fn only_probable_typos_count_as_misspelled() {
    let sections = "<cman expected_vote=\"1\" mine=\"1\"/>\
        <fencedevices><fencedevice name=\"n\" agent=\"a\" pasword=\"x\" plugs=\"1\"/>\
        </fencedevices>\
        <rm><service name=\"s\"><fs name=\"f\" device=\"/x\" mountpoint=\"/y\" fsytpe=\"ext4\" \
        opts=\"ro\"/></service></rm>";
    let read = crate::load::configuration("f", text(sections).as_bytes()).expect("usable");
    let misspelled = read.warnings.into_iter().filter(|problem| problem.misspelled);
    let meant: Vec<String> = misspelled.filter_map(|problem| problem.expected).collect();
    assert_eq!(meant, ["expected_votes", "password", "fstype"]);
}

#[test]
fn attributes_of_newer_agents_are_valid() {
    let sections = "<rm><service name=\"s\">\
        <ip address=\"192.168.10.99\" prefer_interface=\"bond0\" disable_rdisc=\"1\"/>\
        <fs name=\"f\" device=\"/dev/x\" mountpoint=\"/srv\" nfsrestart=\"0\" use_findmnt=\"0\"/>\
        <clusterfs name=\"c\" device=\"/dev/y\" \
        mountpoint=\"/x\" nfsrestart=\"0\" use_findmnt=\"0\"/><db2.sh instance=\"db2inst1\"/>\
        <netfs name=\"n\" host=\"nas\" export=\"/x\" mountpoint=\"/x\" self_fence=\"1\"/></service>\
        <vm name=\"guest\" migrate_options=\"\" no_kill=\"0\" tunnelled=\"0\"/></rm>";
    assert_eq!(problems(sections), (true, vec![]));
}

#[test]
fn typo_is_one_wrong_letter_or_one_transposition() {
    for (typed, meant) in
        [("fsytpe", "fstype"), ("force_umount", "force_unmount"), ("addresss", "address")]
    {
        assert!(is_typo(typed, meant), "{typed}");
    }
    for (own, known) in
        [("name", "names"), ("use_findmnt", "use_cache"), ("fsid2", "fsid"), ("aabbc", "bbaac")]
    {
        assert!(!is_typo(own, known), "{own}");
    }
}

#[test]
fn unknown_names_only_violate_the_schema() {
    let read = crate::load::configuration("f", text("<cman bogus=\"1\"/><bogus/>").as_bytes());
    let severities: Vec<Severity> = read
        .expect("usable configuration")
        .warnings
        .iter()
        .map(|problem| problem.severity)
        .collect();
    assert_eq!(severities, [Severity::Schema, Severity::Schema]);
}
