use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use confdb::cluster::files::{Group, Pattern, Prefix};
use nix::mount::{MsFlags, mount, umount};

use super::*;
use crate::entry::{Kind, as_path};
use crate::history::VersionLog;
use crate::interruption::interrupt_after;
use crate::manifest::Manifest;
use crate::simulation::private_mounts;

/// The group `%root%/etc` in a directory of its own.
struct Host {
    root: PathBuf,
    store: Store,
}

impl Host {
    fn new(name: &str) -> Self {
        let root = std::env::temp_dir().join(format!("store-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&root);
        Self::at(root)
    }

    fn at(root: PathBuf) -> Self {
        fs::create_dir_all(root.join("etc")).unwrap();
        let path = root.to_str().unwrap().to_owned();
        let prefix = Prefix { name: "root".to_owned(), host: "*".to_owned(), path };
        let pattern = Pattern { path: "%root%/etc".to_owned(), include: true };
        let group = Group { patterns: vec![pattern], ..Group::default() };
        let backups = Backups { directory: root.join("backups"), generations: 2 };
        let rules = Rules::new(&group, &[prefix], "node");
        let mut store =
            Store::open(&root.join("state"), rules, backups, Options::default()).unwrap();
        store.rescan();
        Self { root, store }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.root.join("etc").join(name)
    }

    /// Installs the files of another host.
    fn take(&mut self, other: &mut Self, mode: Mode) -> Result<(), Refusal> {
        other.store.rescan();
        let entries = self.store.base().manifest.differences(&other.store.scan().manifest);
        let number = self.store.base().number + 1;
        let change = update("test", number, entries, mode);
        self.store.rescan();
        let _ = self.store.prepare(change, &mut Copier(other.store.scope().rules.clone()))?;
        self.store.commit()?;
        self.store.rescan();
        Ok(())
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.root);
    }
}

fn update(id: &str, number: u64, entries: Vec<Arc<Entry>>, mode: Mode) -> Update {
    Update::new(
        VersionLog { id: id.to_owned(), number, ..VersionLog::default() },
        entries,
        mode,
        "",
    )
}

struct Copier(Rules);

impl Source for Copier {
    fn fetch(&mut self, entry: &Entry, _: &Path, target: &mut File) -> Result<(), FetchError> {
        let path = self.0.prefixes().to_local(&entry.path);
        Ok(target.write_all(&fs::read(as_path(&path))?)?)
    }
}

#[test]
fn a_version_is_installed_with_types_links_permissions_and_times() {
    let (mut one, mut other) = (Host::new("types-one"), Host::new("types-other"));
    fs::create_dir_all(one.file("deep/er")).unwrap();
    fs::write(one.file("deep/er/file"), "text").unwrap();
    fs::set_permissions(one.file("deep/er/file"), PermissionsExt::from_mode(0o4750)).unwrap();
    fs::hard_link(one.file("deep/er/file"), one.file("name")).unwrap();
    std::os::unix::fs::symlink("deep", one.file("link")).unwrap();
    // The other host has other types at these places.
    fs::write(other.file("deep"), "a file").unwrap();
    fs::create_dir(other.file("link")).unwrap();
    other.take(&mut one, Mode::Replace).unwrap();
    assert!(other.store.user_edits().is_empty(), "{:?}", other.store.user_edits());
    let (file, name) = (other.file("deep/er/file"), other.file("name"));
    let metadata = fs::metadata(&file).unwrap();
    assert_eq!(metadata.mode() & 0o7777, 0o4750);
    assert_eq!(metadata.ino(), fs::metadata(name).unwrap().ino());
    assert_eq!(metadata.mtime(), fs::metadata(one.file("deep/er/file")).unwrap().mtime());
    assert_eq!(fs::read_link(other.file("link")).unwrap(), Path::new("deep"));
    let backups = &other.store.backups;
    let copy = backups.path(&other.file("deep"), 1);
    assert_eq!(fs::read_to_string(copy).unwrap(), "a file");
    // Nothing temporary stays.
    let names = fs::read_dir(other.root.join("etc")).unwrap();
    assert_eq!(names.count(), 3);
}

/// The copy of a disk image lacks the cache of the kernel.
#[test]
#[ignore = "root"]
fn the_files_of_the_source_survive_a_loss_of_power_with_their_version() {
    let directory = private_mounts();
    let shell = |line: &str| {
        let mut command = std::process::Command::new("sh");
        assert!(command.args(["-c", line]).current_dir(&directory).status().unwrap().success());
    };
    shell("mkdir disk && truncate -s 32M image && mkfs.ext4 -q image && mount -o loop image disk");
    let mut host = Host::at(directory.path().join("disk/host"));
    fs::write(host.file("new"), "text").unwrap();
    host.store.rescan();
    let own = Update { is_own: true, ..update("own", 1, host.store.user_edits(), Mode::Refuse) };
    // Without a history, no other copy of the file is synced.
    host.store.history.set_limit(0);
    let _ = host.store.prepare(own, &mut Copier(Rules::default())).unwrap();
    host.store.commit().unwrap();
    shell("cp image copy && umount disk && mount -o loop copy disk");
    let found = fs::read_to_string(host.file("new")).ok();
    drop(host);
    shell("umount disk");
    assert_eq!(found.as_deref(), Some("text"));
}

#[test]
fn a_leftover_stays_one_with_another_owner_but_not_with_another_content() {
    let mut host = Host::new("owner");
    fs::write(host.file("a"), "1").unwrap();
    let found = Entry::clone(host.store.rescan().manifest.entries().last().unwrap());
    let before = Entry { user: "gone".to_owned(), ..found.clone() };
    host.store.state.set_foreign(Vec::new(), vec![before]).unwrap();
    assert!(host.store.is_leftover(&found));
    assert!(!host.store.is_leftover(&Entry { content: vec![2], ..found }));
}

/// Editors write to linked files in place, so only the content of one name has changed.
#[test]
fn a_linked_file_has_its_new_content_under_all_names() {
    let (mut one, mut other) = (Host::new("links-one"), Host::new("links-other"));
    fs::create_dir(one.file("a")).unwrap();
    fs::write(one.file("a/file"), "1").unwrap();
    // The directory is visited first, and the order of the paths is another one.
    fs::hard_link(one.file("a/file"), one.file("a-link")).unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    let is_linked = |host: &Host| {
        let inode = |name| fs::metadata(host.file(name)).unwrap().ino();
        inode("a/file") == inode("a-link")
    };
    assert!(is_linked(&other));
    fs::write(one.file("a-link"), "2").unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    assert!(
        is_linked(&other) && other.store.user_edits().is_empty(),
        "{:?}",
        other.store.user_edits()
    );
    assert_eq!(fs::read_to_string(other.file("a/file")).unwrap(), "2");

    // The user of the other host has removed the first name.
    fs::remove_file(other.file("a-link")).unwrap();
    fs::set_permissions(one.file("a/file"), PermissionsExt::from_mode(0o600)).unwrap();
    other.take(&mut one, Mode::Keep).unwrap();
    assert!(!other.file("a-link").exists());
    assert_eq!(fs::read_to_string(other.file("a/file")).unwrap(), "2");
}

/// Runs `check` while a path is a mount point, without a planted bug and then with it.
fn with_mount(path: &Path, bug: &'static str, mut check: impl FnMut() -> bool) -> [bool; 2] {
    mount(Some(path), path, None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
    let results = [None, Some(bug)].map(|bug| {
        planted::plant(bug);
        check()
    });
    umount(path).unwrap();
    results
}

#[test]
#[ignore = "root"]
fn a_new_link_to_a_mount_point_is_refused_in_advance() {
    let _mounts = private_mounts();
    let (mut one, mut other) = (Host::new("bound-one"), Host::new("bound-other"));
    fs::write(one.file("a"), "1").unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    fs::hard_link(one.file("a"), one.file("b")).unwrap();
    let refused = with_mount(&other.file("a"), "UncheckedLink", || {
        other.take(&mut one, Mode::Refuse).is_err_and(|it| it.why.contains("is a hard link to"))
    });
    assert_eq!(refused, [true, false]);
}

#[test]
#[ignore = "root"]
fn a_link_is_unknown_together_with_its_first_name() {
    let _mounts = private_mounts();
    let (mut one, mut other) = (Host::new("hidden-one"), Host::new("hidden-other"));
    fs::create_dir(one.file("a")).unwrap();
    fs::write(one.file("a/file"), "1").unwrap();
    fs::hard_link(one.file("a/file"), one.file("b")).unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    fs::write(other.file("b"), "edited").unwrap();
    let unknown = with_mount(&other.file("a"), "HiddenLink", || {
        other.store.rescan();
        other.store.scan().reason(b"%root%/etc/b").is_some()
    });
    assert_eq!(unknown, [true, false]);
}

#[test]
fn an_edited_file_is_a_conflict_or_stays_or_is_kept_in_a_backup() {
    let (mut one, mut other) = (Host::new("edit-one"), Host::new("edit-other"));
    fs::write(one.file("a"), "1").unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    fs::write(one.file("a"), "2").unwrap();
    fs::write(other.file("a"), "mine").unwrap();
    let refusal = other.take(&mut one, Mode::Refuse).unwrap_err();
    assert_eq!(refusal.conflicts, [b"%root%/etc/a".to_vec()]);
    other.take(&mut one, Mode::Keep).unwrap();
    assert_eq!(fs::read_to_string(other.file("a")).unwrap(), "mine");
    // The edit began with the old version, and so it conflicts with the new one.
    assert_eq!(other.store.base().kept.len(), 1);
    fs::write(one.file("a"), "3").unwrap();
    other.take(&mut one, Mode::Replace).unwrap();
    assert_eq!(fs::read_to_string(other.file("a")).unwrap(), "3");
    let copy = other.store.backups.path(&other.file("a"), 1);
    assert_eq!(fs::read_to_string(copy).unwrap(), "mine");
    assert!(other.store.base().kept.is_empty());
}

/// The disk is full, or the program ends, at every step of a preparation.
#[test]
fn an_incomplete_preparation_is_never_installed() {
    let (mut one, mut other) = (Host::new("part-one"), Host::new("part-other"));
    for name in ["a", "b", "c"] {
        fs::write(one.file(name), "1").unwrap();
    }
    let entries = Manifest::default().differences(&one.store.rescan().manifest);
    let state = other.root.join("state");
    for steps in 0.. {
        let change = update("part", 1, entries.clone(), Mode::Refuse);
        interrupt_after(Some(steps));
        let mut source = Copier(one.store.scope().rules.clone());
        let prepared = other.store.prepare(change, &mut source);
        interrupt_after(None);
        let (rules, backups) = (other.store.scope().rules.clone(), other.store.backups.clone());
        other.store = Store::open(&state, rules, backups, Options::default()).unwrap();
        other.store.commit().unwrap();
        let installed = ["a", "b", "c"].map(|name| other.file(name).exists());
        let number = other.store.installed().number;
        assert!([(0, [false; 3]), (1, [true; 3])].contains(&(number, installed)), "{steps} steps");
        if number == 1 {
            assert!(steps > 5);
            return;
        }
        assert!(prepared.is_err());
        // Nothing temporary stays after the restart.
        assert_eq!(fs::read_dir(other.root.join("etc")).unwrap().count(), 0);
    }
}

/// The program ends at every step of an installation.
#[test]
fn a_resumed_installation_records_its_files_for_the_actions() {
    let loses_actions = || {
        let mut one = Host::new("resume-one");
        fs::write(one.file("a"), "1").unwrap();
        let entries = Manifest::default().differences(&one.store.rescan().manifest);
        for steps in 0.. {
            let mut other = Host::new(&format!("resume-{steps}"));
            let change = update("resume", 1, entries.clone(), Mode::Refuse);
            other.store.prepare(change, &mut Copier(one.store.scope().rules.clone())).unwrap();
            interrupt_after(Some(steps));
            let is_complete = other.store.commit().is_ok();
            interrupt_after(None);
            let (rules, backups) = (other.store.scope().rules.clone(), other.store.backups.clone());
            let state = other.root.join("state");
            other.store = Store::open(&state, rules, backups, Options::default()).unwrap();
            other.store.commit().unwrap();
            assert!(other.file("a").exists(), "{steps} steps");
            if !other.store.changed().installed.iter().any(|it| it.ends_with(b"/a")) {
                return true;
            } else if is_complete {
                break;
            }
        }
        false
    };
    assert!(!loses_actions());
    planted::plant(Some("LostActions"));
    assert!(loses_actions());
}

#[test]
fn backups_have_generations_and_can_be_restored() {
    let (mut one, mut other) = (Host::new("backup-one"), Host::new("backup-other"));
    for content in ["1", "2", "3", "4"] {
        fs::write(one.file("a"), content).unwrap();
        other.take(&mut one, Mode::Refuse).unwrap();
    }
    let (backups, file) = (other.store.backups.clone(), other.file("a"));
    let contents = || {
        let found = backups.generations_of(&file);
        found.map(|(_, path)| fs::read_to_string(path).unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(contents(), ["3", "2"]);
    backups.restore(&file, 2).unwrap();
    assert_eq!(fs::read_to_string(&file).unwrap(), "2");
    assert_eq!(contents(), ["4", "3"]);
    assert_eq!(Kind::File, other.store.rescan().manifest.version(b"%root%/etc/a").kind());
}

/// The message names the way out, and following it changes no file.
#[test]
fn a_damaged_state_is_reported_and_can_be_removed() {
    let (mut one, mut other) = (Host::new("damage-one"), Host::new("damage-other"));
    fs::write(one.file("a"), "1").unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    let state = other.root.join("state");
    fs::write(state.join("installed"), b"\xff\xff\xff").unwrap();
    let (rules, backups) = (other.store.scope().rules.clone(), other.store.backups.clone());
    let error = Store::open(&state, rules.clone(), backups.clone(), Options::default())
        .unwrap_err()
        .to_string();
    assert!(error.contains("remove its directory and restart cluster-files"), "{error}");
    fs::remove_dir_all(&state).unwrap();
    other.store = Store::open(&state, rules, backups, Options::default()).unwrap();
    other.store.rescan();
    assert_eq!(other.store.user_edits().len(), 2, "the directory and the file");
    other.take(&mut one, Mode::Refuse).unwrap();
    assert_eq!(fs::read_to_string(other.file("a")).unwrap(), "1");
}

/// The files are those that release 0.3 leaves when it is stopped during an installation.
#[test]
fn the_state_and_an_interrupted_installation_of_release_0_3_are_migrated() {
    let (mut one, mut other) = (Host::new("old-one"), Host::new("old-other"));
    ["a", "b"].iter().for_each(|name| fs::write(one.file(name), "1").unwrap());
    other.take(&mut one, Mode::Refuse).unwrap();
    let (base, state) = (other.store.base().clone(), other.root.join("state"));
    ["a", "b"].iter().for_each(|name| fs::write(one.file(name), "2").unwrap());
    let entries = base.manifest.differences(&one.store.rescan().manifest);
    fs::remove_dir_all(&state).unwrap();
    fs::create_dir(&state).unwrap();
    let mut installed = vec![0x08, 1];
    base.manifest.entries().for_each(|entry| crate::disk::put(&mut installed, 2, entry).unwrap());
    fs::write(state.join("installed"), installed).unwrap();
    // Number 2, and the installation has begun: `a` is replaced, and `b` is still temporary.
    let mut journal = vec![0x0a, 1, b'c', 0x10, 2, 0x38, 1];
    for entry in entries.iter().map(Arc::as_ref) {
        let (mut step, temporary) = (Vec::new(), other.file(".cluster-files-c-1"));
        crate::disk::put(&mut step, 1, entry).unwrap();
        prost::encoding::string::encode(2, &temporary.to_str().unwrap().to_owned(), &mut step);
        crate::disk::put(&mut journal, 3, entry).unwrap();
        prost::encoding::bytes::encode(4, &step, &mut journal);
    }
    fs::write(state.join("journal"), journal).unwrap();
    ["a", ".cluster-files-c-1"].iter().for_each(|name| fs::write(other.file(name), "2").unwrap());
    let (rules, backups) = (other.store.scope().rules.clone(), other.store.backups.clone());
    let mut store = Store::open(&state, rules, backups, Options::default()).unwrap();
    assert_eq!(store.base(), &base);
    store.commit().unwrap();
    assert_eq!(store.installed().digest, one.store.scan().manifest.digest());
    let pending: Vec<_> = store.kept().map(|it| (it.path, it.is_pending)).collect();
    assert_eq!(pending, [(&b"%root%/etc/b"[..], true)]);
    assert!(store.user_edits().is_empty() && !other.file(".cluster-files-c-1").exists());
    assert_eq!(store.changed().installed.len(), 2);
}

fn reopen(host: &mut Host, options: Options) {
    let (rules, backups) = (host.store.scope().rules.clone(), host.store.backups.clone());
    host.store = Store::open(&host.root.join("state"), rules, backups, options).unwrap();
}

#[test]
fn a_list_of_accounts_with_other_numbers_needs_consent() {
    let (mut one, mut other) = (Host::new("passwd-one"), Host::new("passwd-other"));
    let path = other.file("passwd").into_os_string().into_encoded_bytes();
    reopen(&mut other, Options { account_files: vec![(Class::User, path)], ..Options::default() });
    fs::write(one.file("passwd"), "db:x:101:1\nmq:x:102:1\n").unwrap();
    fs::write(other.file("passwd"), "mq:x:101:1\ndb:x:102:1\n").unwrap();
    let refusal = other.take(&mut one, Mode::Replace).unwrap_err();
    assert!(refusal.why.contains("the user db would get the number 101"), "{refusal:?}");
    other.take(&mut one, Mode::Adopt).unwrap();
    assert!(fs::read_to_string(other.file("passwd")).unwrap().starts_with("db"));
}

/// A source that must not be used.
struct Nothing;

impl Source for Nothing {
    fn fetch(&mut self, entry: &Entry, _: &Path, _: &mut File) -> Result<(), FetchError> {
        panic!("{} was fetched", entry.display())
    }
}

#[test]
fn a_rename_or_chmod_needs_no_content_and_the_history_keeps_its_limit() {
    let (mut one, mut other) = (Host::new("move-one"), Host::new("move-other"));
    reopen(&mut other, Options { history_size: 256 << 10, ..Options::default() });
    let size = |path: &Path| {
        fs::read_dir(path).unwrap().map(|it| it.unwrap().metadata().unwrap().len()).sum::<u64>()
    };
    let (history, mut random) = (other.root.join("state/history"), fastrand::Rng::with_seed(1));
    let content: Vec<u8> = std::iter::repeat_with(|| random.u8(..)).take(50_000).collect();
    ["a", "b"].iter().for_each(|name| fs::write(one.file(name), &content).unwrap());
    other.take(&mut one, Mode::Refuse).unwrap();
    fs::rename(one.file("a"), one.file("c")).unwrap();
    fs::set_permissions(one.file("b"), PermissionsExt::from_mode(0o600)).unwrap();
    let entries = other.store.base().manifest.differences(&one.store.rescan().manifest);
    let change = update("move", 2, entries, Mode::Refuse);
    other.store.prepare(change, &mut Nothing).unwrap();
    other.store.commit().unwrap();
    assert!(other.store.user_edits().is_empty() && fs::read(other.file("c")).unwrap() == content);
    assert!((50_000..55_000).contains(&size(&history)) && !other.root.join("backups").exists());
    for _ in 0..10 {
        fs::write(
            one.file("b"),
            std::iter::repeat_with(|| random.u8(..)).take(50_000).collect::<Vec<_>>(),
        )
        .unwrap();
        other.take(&mut one, Mode::Refuse).unwrap();
        assert!(size(&history) <= 256 << 10);
    }
    let base = other.store.base();
    let previous = other.store.history().version(base.number, &base.manifest, 11).unwrap();
    other.store.history().content(&previous.version(b"%root%/etc/b").content, |_| Ok(())).unwrap();
}

#[test]
fn a_removed_directory_can_be_restored_until_its_backups_expire() {
    let (mut one, mut other) = (Host::new("tree-one"), Host::new("tree-other"));
    fs::create_dir(one.file("d")).unwrap();
    fs::set_permissions(one.file("d"), PermissionsExt::from_mode(0o710)).unwrap();
    fs::write(one.file("d/a"), "1").unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    fs::remove_dir_all(one.file("d")).unwrap();
    other.take(&mut one, Mode::Refuse).unwrap();
    let (backups, file) = (other.store.backups.clone(), other.file("d/a"));
    assert_eq!(backups.below(&other.file("")), [other.file("d"), file.clone()]);
    backups.expire(&file, 0).unwrap();
    backups.restore(&file, 1).unwrap();
    assert_eq!(fs::metadata(other.file("d")).unwrap().mode() & 0o777, 0o710);
    assert_eq!(fs::read_to_string(&file).unwrap(), "1");
    backups.expire(&file, i64::MAX).unwrap();
    assert_eq!(backups.generations_of(&file).count(), 0);
}
