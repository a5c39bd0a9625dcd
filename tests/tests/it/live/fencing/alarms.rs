//! Warnings about fence devices that would fail.

use std::fs;
use std::time::{Duration, Instant};

use lab::power::Rack;

use super::{QUICK, SWITCH, all_in, conf, lab, method, until};

#[test]
#[ignore = "root"]
fn an_alarm_ends_when_a_check_succeeds() {
    let methods = [1, 2].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let lab = lab(&conf(&methods, SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.set_device(Some("fails=1"));
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    let _ = until(&lab, 0, "the broken device is reported", |domain| domain.warnings().len() == 2);
    rack.set_device(None);
    let agents = lab.scratch().join("rack");
    let checked = lab.run(0, &format!("PATH={}:$PATH fence_tool check", agents.display()));
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let reported = Instant::now();
    let (_, ended) = until(&lab, 1, "the alarm ends", |domain| domain.warnings().is_empty());
    assert!(ended - reported < Duration::from_secs(6), "only the next check of fenced ended it");
}

#[test]
#[ignore = "root"]
fn an_alarm_ends_when_the_configuration_is_corrected() {
    let methods = [1, 2].map(|id| method("switch", &format!("port=\"iscsi{id}\"")));
    let [first, _] = &methods;
    let lab = lab(&conf(&[first.clone(), String::new()], SWITCH, QUICK));
    let rack = Rack::new(&lab);
    rack.on(&[0, 1]);
    all_in(&lab, 2);
    let _ = until(&lab, 1, "the missing method is reported", |domain| {
        domain.warnings().iter().any(|it| it.contains("iscsi2") && it.contains("no fence method"))
    });
    // The test of the new device does not end before this test does.
    rack.set_device(Some("lasts=90"));
    let corrected = conf(&methods, SWITCH, QUICK).replace("_version=\"1\"", "_version=\"2\"");
    fs::write(lab.home(0).config(), corrected).expect("the file is writable");
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let _ = until(&lab, 1, "the alarm ends", |domain| domain.warnings().is_empty());
}
