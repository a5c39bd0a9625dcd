use super::*;

const POLL: Duration = Duration::from_millis(500);

#[test]
fn each_poll_extends_the_deadline_by_one_timeout() {
    let mut device = Device::default();
    device.register("d", Votes::new(2)).expect("no other device");
    assert_eq!((device.votes(), device.deadline()), (Votes::ZERO, None));
    let now = Instant::ORIGIN;
    device.poll(now, true, POLL).expect("registered");
    assert_eq!((device.votes(), device.deadline()), (Votes::new(2), Some(now + POLL)));
    device.poll(now + POLL / 2, true, POLL).expect("registered");
    assert!(!device.has_timed_out(now + POLL));
    assert!(device.has_timed_out(now + POLL + POLL / 2));
    assert_eq!(device.registered().and_then(|it| it.alive_since), Some(now));
    assert!(device.lose());
    assert!(!device.lose(), "only the first call reports the loss");
    assert_eq!((device.votes(), device.deadline()), (Votes::ZERO, None));
}

#[test]
fn device_names_have_a_maximum_length() {
    let mut device = Device::default();
    let max = MAX_DEVICE_NAME;
    assert_eq!(device.register("", Votes::ONE), Err(DeviceRefused::Name { size: 0, most: max }));
    assert!(device.register(&"x".repeat(max), Votes::ONE).is_ok());
}
