use super::*;

const V4: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const V6: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

#[test]
fn article_cluster_has_its_published_id_and_address() {
    let id = shift_hash("iscsicluster");
    assert_eq!(id, 46516);
    assert_eq!(group(id, V4).to_string(), "239.192.181.106");
}

/// Name, default hash, IPv4 address, IPv6 address, FNV hash, IPv4 address for the FNV hash.
const TABLE: [(&str, u16, &str, &str, u16, &str); 8] = [
    ("iscsicluster", 46516, "239.192.181.106", "ff15::b5b4", 42476, "239.192.165.146"),
    ("RHCluster", 41524, "239.192.162.214", "ff15::a234", 26061, "239.192.101.51"),
    ("alpha", 3169, "239.192.12.109", "ff15::c61", 12320, "239.192.48.80"),
    ("cluster", 13364, "239.192.52.104", "ff15::3434", 63628, "239.192.248.133"),
    ("mycluster", 56756, "239.192.221.146", "ff15::ddb4", 65461, "239.192.255.181"),
    ("cluster1", 26777, "239.192.104.2", "ff15::6899", 53623, "239.192.209.73"),
    ("test", 1678, "239.192.6.148", "ff15::68e", 56885, "239.192.222.20"),
    ("a", 97, "239.192.0.97", "ff15::61", 52512, "239.192.205.237"),
];

#[test]
fn ids_and_addresses_are_those_of_cman() {
    for (name, shift, v4, v6, fnv, fnv_v4) in TABLE {
        assert_eq!(shift_hash(name), shift, "{name}");
        assert_eq!(group(shift, V4).to_string(), v4, "{name}");
        assert_eq!(group(shift, V6).to_string(), v6, "{name}");
        assert_eq!(fnv_hash(name), fnv, "{name}");
        assert_eq!(group(fnv, V4).to_string(), fnv_v4, "{name}");
    }
}

/// Measured with a running CMAN.
#[test]
fn long_names_have_the_ids_of_cman() {
    assert_eq!(shift_hash("abcdefghijklmno"), 65423);
    assert_eq!(shift_hash("abcdefghijklmnop"), 65422);
}

#[test]
fn bytes_above_127_count_as_negative() {
    // 0xc3 is -61 and 0xa9 is -87: -61 * 2 - 87 = -209.
    assert_eq!(shift_hash("é"), 0xff2f);
}

#[test]
fn key_of_a_name_ends_with_one_to_four_zeros() {
    for (name, length) in [("a", 4), ("abc", 4), ("abcd", 8), ("elevenbytes", 12)] {
        assert_eq!(name_key(name).len(), length, "{name}");
    }
    assert_eq!(name_key("iscsicluster"), b"iscsicluster\0\0\0\0");
}

fn with_uuid(attribute: &str) -> Result<crate::Configuration, Vec<crate::Problem>> {
    let text =
        crate::cluster::tests::text("").replacen(" name=", &format!(" {attribute} name="), 1);
    crate::load::configuration("f", text.as_bytes())
}

#[test]
fn uuid_is_32_hexadecimal_digits() {
    let text = "00c2db7f273044e75b5d427f56e1fbee";
    let uuid = with_uuid(&format!("uuid=\"{text}\"")).unwrap().cluster.uuid;
    assert_eq!(uuid.unwrap().to_string(), text);
    assert_eq!(with_uuid("").unwrap().cluster.uuid, None);
    for wrong in [&text[1..], &"0".repeat(32), &text.replacen('0', "+", 1), &format!("0{text}")] {
        assert!(with_uuid(&format!("uuid=\"{wrong}\"")).is_err(), "{wrong}");
    }
}

#[test]
fn a_running_cluster_cannot_add_change_or_drop_its_uuid() {
    let attributes = [format!("uuid=\"{}\"", Uuid(1)), format!("uuid=\"{}\"", Uuid(2))];
    let all = [&attributes[0], &attributes[1], ""].map(|it| with_uuid(it).unwrap());
    for (old, new) in all.iter().flat_map(|old| all.iter().map(move |new| (old, new))) {
        let is_refused = !crate::diff::restart_needed(old, new, None).is_empty();
        assert_eq!(is_refused, old.cluster.uuid != new.cluster.uuid);
    }
}
