//! A cluster with Debian's PostgreSQL, and with disks that really lose their unwritten data.
//!
//! Each host has two loop devices, for `/var/lib/postgresql` and `/var/lib/cluster`. A power loss
//! shuts their file systems down without a flush. The fourth host is never on: the clients use its
//! network.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use lab::systemd::{Image, Machines};
use lab::{Hardware, programs};

use super::clients::Clients;
pub(super) use crate::live::leases::site::Layout;

pub(super) const ADDRESS: &str = "192.168.10.101";
pub(super) const ADD: &str =
    "cluster service add db --postgresql 15/main --ip 192.168.10.101/24 --takeover lease";
pub(super) const CLIENT: usize = 3;

const MOUNTS: [&str; 2] = ["/var/lib/postgresql", "/var/lib/cluster"];

const DISKS_UNIT: &str = "[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n\
    [Service]\nType=oneshot\nRemainAfterExit=yes\n\
    ExecStart=/bin/mount -m /dev/disk0 /var/lib/postgresql\n\
    ExecStart=/bin/mount -m /dev/disk1 /var/lib/cluster\n\
    ExecStart=/bin/chown postgres: /var/lib/postgresql\n\
    [Install]\nWantedBy=sysinit.target\n";

const KEEPER_UNIT: &str = include_str!(concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../managers/postgresql/keeper/dist/cluster-postgresql@.service"
));

/// Time for a cluster to recover. After failed starts, a service waits for a minute.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);

/// A file system in a file.
struct Disk(String);

impl Disk {
    fn new(image: &Path, megabytes: u64) -> Self {
        let file = fs::File::create(image).and_then(|it| it.set_len(megabytes << 20));
        file.expect("the test owns it");
        output(
            Command::new("mke2fs").args(["-qF", "-text4", "-m0", "-Elazy_journal_init"]).arg(image),
        );
        Self(output(Command::new("losetup").args(["--find", "--show"]).arg(image)))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // The kernel detaches it when its host has ended.
        let _ = Command::new("losetup").args(["--detach", &self.0]).output();
    }
}

fn output(command: &mut Command) -> String {
    let ran = command.output().expect("it is installed");
    assert!(ran.status.success(), "{command:?}: {ran:?}");
    String::from_utf8_lossy(&ran.stdout).trim().to_owned()
}

pub(super) struct Site {
    pub(super) hosts: Machines,
    disks: Vec<[Disk; 2]>,
    pub(super) layout: Layout,
    pub(super) is_on: [bool; 3],
    /// The major version of the hosts. It replaces 15 in all commands.
    version: String,
}

pub(super) fn image(layout: Layout, token: u32) -> Image {
    let keys = tempfile::tempdir().expect("the temporary directory is writable");
    let key = keys.path().join("key");
    output(Command::new("ssh-keygen").args(["-qN", "", "-ted25519", "-f"]).arg(&key));
    let read = |path: &Path| fs::read(path).expect("ssh-keygen has written it");
    let mut image = crate::live::leases::site::image(layout, token)
        .copy(&programs().join("cluster-postgresql"), "/usr/sbin/cluster-postgresql")
        .copy(&programs().join("libcluster_commit.so"), "/usr/lib/cluster/cluster_commit.so")
        .with("/etc/systemd/system/cluster-postgresql@.service", KEEPER_UNIT, 0o644)
        .with("/etc/systemd/system/disks.service", DISKS_UNIT, 0o644)
        .with("/root/.ssh/id_ed25519", read(&key), 0o600)
        .with("/root/.ssh/authorized_keys", read(&key.with_extension("pub")), 0o600)
        .with("/root/.ssh/config", "StrictHostKeyChecking no\nLogLevel ERROR\n", 0o600)
        .enable(&["disks"]);
    (image.tutorial, image.database) = (false, true);
    image
}

