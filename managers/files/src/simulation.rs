//! Model test: three nodes with the scanner, store, transfers and state machine that ship, on real
//! file systems in a mount namespace of the test.
//!
//! Users edit files of all types, mount and lock them, and fill disks, also between two system
//! calls of an installation. Nodes are killed at any step, and are away. [`register`] stands for
//! the register, and [`checks`] has the properties.

mod checks;
mod host;
mod long;
mod register;
mod users;
mod variants;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use confdb::cluster::files::{Group, Pattern, Prefix};
use fastrand::Rng;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use runtime::replica::{Shared, announce};

use self::host::{Host, Mix, USERS};
use self::register::{Register, View};
use self::users::{Expected, Running, Users};
use self::variants::Variant;
use crate::accounts::Class;
use crate::agent::{Next, next};
use crate::backup::Backups;
use crate::entry::{Entry, Kind};
use crate::interruption::{call_after, interrupt_after, is_interrupted};
use crate::manifest::Manifest;
use crate::member::{Member, Network, Plan, Request, Roles};
use crate::ownership::Owner;
use crate::place::Tree;
use crate::protected::Protected;
use crate::rules::Rules;
use crate::store::{Changed, Options, Store};
use crate::table::{Command, Message, Report, Table};
use crate::transfer::client::PeerError;
use crate::transfer::export::{Export, direct};

const GROUP: &str = "etc";
const NODES: u32 = 3;

/// Common path of the group.
const ROOT: &str = "%root%/private/etc";

fn index(node: u32) -> usize {
    usize::try_from(node).unwrap()
}

/// A common path without the root of the group.
fn name_of(path: &[u8]) -> &str {
    str::from_utf8(&path[ROOT.len()..]).unwrap().trim_start_matches('/')
}

/// Type and content of an entry in the form of [`Host::describe`].
fn content_of(entry: &Entry) -> String {
    match entry.kind() {
        Kind::Missing => String::new(),
        Kind::Directory => "directory".to_owned(),
        Kind::Symlink => format!("link {}", str::from_utf8(&entry.content).unwrap()),
        Kind::File | Kind::Hardlink => const_hex::encode(&entry.content),
    }
}

/// The daemon of a host. It is down without a member.
#[derive(Default)]
struct Node {
    member: Option<Member>,
    view: View,
    owner: Option<Owner>,
    /// Files of its state from an earlier time.
    copy: Vec<(&'static str, Vec<u8>)>,
    acting: Option<Arc<Changed>>,
    /// The daemon has started or installed files since its actions began.
    may_act: bool,
}

struct World {
    variant: Variant,
    random: Rng,
    users: Rc<RefCell<Users>>,
    nodes: [Node; 3],
    /// Nodes in the quorate partition, and their state.
    members: BTreeSet<u32>,
    table: Option<Table>,
    /// Ids of the changes that may replace edits.
    forced: BTreeSet<String>,
    /// Number of pushes that were checked.
    completed: usize,
    register: Register,
}

impl World {
    fn new(variant: Variant, seed: u64, directory: &Path) -> Self {
        let host = |id| Host::new(id, directory.join(id.to_string()), variant == Variant::Xfs);
        let mut hosts: Vec<Host> = (0..3).map(host).collect();
        let mut random = Rng::with_seed(seed);
        let (mix, quiet) = (Mix::new(&mut random), random.usize(..5));
        let mix = if seed % 16 == 13 { mix.with_links() } else { mix };
        let mix = if variant == Variant::Xfs { mix.with_mount() } else { mix };
        let is_mounted = |_: &&mut Host| random.u8(..4) == 0 || variant == Variant::Xfs;
        hosts.iter_mut().filter(is_mounted).for_each(Host::mount_early);
        let seen =
            BTreeSet::from([Vec::new(), <sha2::Sha256 as sha2::Digest>::digest([]).to_vec()]);
        let users = Rc::new(RefCell::new(Users { hosts, seen, mix, quiet, ..Users::default() }));
        let (nodes, members, table, forced) = Default::default();
        let register = Register::new(variant);
        Self { variant, random, users, nodes, members, table, forced, completed: 0, register }
    }

