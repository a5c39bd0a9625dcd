//! Running services whose resources follow a new configuration.

use super::WWW;
use super::modes::{configure, maintain, new};
use crate::machine::Services;
use crate::machine::promotion::Message;

/// The owner has read the active configuration, and still has to change these services.
fn report_changes(services: &mut Services, names: &[String]) {
    let report = services.due_changes(1, services.policies().version, names.iter(), [].into());
    services.on_message(1, Message::Changes(report.expect("the report is new"), 4));
}

#[test]
fn a_change_is_pending_until_the_owner_has_applied_it() {
    let progress = |services: &Services| (services.may_change(WWW), services.is_changing(WWW));
    let mut services = new();
    report_changes(&mut services, &[]);
    configure(&mut services, |_| {});
    assert_eq!(progress(&services), (true, false), "the owner has not read the new version");
    report_changes(&mut services, &[WWW.to_owned()]);
    assert_eq!(progress(&services), (true, true));
    report_changes(&mut services, &[]);
    assert_eq!(progress(&services), (false, false));
    maintain(&mut services, true);
    assert_eq!(progress(&services), (false, false), "no change is applied during maintenance");
}