impl Site {
    /// Each node has a new plain server. That of the first one has the table of the clients.
    pub(super) fn plain(layout: Layout, image: &Image, megabytes: u64) -> Self {
        let hosts = Machines::new(image, 4);
        let disk =
            |host, name, size| Disk::new(&hosts.scratch().join(format!("{name}{host}")), size);
        let disks = (0..3).map(|it| [disk(it, "data", megabytes), disk(it, "state", 64)]).collect();
        let mut site = Self { hosts, disks, layout, is_on: [false; 3], version: String::new() };
        (0..3).rev().for_each(|host| site.power_on(host));
        site.version = site.hosts.run_ok(0, "ls /usr/lib/postgresql").trim().to_owned();
        for host in site.nodes() {
            site.ok(host, "systemctl stop postgresql@15-main; rm -r /etc/postgresql/15/main");
            site.ok(host, "pg_createcluster 15 main -o listen_addresses=* -- -N");
        }
        site.ok(0, "echo host all app samenet trust >>/etc/postgresql/15/main/pg_hba.conf");
        for it in site.nodes() {
            site.ok(it, "sync -f /var/lib/postgresql; systemctl start postgresql@15-main");
        }
        site.sql(
            0,
            "CREATE ROLE app LOGIN; CREATE TABLE numbers (n bigint PRIMARY KEY); \
            GRANT ALL ON numbers TO app",
        );
        site.await_managers();
        site
    }

    /// The service `db` runs on the first host.
    pub(super) fn new(layout: Layout) -> Self {
        let site = Self::plain(layout, &image(layout, 2000), 1024);
        site.expect(0, ADD, 0, "service:db runs on iscsi1; iscsi");
        site
    }

    pub(super) const fn nodes(&self) -> std::ops::Range<usize> {
        0..self.layout.nodes()
    }

    /// Clients at the floating address, and at that of each node.
    pub(super) fn clients(&self) -> Clients {
        let own = self.nodes().map(|it| testbed::lan::address(it).to_string());
        let addresses =
            Vec::from_iter([ADDRESS, ADDRESS].map(str::to_owned).into_iter().chain(own));
        Clients::start(&self.hosts.network(CLIENT), &addresses, 5432)
    }

    pub(super) fn power_on(&mut self, host: usize) {
        self.boot(host, host < self.layout.nodes());
    }

    /// Replaces a host that is off by a machine with empty disks, and boots it. Before that, the
    /// machine runs this command without the cluster.
    pub(super) fn install_machine(&mut self, host: usize, line: &str) {
        self.hosts.replace(host);
        let scratch = tempfile::tempdir_in(self.hosts.scratch()).expect("the test owns it").keep();
        self.disks[host] =
            [("data", 1024), ("state", 64)].map(|it| Disk::new(&scratch.join(it.0), it.1));
        self.boot(host, false);
        self.ok(host, line);
        self.hosts.power_off(host);
        self.power_on(host);
    }

    fn boot(&mut self, host: usize, is_node: bool) {
        let disks = self.disks[host].iter().enumerate();
        let mut words =
            Vec::from_iter(disks.map(|(at, it)| format!("--bind={}:/dev/disk{at}", it.0)));
        words.extend((!is_node).then(|| "nocluster".to_owned()));
        self.hosts.heal(host);
        self.hosts.boot(host, &Vec::from_iter(words.iter().map(String::as_str)));
        self.is_on[host] = true;
        // The network of a host outlasts its boot, but a real host loses these rules.
        self.ok(host, super::HEAL_PORT);
    }

    pub(super) fn power_off(&mut self, host: usize) {
        self.hosts.cut(host);
        self.thaw(host);
        let lose = MOUNTS.map(|it| format!("xfs_io -x -c shutdown {it}")).join(" && ");
        self.ok(host, &lose);
        self.hosts.plug(host).pull();
        assert!(self.hosts.ends_within(host, lab::TIMEOUT));
        self.is_on[host] = false;
    }

    /// A process that waits for a frozen disk cannot be killed.
    pub(super) fn thaw(&self, host: usize) {
        // Fails unless it is frozen.
        let _ = self.hosts.run(host, "fsfreeze --unfreeze /var/lib/postgresql");
    }

    pub(super) fn line(&self, line: &str) -> String {
        let own = |old: &str| old.replace("15", &self.version);
        ["15/main", "15-main", "15 main", "/15/bin"]
            .into_iter()
            .fold(line.to_owned(), |it, old| it.replace(old, &own(old)))
    }

    #[track_caller]
    pub(super) fn ok(&self, host: usize, line: &str) -> String {
        self.expect(host, line, 0, "")
    }

    #[track_caller]
    pub(super) fn expect(&self, host: usize, line: &str, code: i32, text: &str) -> String {
        let ran =
            self.hosts.run_within(host, &format!("({}) 2>&1", self.line(line)), RECOVERY_TIMEOUT);
        let is_expected = ran.code == Some(code) && ran.stdout.contains(&self.line(text));
        assert!(is_expected, "{}\n{line}: {:?}\n{}", self.story(), ran.code, ran.stdout);
        ran.stdout
    }