    fn trace(&self, text: String) {
        self.users.borrow_mut().trace.push(text);
    }

    fn start(&mut self, node: u32) {
        let users = self.users.borrow();
        let host = &users.hosts[index(node)];
        let path = host.root.join("target").to_str().unwrap().to_owned();
        let prefix = Prefix { name: "root".to_owned(), host: "*".to_owned(), path };
        let patterns = vec![Pattern { path: ROOT.to_owned(), include: true }];
        let rules = Rules::new(&Group { patterns, ..Group::default() }, &[prefix], "node");
        let protected = Protected::new(&Tree::new(&rules), &[host.path("own")], true);
        let mut options = Options { protected, history_size: 128 << 10, ..Options::default() };
        let names = ["model-web", "model-other"].map(str::to_owned).into_iter().zip(USERS[host.id]);
        let names = names.skip(usize::from(node == 2)).chain([("root".to_owned(), 0)]).collect();
        [Class::User, Class::Group].into_iter().for_each(|it| options.accounts.add(it, &names));
        let (backups, directory) =
            (Backups { directory: host.backups(), generations: 20 }, host.root.join("state/etc"));
        let mut store = Store::open(&directory, rules, backups, options).unwrap();
        store.rescan();
        self.nodes[host.id].may_act = true;
        let nodes = (0..NODES).map(|id| (id, id.to_string())).collect();
        let roles = Roles { nodes, ..Roles::default() };
        self.nodes[host.id].member = Some(Member::new(store, roles, &directory));
        drop(users);
        self.claim(node);
    }

    /// Forms a partition of all nodes that run, except `without`.
    fn form(&mut self, without: Option<u32>) {
        let runs = |id: &u32| Some(*id) != without && self.nodes[index(*id)].member.is_some();
        let members: BTreeSet<u32> = (0..NODES).filter(runs).collect();
        self.trace(format!("members {members:?}"));
        // The state is lost if none of the members has it.
        let has_state = self.members.intersection(&members).next().is_some();
        let mut table = self.table.take().filter(|_| has_state).unwrap_or_default();
        table.on_view(members.iter().map(|id| (*id, announce(1, Table::RULES))));
        self.register.active.retain(|it| has_state && members.contains(it));
        let quorum = if self.variant.loses_state() { 1 } else { 2 };
        (self.members, self.table) =
            if members.len() < quorum { Default::default() } else { (members, Some(table)) };
        let running = &mut self.users.borrow_mut().running;
        running.take_if(|it| !self.members.contains(&it.node));
        running.iter_mut().for_each(|it| it.calm.retain(|it| self.members.contains(it)));
    }

    fn rescan(&mut self, node: u32) {
        if let Some(member) = &mut self.nodes[index(node)].member {
            member.store.rescan();
        }
    }

    fn kill(&mut self, node: u32) {
        let own = &mut self.nodes[index(node)];
        (own.member, own.acting) = (None, None);
        self.form(None);
    }

    fn send(&mut self, node: u32, command: Command) {
        if let Some(table) = &mut self.table {
            table.on_command(node, Message::Command(command));
        }
    }

