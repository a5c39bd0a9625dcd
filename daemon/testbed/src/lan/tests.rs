use super::*;

#[test]
fn the_hosts_file_lists_all_hosts() {
    let text = hosts_text(&["iscsi1".to_owned(), "iscsi2".to_owned()]);
    assert_eq!(text, "127.0.0.1 localhost\n192.168.10.11 iscsi1\n192.168.10.12 iscsi2\n");
}

#[test]
fn addresses_are_limited_to_the_maximum_number_of_hosts() {
    assert_eq!(address(MAX_HOSTS - 1), Ipv4Addr::new(192, 168, 10, 210));
    assert_eq!(address(usize::MAX), address(MAX_HOSTS));
}

#[test]
fn too_many_hosts_are_refused_before_any_is_created() {
    let names = vec!["x".to_owned(); MAX_HOSTS + 1];
    let error = Lan::new(&names, ETHERNET_MTU, Path::new("/nonexistent/hosts")).err();
    assert_eq!(
        error.map(|e| e.to_string()),
        Some("cannot make a network: 201 hosts, at most 200".to_owned())
    );
}