    #[track_caller]
    pub(super) fn sql(&self, host: usize, statements: &str) -> String {
        self.ok(host, &psql(statements)).trim().to_owned()
    }

    #[track_caller]
    pub(super) fn until(&self, host: usize, line: &str) {
        self.ok(host, &format!("until ({line}) >/dev/null 2>&1; do sleep 0.3; done"));
    }

    /// Waits until `cluster service show` has this text.
    #[track_caller]
    pub(super) fn shows(&self, host: usize, text: &str) {
        self.until(host, &format!("cluster service show db | grep -E '{text}'"));
    }

    pub(super) fn await_managers(&self) {
        let count = self.layout.nodes();
        for host in self.nodes() {
            let managers = format!("test $(clustat | grep -c ', rgmanager') = {count}");
            self.until(host, &format!("systemctl is-active fenced && {managers}"));
        }
    }

    /// Waits until the service runs and all other copies stream. Returns the host of the primary.
    #[track_caller]
    pub(super) fn settle(&self) -> usize {
        let standbys = self.layout.nodes() - 1;
        let is_complete = format!(
            "cluster service show db >/run/shown && grep 'started on' /run/shown && \
             grep ', can take over' /run/shown && grep 'may run on.*, ' /run/shown && \
             test $(grep -c ', streaming' /run/shown) = {standbys}"
        );
        self.nodes().for_each(|host| self.until(host, &is_complete));
        let owner = self.ok(0, "sed -n 's/.*started on iscsi\\(.\\).*/\\1/p' /run/shown | head -1");
        owner.trim().parse::<usize>().expect("it is a digit") - 1
    }

    /// The host whose copy has this role.
    #[track_caller]
    pub(super) fn host_of(&self, role: &str) -> usize {
        let line = format!("cluster service show db | sed -n 's/.*iscsi\\(.\\): {role},.*/\\1/p'");
        self.ok(0, &line).trim().parse::<usize>().expect("one copy has it") - 1
    }

    /// Ends the clients. All acknowledged numbers exist and no refused one does, the copies are
    /// equal, and their tables and indexes are sound. Returns the number of acknowledged commits.
    #[track_caller]
    pub(super) fn verify(&self, clients: Clients) -> usize {
        let (history, primary) = (clients.stop(), self.settle());
        self.sql(primary, "CREATE EXTENSION IF NOT EXISTS amcheck");
        let rows = self.sql(primary, "SELECT n FROM numbers WHERE n >= 0");
        let errors =
            history.errors(&rows.lines().map(|it| it.parse().expect("a number")).collect());
        assert!(errors.is_empty(), "{}\n{errors:?}", self.story());
        let (digest, end) = (
            psql("SELECT md5(string_agg(n::text, ',' ORDER BY n)) FROM numbers"),
            self.sql(primary, "SELECT pg_current_wal_lsn()"),
        );
        for host in self.nodes() {
            let has_all =
                format!("SELECT NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= '{end}'");
            self.until(host, &format!("{} | grep t", psql(&has_all)));
            self.until(
                host,
                &format!("test $({digest}) = $(ssh iscsi{} {})", primary + 1, text::quote(&digest)),
            );
            self.ok(
                host,
                "runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_amcheck \
                --heapallindexed -r numbers* postgres",
            );
        }
        assert!(history.acknowledged() > 0);
        history.acknowledged()
    }

    /// The status and the ends of the logs of each running node.
    pub(super) fn story(&self) -> String {
        let line = "echo; hostname; timeout 10 cluster service show; \
                    timeout 5 tail -n 15 /var/log/postgresql/*.log; \
                    journalctl --no-pager -o short-precise -n 45 -t rgmanager \
                    -t cluster-postgresql -t postgresql@15-main";
        let on = self.nodes().filter(|it| self.is_on[*it]);
        on.map(|it| self.hosts.run(it, &self.line(line)).stdout).collect()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        (0..3).filter(|it| self.is_on[*it]).for_each(|it| self.thaw(it));
    }
}

pub(super) fn psql(statements: &str) -> String {
    format!("runuser -u postgres -- env -C / psql -XAtqc {}", text::quote_for_script(statements))
}
