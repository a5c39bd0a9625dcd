//! A promotable clone fails over at each stage of a rolling upgrade of all daemons.

use std::fs;
use std::path::Path;

use lab::old_release::former;
use lab::programs;

use crate::live::services::promotion::{Site, with_site};

/// Chooses the programs of the next boot of a host.
fn install(site: &Site<'_>, host: usize, programs: &Path) {
    let file = site.lab.home(host).dir().join("environment");
    let text = fs::read_to_string(&file).expect("the lab owns it");
    let text = format!("{text}export PATH='{}':$PATH\n", programs.display());
    fs::write(file, text).expect("the lab owns it");
}

/// Crashes a host, which the fencing boots again. Returns the promotions until `primary` is
/// healthy.
#[track_caller]
fn reboot(site: &Site<'_>, host: usize, primary: usize) -> Vec<String> {
    let boot_id = site.lab.home(host).dir().join("boot-id");
    let before = fs::read_to_string(&boot_id).expect("it has booted");
    site.actions();
    let _ = site.rack.crash(host);
    site.until(primary, &format!("! grep {} {}", before.trim(), boot_id.display()));
    site.until(host, "test $(clustat | grep -c 'Online.*rgmanager') = 3");
    site.until_healthy(primary);
    site.actions().into_iter().filter(|it| it.starts_with("promote")).collect()
}

#[track_caller]
fn fail_over(site: &Site<'_>, from: usize) {
    assert_eq!(reboot(site, from, 1 - from), [format!("promote iscsi{}", 2 - from)]);
}

#[track_caller]
fn upgrade(site: &Site<'_>, host: usize, primary: usize) {
    let has_register = || site.lab.connect(host).expect("it runs").register("").is_ok();
    assert!(!has_register());
    install(site, host, &programs());
    assert_eq!(reboot(site, host, primary), [""; 0]);
    assert!(has_register());
}

#[test]
#[ignore = "root"]
fn a_clone_fails_over_before_during_and_after_an_upgrade() {
    let former = former();
    with_site(true, |site| {
        (0..3).for_each(|host| install(site, host, &former.programs));
        site.rack.on(&[0, 1, 2]);
        site.until(0, "clustat | grep 'service:db .* started' && cluster service move db iscsi1");
        site.until_healthy(0);
        fail_over(site, 0);

        upgrade(site, 0, 1);
        fail_over(site, 1);
        fail_over(site, 0);
        upgrade(site, 2, 1);
        site.ok(0, "cluster service move db iscsi1");
        site.until_healthy(0);
        upgrade(site, 1, 0);

        for host in 0..2 {
            let records = site.lab.home(host).dir().join("lib/promotions.json");
            site.until(host, &format!("grep '\"mark\"' {}", records.display()));
        }
        site.until_healthy(0);
        fail_over(site, 0);
        fail_over(site, 1);
    });
}
