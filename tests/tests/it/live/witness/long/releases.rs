//! A member of release 0.4, which ignores the witness in the configuration.

use std::fs;
use std::path::PathBuf;

use lab::Witnessed;
use lab::old_release::built;

use crate::live::keys;
use crate::live::witness::{REFUSED, is_quorate, running};

fn old_programs() -> PathBuf {
    built("0.4.0").programs
}

#[test]
#[ignore = "root"]
fn the_command_adds_no_witness_beside_an_older_member() {
    let old = old_programs();
    let mut lab = keys::start(2);
    lab.kill(1);
    keys::install(&mut lab, 1, &old);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    let ran = keys::cluster(&lab, "witness add http://iscsi1:5406/pair", u32::MAX);
    assert_ne!(ran.code, Some(0), "{ran:?}");
    assert!(ran.stdout.contains("iscsi2: this witness needs release 0.5"), "{ran:?}");
    lab.shows(&[0, 1], "the first version", |it| it.config_version == 1);
}

#[test]
#[ignore = "root"]
fn a_reload_adds_no_witness_beside_an_older_member() {
    let old = old_programs();
    let witness = "<witness url=\"@URL@\"/>";
    let conf = Witnessed::conf(2, "", "").replace(witness, "");
    let mut site = Witnessed::new(&conf, 2);
    site.lab.install(1, &old);
    (0..2).for_each(|host| site.lab.start(host, &[]));
    site.lab.agree(&[0, 1]);
    let file = site.lab.home(0).config();
    let first = fs::read_to_string(file).expect("the test owns it");
    let end = format!("{}</cluster>", witness.replace("@URL@", &site.url()));
    let second = first.replace("version=\"1", "version=\"2").replace("</cluster>", &end);
    fs::write(file, second).expect("the test owns it");
    let ran = site.lab.run(0, "cman_tool version -r");
    assert!(ran.stderr.contains("on all members: upgrade iscsi2 first"), "{ran:?}");
    site.lab.shows(&[0, 1], "the first version", |it| it.config_version == 1);
}

#[test]
#[ignore = "root"]
fn a_downgraded_node_gives_no_second_quorate_side() {
    let old = old_programs();
    let mut site = running(2);
    // A downgrade leaves the package of the vote program installed.
    site.kill(1);
    site.until_current(&[0]);
    site.start_vote(1);
    site.lab.install(1, &old);
    site.lab.start(1, &[]);
    site.until_current(&[0, 1]);
    site.partition([&[0], &[1]]);
    (0..2).for_each(|host| site.lab.agree(&[host]));
    let (winner, loser) = if is_quorate(&site, 0) { (0, 1) } else { (1, 0) };
    site.until_current(&[winner]);
    site.until_logged(loser, REFUSED);
    assert!(!is_quorate(&site, loser), "{}", site.logs());
    site.join();
    site.until_current(&[0, 1]);

    // Without that program, the older node never continues alone.
    site.kill_vote(1);
    site.partition([&[0], &[1]]);
    site.until_current(&[0]);
    site.lab.agree(&[1]);
    assert!(!is_quorate(&site, 1), "{}", site.lab.log(1));
    site.join();
    site.lab.agree(&[0, 1]);
    site.lab.shows(&[0, 1], "a quorum", |it| it.quorum.quorate);

    // The first host stays current when it leaves, and could start alone.
    site.shell(0, "cman_tool leave remove");
    site.lab.agree(&[1]);
    assert!(!is_quorate(&site, 1), "{}", site.lab.log(1));
}
