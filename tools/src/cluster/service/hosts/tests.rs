use super::*;

const SHOWN: &str = "\
1: lo    inet 127.0.0.1/8 scope host lo\\       valid_lft forever preferred_lft forever
2: eth0    inet 192.168.10.11/24 brd 192.168.10.255 scope global eth0\\       valid_lft forever
2: eth0    inet6 fd00::11/64 scope global \\       valid_lft forever preferred_lft forever
3: eth1@if7: <BROADCAST,MULTICAST,UP> mtu 1500 state UP\\    link/ether 02:00:00:00:00:01
";

#[test]
fn address_must_be_free_and_in_a_subnet_of_the_node() {
    let found = |address: &str, interface: Option<&str>| {
        let wanted =
            Wanted { address: address.to_owned(), interface: interface.map(str::to_owned) };
        subnet(&"a".to_owned(), &wanted, SHOWN).map(|it| it.what)
    };
    assert_eq!(found("192.168.10.100/24", None), None);
    assert_eq!(found("fd00::100", None), None);
    let outside = "10.0.0.1 is in no subnet of this node, which has 192.168.10.11/24, fd00::11/64";
    assert_eq!(found("10.0.0.1/24", None).as_deref(), Some(outside));
    assert_eq!(found("10.0.0.1/24", Some("eth0")), None);
    assert_eq!(found("10.0.0.1/24", Some("eth1")), None);
    assert_eq!(found("10.0.0.1/24", Some("eth2")).as_deref(), Some("there is no interface eth2"));
    let used = "it already has the address 192.168.10.11";
    assert_eq!(found("192.168.10.11/24", Some("eth0")).as_deref(), Some(used));
}
