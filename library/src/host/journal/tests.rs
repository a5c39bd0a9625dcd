//! Which contents of the file count as damage.

use fastrand::Rng;

use super::*;
use crate::host::files::Directory;
use crate::host::files::volatile::Volatile;

const SMALL: usize = 8 * BLOCK;

/// The content of a journal of generation 5 after these writes.
fn content(write: impl FnOnce(&mut Journal) -> io::Result<()>) -> Vec<u8> {
    let dir = Volatile::default();
    let mut journal =
        Journal::new(Box::new(dir.open("it").unwrap()), SMALL, NO_GENERATION).unwrap();
    journal.restart(5).and_then(|()| write(&mut journal)).unwrap();
    dir.after_power_failure(1.0, &mut Rng::with_seed(0)).remove("it").unwrap()
}

#[test]
fn a_torn_record_is_no_damage_and_a_changed_bit_is() {
    let payload = vec![7; BLOCK];
    let whole = content(|journal| journal.append(&payload));
    assert_eq!(recover(&whole, SMALL, 5), (vec![payload.into()], None));
    let torn = [&whole[..2 * BLOCK], &content(|_| Ok(()))[2 * BLOCK..]].concat();
    assert_eq!(recover(&torn, SMALL, 5), (Vec::new(), None));
    for offset in [HEADER, BLOCK + HEADER] {
        let mut changed = whole.clone();
        changed[offset] ^= 1;
        assert!(recover(&changed, SMALL, 5).1.is_some(), "byte {offset}");
    }
}

#[test]
fn a_checkpoint_fits_the_database_before_and_after_it() {
    let announced = content(|journal| journal.announce(6));
    let damaged = [4, 5, 6].map(|generation| recover(&announced, SMALL, generation).1.is_some());
    assert_eq!(damaged, [true, false, false]);
}

#[test]
fn records_of_release_0_4_begin_at_the_next_block() {
    let payloads = [BLOCK - 16, BLOCK - 15, 1].map(|size| Bytes::from(vec![7; size]));
    let mut content = Vec::new();
    for payload in &payloads {
        let size = u32::try_from(payload.len()).unwrap();
        let fields = [&5_u64.to_le_bytes()[..], &size.to_le_bytes()].concat();
        let sum = crc32fast::hash(&[&fields[..], payload].concat());
        content.extend([&fields[..], &sum.to_le_bytes(), payload].concat());
        content.resize(content.len().next_multiple_of(BLOCK), 0);
    }
    content.resize(256 << 10, 0);
    assert_eq!(release_0_4::recover(&content, 5, true), (payloads.to_vec(), None));
}
