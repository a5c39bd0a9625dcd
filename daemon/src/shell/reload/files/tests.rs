use std::os::unix::fs::PermissionsExt;

use clap::Parser;
use testbed::scratch::Scratch;

use super::*;

fn text(version: u64) -> Vec<u8> {
    format!(
        "<cluster name=\"c\" config_version=\"{version}\"><clusternodes>\
         <clusternode name=\"a\" nodeid=\"1\"/></clusternodes></cluster>\n"
    )
    .into_bytes()
}

fn config_file(version: u64) -> (Scratch, ConfigFile) {
    let scratch = Scratch::new("reload-files").expect("writable");
    let path = scratch.path().join("cluster.conf");
    fs::write(&path, text(version)).expect("writable");
    (scratch, ConfigFile::new(&path))
}

fn names(scratch: &Scratch) -> Vec<String> {
    let entries = fs::read_dir(scratch.path()).expect("the file exists").flatten();
    let mut names: Vec<String> =
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

#[test]
fn activation_replaces_the_file_and_keeps_a_backup() {
    let (scratch, file) = config_file(5);
    let mode = fs::Permissions::from_mode(0o640);
    fs::set_permissions(file.path(), mode).expect("writable");
    file.stage(6, &text(6)).expect("writable");
    assert_eq!(file.read().ok(), Some(text(5)));
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.6.new"]);
    file.activate(6, &text(6), 5, &text(5)).expect("staged");
    assert_eq!(file.read().ok(), Some(text(6)));
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.5"]);
    let kept = fs::read(scratch.path().join("cluster.conf.5")).expect("a backup");
    assert_eq!(kept, text(5));
    let mode = file.path().metadata().expect("the file exists").permissions().mode();
    assert_eq!(mode & 0o777, 0o640);
    // Activation is idempotent.
    file.activate(6, &text(6), 5, &text(5)).expect("no change");
    assert_eq!(file.read().ok(), Some(text(6)));
}

#[test]
fn a_backup_is_kept_if_the_operator_edited_the_file_in_place() {
    let (scratch, file) = config_file(6);
    file.stage(6, &text(6)).expect("writable");
    file.activate(6, &text(6), 5, &text(5)).expect("writable");
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.5"]);
    let kept = fs::read(scratch.path().join("cluster.conf.5")).expect("a backup");
    assert_eq!(kept, text(5));
}

#[test]
fn a_missing_staged_file_is_written_at_activation() {
    let (_scratch, file) = config_file(5);
    file.stage(6, &text(6)).expect("writable");
    file.unstage(6);
    file.activate(6, &text(6), 5, &text(5)).expect("writable");
    assert_eq!(file.read().ok(), Some(text(6)));
}

#[test]
fn the_target_of_a_symbolic_link_is_replaced() {
    let (scratch, file) = config_file(5);
    let link = scratch.path().join("link.conf");
    std::os::unix::fs::symlink(file.path(), &link).expect("writable");
    let linked = ConfigFile::new(&link);
    linked.stage(6, &text(6)).expect("writable");
    linked.activate(6, &text(6), 5, &text(5)).expect("staged");
    assert!(link.is_symlink());
    assert_eq!(file.read().ok(), Some(text(6)));
    // The link gets another target.
    let other = scratch.path().join("other.conf");
    fs::write(&other, text(7)).expect("writable");
    fs::remove_file(&link).expect("writable");
    std::os::unix::fs::symlink(&other, &link).expect("writable");
    assert_eq!(linked.read().ok(), Some(text(7)));
    linked.activate(8, &text(8), 7, &text(7)).expect("writable");
    assert_eq!(
        [file.read().ok(), ConfigFile::new(&other).read().ok()],
        [Some(text(6)), Some(text(8))]
    );
}

#[test]
fn the_number_of_backups_is_limited_and_other_files_are_kept() {
    let (scratch, file) = config_file(1);
    for name in ["cluster.conf.old", "cluster.conf.bak.3", "other.conf.2"] {
        fs::write(scratch.path().join(name), "mine").expect("writable");
    }
    for version in 2..=60 {
        let old = version - 1;
        file.activate(version, &text(version), old, &text(old)).expect("writable");
    }
    let numbered = |kept: &[String]| {
        let versions = kept.iter().filter_map(|name| name.strip_prefix("cluster.conf."));
        let mut versions: Vec<u64> = versions.filter_map(|it| it.parse().ok()).collect();
        versions.sort_unstable();
        versions
    };
    let kept = names(&scratch);
    assert_eq!(numbered(&kept), (10..60).collect::<Vec<_>>());
    for name in ["cluster.conf.old", "cluster.conf.bak.3", "other.conf.2"] {
        assert!(kept.contains(&name.to_owned()), "{kept:?}");
    }
}

#[test]
#[ignore = "slow"]
fn large_backups_are_removed_earlier() {
    let (scratch, file) = config_file(1);
    let large = |version| [text(version), vec![b' '; MAX_TEXT_LEN - 1000]].concat();
    file.activate(2, &large(2), 1, &text(1)).expect("writable");
    for version in 3..=20 {
        file.activate(version, &large(version), version - 1, &large(version - 1))
            .expect("writable");
    }
    let kept = names(&scratch).len() - 1;
    assert_eq!(kept, MIN_KEPT);
    file.activate(21, &text(21), 20, &large(20)).expect("writable");
    for version in 22..=29 {
        file.activate(version, &text(version), version - 1, &text(version - 1)).expect("writable");
    }
    let kept = names(&scratch).len() - 1;
    assert!(kept > MIN_KEPT, "small texts leave room for older ones: {kept}");
}

#[test]
fn staged_versions_are_found_after_a_restart_and_partial_ones_deleted() {
    let (scratch, file) = config_file(5);
    assert_eq!(file.left_behind(5), []);
    for version in [4, 6, 7] {
        file.stage(version, &text(version)).expect("writable");
    }
    let part = scratch.path().join("cluster.conf.9.new");
    fs::write(part, &text(9)[..40]).expect("writable");
    let lie = scratch.path().join("cluster.conf.8.new");
    fs::write(lie, text(7)).expect("writable");
    let found = file.left_behind(5);
    let edition = |version| Edition { version, digest: Digest::of(&text(version)) };
    assert_eq!(found, [edition(6), edition(7)]);
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.6.new", "cluster.conf.7.new"]);
}

#[test]
fn an_unusable_file_is_refused_by_name() {
    let (_scratch, file) = config_file(5);
    fs::write(file.path(), vec![b' '; MAX_TEXT_LEN + 1]).expect("writable");
    let error = file.read().expect_err("too large").to_string();
    assert!(error.contains("cluster.conf: it has 1048577 bytes, at most 1048576"), "{error}");
    fs::remove_file(file.path()).expect("writable");
    let error = file.read().expect_err("no file").to_string();
    assert!(error.starts_with("cannot read the configuration"), "{error}");
    let nowhere = ConfigFile::new(Path::new("/proc/nowhere/cluster.conf"));
    let error = nowhere.stage(6, b"x").expect_err("not writable").to_string();
    assert!(error.starts_with("cannot create /proc/nowhere/cluster.conf.6.new"), "{error}");
}

/// File mode of a configuration file or of a file beside it.
fn mode(path: &Path) -> u32 {
    path.metadata().expect("the file exists").permissions().mode() & 0o777
}

#[test]
fn a_copy_of_the_ldap_configuration_is_private_and_keeps_a_backup() {
    let scratch = Scratch::new("reload-files").expect("writable");
    let lib = scratch.path().display().to_string();
    let options = Options::parse_from(["clusterd", "--loader=ldap", "--lib-dir", &lib]);
    let file = ConfigFile::of(&options);
    file.adopt(5, &text(5)).expect("writable");
    assert_eq!(file.read().ok(), Some(text(5)));
    assert_eq!(names(&scratch), ["cluster.conf"]);
    // Even if the mode was changed in the meantime.
    let path = scratch.path().join("cluster.conf");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("writable");
    fs::write(scratch.path().join("cluster.conf.6.new"), "torn").expect("writable");
    file.adopt(6, &text(6)).expect("writable");
    assert_eq!(file.read().ok(), Some(text(6)));
    assert_eq!(names(&scratch), ["cluster.conf", "cluster.conf.5"]);
    assert_eq!(mode(&path), 0o600);
    file.adopt(6, &text(6)).expect("no change");
    file.stage(7, &text(7)).expect("writable");
    assert_eq!(mode(&scratch.path().join("cluster.conf.7.new")), 0o600);
    assert_eq!(file.left_behind(6).len(), 1, "accepted, and remembered at the next start");
}

#[test]
fn only_texts_with_a_secret_lose_the_permissions_of_others() {
    let (scratch, file) = config_file(5);
    let with = |version, element: &str| {
        let text = String::from_utf8(text(version)).expect("it is text");
        text.replace("</cluster>", &format!("{element}</cluster>")).into_bytes()
    };
    let path = |name: &str| scratch.path().join(name);
    let mode = |name: &str| path(name).metadata().expect("the file exists").mode() & 0o777;
    for (name, text) in [
        ("cluster.conf", text(5)),
        ("cluster.conf.4", with(4, "<!-- passwd='a' -->")),
        ("cluster.conf~", with(3, "<run command='redis-cli -a b save'")),
    ] {
        fs::write(path(name), text).expect("writable");
        fs::set_permissions(path(name), fs::Permissions::from_mode(0o644)).expect("it is ours");
    }
    let secret = with(6, "<fencedevice passwd='c'/>");
    file.stage(6, &secret).expect("writable");
    assert_eq!(mode("cluster.conf.6.new"), 0o640);
    file.activate(6, &secret, 5, &text(5)).expect("staged");
    let modes = ["cluster.conf", "cluster.conf.5", "cluster.conf.4", "cluster.conf~"].map(mode);
    assert_eq!(modes, [0o640, 0o644, 0o640, 0o640]);
}
