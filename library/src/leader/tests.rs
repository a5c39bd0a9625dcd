//! The handle of a leader, and the limits of a lease.

use tokio::time::timeout;

use super::*;
use crate::testing::Simulation;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_leadership_is_over_at_its_end_and_never_returns() {
    Simulation::new(1).run(async |cluster| {
        let host = Arc::clone(&cluster.node(1).leases().table().host);
        let lasting = |time| Leader::new(Arc::clone(&host), 7, Some(host.now() + time));
        let ((expired, first), (ended, second)) = (lasting(Duration::ZERO), lasting(SECOND));
        assert!(ended.is_valid() && second.is_valid());
        second.end();
        for (leader, term) in [(expired, first), (ended, second)] {
            term.extend(host.now() + SECOND);
            assert!(!leader.is_valid() && !term.is_valid());
            assert_eq!(format!("{leader:?}"), "Leader { token: 7, .. }");
        }
    });
}

#[test]
fn a_lease_lasts_from_100_ms_to_one_day() {
    Simulation::new(1).run(async |cluster| {
        let node = cluster.node(1);
        for (millis, is_invalid) in
            [(99, true), (100, false), (86_400_000, false), (86_400_001, true)]
        {
            let call = node.lead("job", Safety::Lease(Duration::from_millis(millis)));
            let result = timeout(Duration::ZERO, call).await;
            assert_eq!(matches!(result, Ok(Err(Error::Invalid(_)))), is_invalid, "{millis} ms");
        }
    });
}
