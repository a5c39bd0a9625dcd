use alloc::string::ToString;

use super::*;

#[test]
fn a_probe_and_its_answer_announce_the_software() {
    let newer = Software {
        release: Release { major: 3, minor: 1, patch: 4 },
        features: Features(0x8000_0001),
    };
    assert_eq!(Software::from_probe(newer.probe_nonce()), Some(newer));
    assert_eq!(Software::from_answer(newer.answer_nonce()), Some(newer));
    assert_eq!(Software::from_probe(newer.answer_nonce()), None);
}

#[test]
fn an_unchanged_nonce_identifies_the_first_release() {
    let echoed = Software::from_answer(Software::OWN.probe_nonce());
    assert_eq!(echoed.map(|it| it.release.to_string()).as_deref(), Some("0.1.0"));
}

#[test]
fn ordinary_nonces_announce_nothing() {
    for nonce in [0, 1, 4_711, (1 << 56) - 1] {
        assert_eq!(
            (Software::from_probe(nonce), Software::from_answer(nonce)),
            (None, None),
            "{nonce}"
        );
    }
}

#[test]
fn the_announcement_has_all_nine_bits() {
    assert_eq!(Software::OWN.probe_nonce() & 0x1ff, 0x1ff);
}
