use super::*;

/// A temporary directory, removed at the end of the test.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Self {
        let dir = std::env::temp_dir().join(format!("clusterd-{name}-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a temporary directory");
        Self(dir)
    }

    fn store(&self) -> Store {
        Store::new(&self.0.join("lib"), node())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Reads the ring sequence, and requires that the file is intact.
fn found(store: &Store) -> RingSeq {
    let (seq, lost) = store.ring_seq(Duration::ZERO);
    assert!(lost.is_none(), "{lost:?}");
    seq
}

fn node() -> NodeId {
    NodeId::new(7).expect("positive")
}

#[test]
fn a_stored_ring_sequence_is_read_back() {
    let scratch = Scratch::new("found");
    assert_eq!(found(&scratch.store()), RingSeq::new(0));
    scratch.store().store_ring_seq(RingSeq::new(748)).expect("writable");
    assert_eq!(found(&scratch.store()), RingSeq::new(748));
    let content = fs::read_to_string(scratch.0.join("lib/ringid_7")).expect("the file exists");
    assert_eq!(content, "748\n");
}

#[test]
fn a_damaged_ring_sequence_is_replaced_by_a_higher_one_from_the_clock() {
    let scratch = Scratch::new("torn");
    let store = scratch.store();
    store.store_ring_seq(RingSeq::new(748)).expect("writable");
    let contents: [&[u8]; 9] = [
        b"",
        b"\n",
        b"748",
        b"+748\n",
        b"748\nand more\n",
        b"9999999999999999999\n",
        b"99999999999999999999\n",
        b"00000000000000000000000000000000000007\n",
        b"\xff\xfe\n",
    ];
    let wall = Duration::from_secs(1_800_000_000);
    for content in contents {
        fs::write(&store.ring, content).expect("writable");
        let (seq, lost) = store.ring_seq(wall);
        let text = lost.expect("not a sequence").to_string();
        assert!(text.contains("ringid_7 holds"), "{text}");
        assert!(seq > RingSeq::new(1_000_000_000) && seq < RingSeq::MAX, "{seq}");
        assert!(store.ring_seq(wall + Duration::from_secs(1)).0 > seq);
    }
}

#[test]
fn space_for_the_next_ring_sequence_is_reserved() {
    let scratch = Scratch::new("full");
    let store = scratch.store();
    for seq in [8, 1_000, 12_000] {
        store.store_ring_seq(RingSeq::new(seq)).expect("writable");
        assert_eq!(found(&store), RingSeq::new(seq));
        // The file beside it is overwritten by the next number.
        let spare = fs::metadata(store.ring.with_extension("new")).expect("the file exists");
        assert!(spare.len() > 0);
    }
}

#[test]
fn a_partial_file_left_by_a_crash_is_ignored() {
    let scratch = Scratch::new("crash");
    let store = scratch.store();
    store.store_ring_seq(RingSeq::new(8)).expect("writable");
    fs::write(store.ring.with_extension("new"), b"1").expect("writable");
    assert_eq!(found(&store), RingSeq::new(8));
    store.store_ring_seq(RingSeq::new(12)).expect("writable");
    assert_eq!(found(&store), RingSeq::new(12));
}

#[test]
fn boot_epochs_increase_despite_clock_steps_and_lost_files() {
    let scratch = Scratch::new("boot");
    let store = scratch.store();
    let second = 1_000_000_000;
    let boots = [100 * second, 50 * second, 50 * second, 200 * second].map(|nanos| {
        let (boot, lost) = store.next_boot(Duration::from_nanos(nanos), 0xabcd);
        assert!(lost.is_none(), "{lost:?}");
        store.store_boot(boot).expect("writable");
        let stored = read(&store.boot(), u64::MAX).expect("readable").expect("stored");
        assert!(stored >= boot + (1 << 16), "renewals of this epoch are covered");
        boot
    });
    assert!(boots.is_sorted_by(|one, next| one < next), "{boots:?}");
    assert!(boots.iter().all(|boot| boot & 0xffff_ffff == 0xabcd), "{boots:x?}");
    fs::write(store.dir.join("boot"), b"").expect("writable");
    let (boot, lost) = store.next_boot(Duration::from_secs(300), 0xabcd);
    assert!(boot > boots[3] && lost.is_some(), "{boot}, {lost:?}");
}

#[test]
fn a_directory_that_cannot_be_created_is_named() {
    let scratch = Scratch::new("dir");
    fs::write(scratch.0.join("file"), b"").expect("writable");
    let store = Store::new(&scratch.0.join("file/lib"), node());
    let error = store.store_ring_seq(RingSeq::new(4)).expect_err("not a directory");
    assert!(error.to_string().contains("file/lib"), "{error}");
}

#[tokio::test]
async fn the_highest_ring_sequence_remains_stored() {
    let scratch = Scratch::new("newest");
    let mut disk = Disk::new(Some(scratch.store()));
    for seq in [4, 12, 8] {
        disk.store(RingSeq::new(seq));
    }
    while disk.stored().await < RingSeq::new(12) {}
    assert_eq!(found(&scratch.store()), RingSeq::new(12));
    assert_eq!(disk.trouble(), None);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_failed_write_is_retried_until_it_succeeds() {
    let scratch = Scratch::new("refused");
    let in_the_way = scratch.0.join("lib");
    fs::write(&in_the_way, b"").expect("writable");
    let mut disk = Disk::new(Some(scratch.store()));
    disk.store(RingSeq::new(4));
    let soon = tokio::time::timeout(Duration::from_millis(300), disk.stored()).await;
    assert!(soon.is_err(), "{soon:?}");
    let trouble = disk.trouble().expect("a problem");
    assert!(trouble.contains("stays out of the cluster"), "{trouble}");
    fs::remove_file(&in_the_way).expect("writable");
    assert_eq!(disk.stored().await, RingSeq::new(4));
    assert_eq!(disk.trouble(), None);
}

#[test]
fn an_embedded_node_detects_each_changed_bit() {
    let (dir, wall) = (Scratch::new("checked"), Duration::from_secs(1_800_000_000));
    let store = Store::checked(&dir.0, node());
    store.store_ring_seq(RingSeq::new(1234)).unwrap();
    assert!(matches!(store.ring_seq(wall), (seq, None) if seq.get() == 1234));
    let content = fs::read(&store.ring).unwrap();
    for bit in 0..8 * content.len() {
        let mut changed = content.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        fs::write(&store.ring, changed).unwrap();
        assert!(store.ring_seq(wall).1.is_some(), "bit {bit}");
    }
}
