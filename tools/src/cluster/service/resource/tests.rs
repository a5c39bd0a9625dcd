use super::*;

fn one(parts: &Parts) -> Result<String, Finding> {
    let all = read(parts)?;
    let shown = |it: &Resource| {
        let attributes: Vec<String> =
            it.attributes.iter().map(|(name, value)| format!("{name}={value}")).collect();
        format!("{} {}", it.kind, attributes.join(" "))
    };
    Ok(all.iter().map(shown).collect::<Vec<_>>().join("; "))
}

#[test]
fn resources_are_read_in_their_start_order() {
    let list = |text: &str| vec![text.to_owned()];
    let parts = Parts {
        ip: list("192.168.10.100/24"),
        fs: list("/dev/disk/by-path/pci-0000:00:1f.2:/srv/www:ext4"),
        systemd: list("nginx"),
        script: list("/etc/init.d/apache2"),
        resource: list("netfs:host=nas,export=/x,options=ro,soft,mountpoint=/a\\,b"),
        ..Parts::default()
    };
    assert_eq!(
        one(&parts).expect("valid"),
        "fs device=/dev/disk/by-path/pci-0000:00:1f.2 mountpoint=/srv/www fstype=ext4; \
         ip address=192.168.10.100/24; script file=/etc/init.d/apache2; systemd unit=nginx; \
         netfs host=nas export=/x options=ro,soft mountpoint=/a,b"
    );
}

#[test]
fn every_type_of_the_table_is_accepted() {
    for kind in resources::types().filter(|kind| !GROUPS.contains(&kind.name)) {
        let read = any(&format!("{}:name=x", kind.name));
        assert_eq!(read.is_ok(), !matches!(kind.backend, Backend::Unsupported(_)), "{}", kind.name);
    }
}

#[test]
fn invalid_resources_are_refused_with_a_remedy() {
    let refused =
        |parts: Parts| one(&parts).map_err(|it| (it.what, it.remedy)).expect_err("invalid");
    for (text, what, remedy) in [
        ("scritp:file=/x", "there is no resource type scritp", "did you mean script?"),
        ("ip:100", "\"100\" is not ATTRIBUTE=VALUE", "use the form ip:name=value,other=value"),
        ("service:name=x", "there is no resource type service", "use one of vm, lvm, "),
    ] {
        let (cause, hint) = refused(Parts { resource: vec![text.to_owned()], ..Parts::default() });
        assert!(cause == what && hint.starts_with(remedy), "{text}: {cause}: {hint}");
    }
    for text in ["192.168.10.300", "10.0.0.1/33", "www"] {
        let (cause, _) = refused(Parts { ip: vec![text.to_owned()], ..Parts::default() });
        assert_eq!(cause, format!("{text} is not an address"));
    }
    let (cause, _) = refused(Parts { fs: vec!["/dev/vdb1".to_owned()], ..Parts::default() });
    assert_eq!(cause, "/dev/vdb1 does not name a device and a mount point");
}
