//! Debian's PostgreSQL with a lease and a witness, set up as in `docs/postgresql.md`. A power loss
//! drops the page cache of a machine. The witness and the clients run outside of the machines.

mod writers;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use lab::machines::Machines;

use self::writers::Writers;
use crate::{NODES, configure, ensure, on_both, start, until};

/// The machines reach the loopback address of the test at 10.0.2.2.
const ELEMENTS: &str = "<cman realtime=\"no\"/><totem token=\"20000\" hold=\"1000\"/>\
                        <witness url=\"http://10.0.2.2:5406/storage\"/>";

/// These avoid Debian's wrappers, because Perl starts slowly on an emulated processor.
const PSQL: &str = "runuser -u postgres -- /usr/lib/postgresql/*/bin/psql -XAtq";
const AMCHECK: &str = "runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_amcheck";

const ADD: &str = "cluster service add db --postgresql $(ls /usr/lib/postgresql)/main \
                   --ip 192.168.10.101/24 --takeover lease --timeout 500";

/// The number of commits that show that the service works.
const COMMITS: usize = 50;

/// A primary drops a partner that confirms nothing for this long.
const PARTNER_TIMEOUT: Duration = Duration::from_secs(2);

/// Attempts to get commits without such a gap. An emulated processor can stall for longer.
const MAX_ATTEMPTS: usize = 20;

/// `cluster-witness serve`, which ends with this value.
struct Witness(Child);

impl Witness {
    fn start(records: &Path) -> io::Result<Self> {
        let mut serve = Command::new(std::env::current_exe()?.with_file_name("cluster-witness"));
        serve.arg("serve").arg(records).args(["--listen", "127.0.0.1:5406"]).spawn().map(Self)
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

pub(super) fn test(machines: &Machines) -> io::Result<()> {
    let (records, began) = (tempfile::tempdir()?, Instant::now());
    let _witness = Witness::start(records.path())?;
    set_up(machines)?;
    let mut writers = Writers::start();
    let report = |what: &str| println!("{what} after {:.0?}", began.elapsed());
    report("the service runs");

    settle(machines, &mut writers, "node1")?;
    machines.power_off("node1");
    writers.commit(COMMITS)?;
    report("the standby has taken over");
    boot(machines, "node1")?;
    settle(machines, &mut writers, "node2")?;

    // The standby returns alone, so its disk must have every commit.
    machines.power_off("node1");
    machines.power_off("node2");
    boot(machines, "node1")?;
    writers.commit(COMMITS)?;
    report("both were lost, and the standby has taken over");
    boot(machines, "node2")?;
    settle(machines, &mut writers, "node1")?;

    // The primary continues alone, so its disk must have every commit.
    machines.power_off("node2");
    writers.commit(COMMITS)?;
    machines.power_off("node1");
    // Both boot at once.
    on_both(machines, "true")?;
    NODES.into_iter().try_for_each(|node| boot(machines, node))?;
    settle(machines, &mut writers, "node1")?;
    report("the standby and then the primary were lost, and are back");

    verify(machines, &writers.stop())?;
    let disable = "systemctl -q disable --now cluster-witness postgresql";
    on_both(machines, &format!("systemctl stop cman.target && {disable} && rm /etc/cluster/key"))
}

fn set_up(machines: &Machines) -> io::Result<()> {
    configure(machines, "", ELEMENTS)?;
    let keys = machines.run(
        "node1",
        "cman_keygen /etc/cluster/key >/dev/null && mkdir -p /root/.ssh && cd /root/.ssh && \
         rm -f id_* && ssh-keygen -q -t ed25519 -N '' -f id_ed25519 && cp id_ed25519.pub \
         authorized_keys && echo StrictHostKeyChecking accept-new >config && \
         tar -cC / etc/cluster/key root/.ssh | base64 -w 0",
    )?;
    machines.run("node2", &format!("echo {keys} | base64 -d | tar -xC /"))?;
    let rule = "cd /etc/postgresql/*/main && echo host all app 10.0.2.2/32 trust >>pg_hba.conf && \
                echo \"listen_addresses = '*'\" >>postgresql.conf";
    machines.run("node1", rule)?;
    on_both(
        machines,
        "systemctl -q enable cluster-witness postgresql && systemctl start ssh postgresql",
    )?;
    let schema = "CREATE ROLE app LOGIN; CREATE TABLE numbers (n bigint PRIMARY KEY); \
                  GRANT ALL ON numbers TO app; CREATE EXTENSION amcheck";
    machines.run("node1", &format!("{PSQL} -c '{schema}'"))?;
    // The files of the test must not depend on a sync by the cluster.
    on_both(machines, "sync")?;
    start(machines)?;
    machines.run("node1", &until("test $(clustat | grep -c ', rgmanager') = 2"))?;
    print!("{}", machines.run("node1", ADD)?);
    NODES.into_iter().try_for_each(|node| boot(machines, node))
}

/// Boots a machine unless it is on, and lets the clients reach its server.
fn boot(machines: &Machines, node: &str) -> io::Result<()> {
    machines.boot(node)?;
    let port = writers::port(node);
    machines.hardware(node, &format!("hostfwd_add admin tcp:127.0.0.1:{port}-:5432")).map(drop)
}

/// Waits until the service runs on `primary`, and has commits while the other copy can take over.
fn settle(machines: &Machines, writers: &mut Writers, primary: &str) -> io::Result<()> {
    let is_complete = format!(
        "cluster service show db >/run/shown 2>&1 && grep -q 'started on {primary}' /run/shown && \
         grep -q 'streaming.*, can take over' /run/shown"
    );
    let line = format!("({}) || {{ cat /run/shown; false; }}", until(&is_complete));
    for _ in 0..MAX_ATTEMPTS {
        machines.run(primary, &line)?;
        if writers.commit(COMMITS)? < PARTNER_TIMEOUT {
            return Ok(());
        }
    }
    Err(io::Error::other("the commits keep stalling"))
}

/// All acknowledged numbers exist, the copies are equal, and their tables and indexes are sound.
fn verify(machines: &Machines, acknowledged: &BTreeSet<u64>) -> io::Result<()> {
    let query = |node, query: &str| machines.run(node, &format!("{PSQL} -c \"{query}\""));
    let select = "SELECT n FROM numbers ORDER BY n";
    let (rows, end) = (query("node1", select)?, query("node1", "SELECT pg_current_wal_lsn()")?);
    let stored = BTreeSet::from_iter(rows.lines().filter_map(|it| it.parse().ok()));
    let lost = Vec::from_iter(acknowledged.difference(&stored));
    ensure(lost.is_empty(), &format!("lost commits: {lost:?}"))?;
    let has_all = format!("SELECT pg_last_wal_replay_lsn() >= '{}'", end.trim());
    machines.run("node2", &until(&format!("{PSQL} -c \"{has_all}\" | grep -x t")))?;
    ensure(query("node2", select)? == rows, "the copies differ")?;
    on_both(machines, &format!("{AMCHECK} --heapallindexed postgres"))?;
    println!("all {} acknowledged commits are in both copies", acknowledged.len());
    Ok(())
}
