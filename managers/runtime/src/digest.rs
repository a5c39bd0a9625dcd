//! Short names for long texts, equal on all nodes and in all releases. This is FNV-1a with 64 bits,
//! which does not resist an attacker.

#[must_use]
pub fn of(text: &str) -> u64 {
    let add = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, add)
}

#[test]
fn it_matches_the_reference_vectors() {
    assert_eq!([of("a"), of("foobar")], [0xaf63_dc4c_8601_ec8c, 0x8594_4171_f739_67e8]);
}
