//! The text of a `corosync.conf` gets a witness, and loses it again.

use super::*;

const TEXT: &str = "\
totem {
    version: 2
    config_version: 7
    cluster_name: web
    crypto_cipher: aes256
    crypto_hash: sha256
}
nodelist {
    node {
        ring0_addr: 10.0.0.1
        nodeid: 1
    }
    node {
        ring0_addr: 10.0.0.2
        nodeid: 2
    }
}
quorum {
    # device {
    provider: corosync_votequorum
    two_node: 1
}
";

#[test]
fn only_the_quorum_device_and_two_node_mode_change() {
    let read = |text: &str| configuration("corosync.conf", text.as_bytes()).unwrap();
    let address = Address::new("s3://b/p", Some("http://nas:9000"), Some("r")).unwrap();
    let qnetd = "    expected_votes: 3\n    device {\n        model: net\n        votes: 1\n\
                 net {\n            host: nas\n        }\n    }\n";
    for text in [TEXT.to_owned(), TEXT.replace("    two_node: 1\n", qnetd)] {
        let added = with_witness(&text, &read(&text), Some(&address));
        let conf = read(&added);
        assert_eq!(crate::cluster::witness::store::address(&conf), Some(address.clone()));
        assert_eq!((conf.cluster.voting.two_node, conf.cluster.voting.expected_votes), (false, 3));
        let removed = with_witness(&added, &conf, None);
        assert_eq!(removed.replace("    expected_votes: 2\n", ""), TEXT);
    }
    assert_eq!(with_next_version(TEXT), TEXT.replace("version: 7", "version: 8"));
}

#[test]
fn a_version_is_added_or_replaced() {
    let with = |line: &str| format!("totem {{\n    interface {{\n    }}\n{line}}}\n");
    for old in ["", "    config_version: 3\n"] {
        assert_eq!(with_version(&with(old), 9), with("    config_version: 9\n"));
    }
}