    /// Calls `work` for a member, with connections to all nodes.
    fn with<T>(&mut self, me: u32, work: impl FnOnce(&mut Member, &Network<'_>) -> T) -> T {
        let export = |node: &u32| Some((*node, self.nodes[index(*node)].member.as_ref()?.export()));
        let exports: BTreeMap<u32, Export> = self.members.iter().filter_map(export).collect();
        let connect =
            |node| exports.get(&node).cloned().map(direct::connect).ok_or(PeerError::Left);
        let table = self.table.as_ref().unwrap();
        let network = Network { me, group: GROUP, table, connect: &connect, has_ended: &|_| false };
        work(self.nodes[index(me)].member.as_mut().unwrap(), &network)
    }

    /// A user runs `push`, `accept` or `revert`, with or without files and `--force`.
    fn push(&mut self, node: u32) {
        let Some(table) = self.table.as_ref().filter(|_| self.members.contains(&node)) else {
            return;
        };
        let Node { member, view, .. } = &self.nodes[index(node)];
        let installed = member.as_ref().unwrap().store.installed();
        let is_ready = table.change(GROUP).is_none() && view.version.as_ref() == Some(&installed);
        if !is_ready || table.reports().next().is_none() || self.users.borrow().running.is_some() {
            return;
        }
        let (random, mut request) =
            (&mut self.random, Request { source: node, ..Request::default() });
        request.details.record.id = format!("c{}", random.u64(..));
        (request.force, request.allow_removals, request.may_sum) =
            (random.u8(..3) == 0, random.bool(), random.u8(..8) == 0);
        if random.u8(..3) == 0 {
            let users = self.users.borrow();
            let path = users.hosts[index(node)].path(random.choice(&users.mix.paths).unwrap());
            request.files.push(path.as_os_str().as_encoded_bytes().to_vec());
        }
        match random.u8(..10) {
            0 => request.version = Some(random.u64(..=installed.number)),
            1 => request.source = *random.choice(&self.members).unwrap(),
            _ => {}
        }
        if request.source != node {
            self.rescan(request.source);
        }
        let plan = self.with(node, |member, network| member.propose(&request, network));
        let paths = plan.as_ref().map(|it| {
            it.proposal.entries.iter().map(|it| (it.display(), it.kind())).collect::<Vec<_>>()
        });
        self.trace(format!(
            "node {node} pushes from {} {:?}, force {}: {paths:?}",
            request.source, request.version, request.force
        ));
        let Some(plan) =
            plan.ok().filter(|it| it.large_removal.is_none() && !it.proposal.entries.is_empty())
        else {
            return;
        };
        let is_foreign = |it: &Arc<Entry>| name_of(&it.path) == variants::FOREIGN;
        assert!(!plan.proposal.entries.iter().any(is_foreign), "a foreign file is distributed");
        let base = &self.nodes[index(node)].member.as_ref().unwrap().store.base().manifest;
        let has_files = |it: &Manifest| it.entries().any(|it| it.kind() != Kind::Directory);
        let is_emptied = has_files(base) && !has_files(&base.with(&plan.proposal.entries));
        assert!(request.allow_removals || !is_emptied, "the whole tree is removed");
        self.send(node, plan.command(GROUP, node, &request));
        if self.table.as_ref().unwrap().change(GROUP).is_some() {
            self.expect(node, &request, &plan);
        }
    }

    /// Records what a push has to achieve.
    fn expect(&mut self, node: u32, request: &Request, plan: &Plan) {
        let (base, entries) = (
            &self.nodes[index(node)].member.as_ref().unwrap().store.base().manifest,
            &plan.proposal.entries,
        );
        let (result, users) = (base.with(entries), &mut *self.users.borrow_mut());
        let id = request.details.record.id.clone();
        if request.force || request.source != node || request.version.is_some() {
            users.overruled.extend(entries.iter().map(|it| base.inode(&it.path).content.clone()));
            self.forced.extend((request.force || request.source != node).then(|| id.clone()));
        }
        let (mut files, mut arrived) = (BTreeMap::new(), BTreeSet::new());
        // A named file that is unchanged does not concern its further names.
        let changed = entries.iter().filter(|it| !base.version(&it.path).is_same(it));
        let links = changed.flat_map(|it| result.links_to(&it.path));
        for path in links.chain(entries.iter().map(|it| &it.path[..])) {
            let (entry, name) = (result.inode(path), name_of(path));
            let is_link = result.version(path).kind() == Kind::Hardlink;
            assert!(!is_link || entry.kind() == Kind::File, "{name} is a hard link to no file");
            let content = content_of(&entry);
            let source = &users.hosts[index(request.source)];
            let hidden =
                name.strip_prefix("m/").filter(|_| !source.is_mounted && request.version.is_none());
            let hidden = hidden
                .map(|it| host::contents(&source.root.join("disk").join(it)))
                .unwrap_or_default();
            let agreed = &base.inode(path).content;
            let is_erased = source.erased.contains(agreed) && request.version.is_none();
            let is_hidden = is_erased || hidden.values().any(|it| it == agreed);
            let is_hidden = is_hidden && !users.seen.contains(agreed);
            assert!(!(entry.is_missing() && is_hidden), "an unmounted file is removed");
            let [found, rights] = source.describe(name);
            let is_nameless = entry.user.is_empty()
                || entry.group.is_empty()
                || entry.attributes.iter().any(|it| it.value.ends_with(b" \n"));
            let is_listed = entries.iter().any(|it| it.path == path);
            let is_original =
                request.version.is_none() && found == content && !is_nameless && is_listed;
            // The sender keeps its edits of further names that it does not push.
            arrived.extend((!is_listed).then(|| (index(request.source), name.to_owned())));
            let first = result.get(path).filter(|it| it.kind() == Kind::Hardlink);
            let first = first.map(|it| name_of(&it.content).to_owned());
            let rights = is_original.then_some(rights);
            files.insert(name.to_owned(), Expected { content, rights, first });
        }
        users.running = Some(Running {
            id,
            node,
            version: plan.result.clone(),
            expected: self.nodes[index(node)].view.stamp,
            is_agreed: false,
            result,
            files,
            arrived,
            inodes: BTreeSet::new(),
            calm: BTreeSet::new(),
        });
        (0..3).for_each(|host| users.sample(host));
    }

    /// Performs the next step of a node. With `has_faults`, it may be killed or disturbed in it.
    fn act(&mut self, node: u32, has_faults: bool) {
        let Some(table) = self.table.as_mut().filter(|_| self.members.contains(&node)) else {
            return;
        };
        let Node { member: Some(member), acting, may_act, .. } = &mut self.nodes[index(node)]
        else {
            return;
        };
        if let Some(changed) = member.begin_actions() {
            let is_first = acting.replace(changed).is_none() && std::mem::take(may_act);
            assert!(is_first, "an action runs twice");
        } else if let Some(changed) = acting.take() {
            let has_run = |name: &String| {
                changed.installed.iter().any(|it| it.ends_with(format!("/etc/{name}").as_bytes()))
            };
            self.users.borrow_mut().owed[index(node)].retain(|it| !has_run(it));
            member.acted(&changed, Vec::new());
        }
        let (local, note) = (member.local(), member.note(0));
        let groups = BTreeMap::from([(GROUP.to_owned(), local.clone())]);
        let report = Command::Report(Report { groups, ..Report::default() });
        table.on_command(node, Message::Command(report));
        self.use_register(node, note.clone(), has_faults);
        match next(self.table.as_ref().unwrap(), GROUP, node, &local, self.agreed(node, &local)) {
            Next::Confirm(id) => self.send(node, Command::Prepared { group: GROUP.to_owned(), id }),
            Next::Revoke(_) => {
                if self.revoke(node) {
                    self.work(node, &Next::Discard, has_faults, false);
                }
            }
            Next::Wait => {}
            Next::Nothing
                if local.prepared.is_some()
                    || (note.pending.is_none() && note.failure.is_none()) => {}
            Next::Nothing if self.random.u8(..3) > 0 => {}
            step @ (Next::Nothing
            | Next::Prepare { .. }
            | Next::Commit
            | Next::Discard
            | Next::SetAside
            | Next::Update { .. }) => {
                self.work(
                    node,
                    &step,
                    has_faults,
                    local.prepared.is_some_and(|it| self.forced.contains(&it.id)),
                );
            }
        }
        self.commit(node);
        self.check_push();
    }

    fn work(&mut self, node: u32, step: &Next, has_faults: bool, is_forced: bool) {
        let (host, after) = (index(node), self.random.u32(..30));
        self.users.borrow_mut().begin_step(node, matches!(step, Next::Prepare { .. }));
        self.nodes[host].may_act |= !matches!(step, Next::Prepare { .. } | Next::Discard);
        if matches!(step, Next::Update { .. }) {
            self.excuse_unchanged(host);
        } else if matches!(step, Next::Commit) {
            self.excuse_prepared(host);
        }
        let fault = if has_faults { self.random.u8(..10) } else { u8::MAX };
        if fault == 0 {
            interrupt_after(Some(after));
        } else if fault < 3 {
            let (users, mut random) = (Rc::clone(&self.users), self.random.fork());
            let hook = move || users.borrow_mut().act(node, true, &mut random);
            call_after(Some((after, Box::new(hook))));
        }
        let refusal = self.with(node, |member, network| member.step(step, network));
        let is_killed = is_interrupted();
        interrupt_after(None);
        call_after(None);
        let member = self.nodes[host].member.as_mut().unwrap();
        let (name, note) = (format!("{step:?}"), member.note(0));
        self.trace(format!(
            "node {node}: {:.7}, killed {is_killed}: {refusal:?} {:?}",
            name,
            note.problems()
        ));
        self.check_step(host, is_forced);
        self.check_installed(host);
        // A state that was wiped or set aside makes conflicts of files that no user has edited.
        if !is_killed && !self.variant.loses_state() {
            self.check_edits(host);
        }
        if is_killed {
            self.kill(node);
        } else if let (Some(refusal), Next::Prepare { change, .. }) = (refusal, step) {
            self.send(
                node,
                Command::Refuse { group: GROUP.to_owned(), id: change.id.clone(), refusal },
            );
        }
    }

    fn step(&mut self) {
        let node = self.random.u32(..NODES);
        self.vary(node);
        match self.random.u8(..100) {
            0..14 => self.users.borrow_mut().act(node, false, &mut self.random),
            14..26 => self.push(node),
            26..29 => self.rescan(node),
            29 => self.kill(node),
            30 if self.random.u8(..3) == 0 => (0..NODES).for_each(|node| self.kill(node)),
            31 => self.form(Some(node)),
            32..38 if self.members.len() < 3 => self.join(node),
            _ => self.act(node, true),
        }
    }

    fn join(&mut self, node: u32) {
        if self.nodes[index(node)].member.is_none() {
            self.start(node);
        }
        self.form(None);
    }

    fn run(&mut self) {
        (0..NODES).for_each(|node| self.join(node));
        (0..300).for_each(|_| self.step());
        self.users.borrow().hosts.iter().for_each(Host::free_disks);
        (0..NODES).for_each(|node| self.join(node));
        (0..16 * NODES).for_each(|turn| self.act(turn % NODES, false));
        if self.variant.loses_state() && self.consent(0) {
            (0..16 * NODES).for_each(|turn| self.act(turn % NODES, false));
        }
        self.check_end();
    }
}

/// Runs one seed. Returns the number of checked pushes, or the steps that have led to a failure.
fn run(variant: Variant, seed: u64, directory: &Path) -> Result<usize, String> {
    host::tmpfs(directory, "size=1m");
    let mut world = World::new(variant, seed, directory);
    let result = catch_unwind(AssertUnwindSafe(|| world.run()));
    interrupt_after(None);
    call_after(None);
    let result = result.map(|()| world.completed).map_err(|panic| {
        format!("{}\n{}", kit::panic_message(&*panic), world.users.borrow().trace.join("\n"))
    });
    drop(world);
    host::unmount(directory);
    result
}

/// Gives this thread a mount namespace of its own. Needs root.
pub(crate) fn private_mounts() -> tempfile::TempDir {
    let unshared = unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_FS);
    kit::need_ok(unshared.map_err(|why| format!("run as root, to mount file systems: {why}")));
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .unwrap();
    tempfile::tempdir().unwrap()
}

/// Seeds with rare sequences of hard links, which every run without `SEEDS` includes.
const REGRESSIONS: [u64; 4] = [637, 1863, 2975, 4269];

#[test]
#[ignore = "root"]
fn no_edit_is_lost_and_success_means_that_all_members_have_the_version() {
    let directory = private_mounts();
    let seeds = kit::seeds(0..30);
    let (count, mut completed) = (seeds.end - seeds.start, 0);
    let kept = REGRESSIONS.into_iter().filter(|_| kit::chosen_seeds().is_none());
    kit::check_seeds(seeds.chain(kept), |seed| {
        run(Variant::Plain, seed, directory.path()).map(|pushes| completed += pushes)
    });
    println!("{completed} pushes were checked");
    assert!(count < 30 || completed >= 30, "only {completed} pushes were checked");
}
