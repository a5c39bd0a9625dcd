use std::time::Duration;

use super::Watch;
use crate::order::Layout;
use crate::plan::RateLimit;
use crate::plan::tests::plan;

const fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[test]
fn checks_are_scheduled_by_interval_and_depth() {
    let plan = plan(
        "<service name=\"s\"><fs name=\"f\" device=\"/d\" mountpoint=\"/m\"/>\
         <ip address=\"10.0.0.1\"/></service>",
    );
    let layout = Layout::new(&plan.services[0].root);
    let mut watch = Watch::new(&layout, at(100));
    assert_eq!((watch.next(&layout, at(100)), watch.due(&layout, at(119))), (at(20), vec![]));
    assert_eq!(watch.due(&layout, at(120)), [(2, 0)]);
    assert_eq!(watch.next(&layout, at(120)), at(10));
    assert_eq!(watch.due(&layout, at(130)), [(1, 10)]);
    // A deeper check replaces the other ones that are due.
    assert_eq!(watch.due(&layout, at(160)), [(1, 20), (2, 0)]);
    assert_eq!(watch.due(&layout, at(160)), []);
    watch.without.insert("ip:10.0.0.1".into(), "gone".into());
    assert_eq!(watch.due(&layout, at(189)), []);
    assert_eq!(watch.next(&layout, at(189)), at(1));
    watch.expire();
    assert!(matches!(watch.due(&layout, at(189))[..], [(1, _)]));
    assert_eq!(watch.due(&layout, at(189)), []);
}

#[test]
fn old_failures_no_longer_count() {
    let bound = RateLimit { most: 2, within: at(10) };
    let mut watch = Watch::default();
    assert!(
        !watch.ignores("x", RateLimit::default(), at(1))
            && watch.restarts("x", RateLimit::default(), at(1))
    );
    let ignored = [1, 2, 3, 4, 5].map(|second| watch.ignores("x", bound, at(second)));
    assert_eq!(ignored, [true, true, false, true, true]);
    assert!(watch.ignores("x", bound, at(20)), "old failures no longer count");
    assert!(watch.restarts("x", bound, at(5)), "restarts are counted separately");
}
