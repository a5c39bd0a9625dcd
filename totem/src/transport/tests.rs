use super::*;
use crate::seal::ClusterKey;

/// Counts the renewals of the epoch.
#[derive(Default)]
struct Renewals(usize);

impl Network for Renewals {
    fn multicast(&mut self, _: LinkSet, write: impl FnOnce(&mut BytesMut)) {
        write(&mut BytesMut::new());
    }

    fn unicast(&mut self, _: usize, _: Target, _: &[u8]) {}

    fn random(&mut self, _: Instant) -> [u8; epoch::RENEWAL] {
        self.0 += 1;
        [0; epoch::RENEWAL]
    }
}

#[test]
fn the_first_packet_after_each_pause_has_a_new_epoch() {
    let me = NodeId::new(1).expect("not zero");
    let seal = Seal::new(ClusterKey::new(b"secret").expect("not empty"), 1, me, 1 << 32);
    let mut transport = Transport::new(Links::new(Paths::new(me, 0, 1428)), seal);
    let mut network = Renewals::default();
    for (millis, renewals) in [(1, 0), (19, 0), (38, 0), (58, 1), (59, 1), (500, 2), (600, 3)] {
        transport.set_time(Instant::ORIGIN + Duration::from_millis(millis));
        transport.send(Destination::Everyone, b"packet", Attempt::FIRST, &mut network);
        assert_eq!(network.0, renewals, "at {millis} ms");
    }
}
