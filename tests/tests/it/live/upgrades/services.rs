//! Failover between releases: `fenced` and `rgmanager` of an earlier release work together with the
//! current ones.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use lab::old_release::former;
use lab::power::Rack;
use lab::{Lab, TIMEOUT, programs};
use serde_json::{Value, json};

use crate::live::takeovers::{HOSTS, SERVICES, Services, all_run};

#[test]
#[ignore = "root"]
fn services_fail_over_between_hosts_of_two_releases() {
    let former = former();
    let (services, mut lab) = Services::new(HOSTS);
    lab.install(0, &former.programs);
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_run(&lab, &rack, 0);
    for host in 0..HOSTS {
        let _ = rack.crash(host);
        all_run(&lab, &rack, host + 1);
    }
    assert!(services.owners() > SERVICES, "nothing was taken over");
}

/// Starts the managers of a host again, from these programs. Its services keep running.
fn replace_managers(lab: &Lab, host: usize, programs: &Path) {
    link_managers(lab, host, programs);
    let before = manager_pids(lab, host);
    let line = "pkill -HUP -x rgmanager; pkill -KILL -x fenced\n";
    fs::write(lab.home(host).dir().join("do"), line).expect("the host reads its pipe");
    until("both managers have restarted", || {
        let now = manager_pids(lab, host);
        let is_new = |index: usize| now[index].is_some() && now[index] != before[index];
        (is_new(0) && is_new(1)).then_some(()).ok_or_else(|| format!("{before:?}, {now:?}"))
    });
}

/// Sets the directory at the front of the `PATH` of the managers of a host.
fn link_managers(lab: &Lab, host: usize, programs: &Path) {
    let link = lab.home(host).dir().join("managers");
    symlink(programs, link.with_extension("new")).expect("the test owns it");
    fs::rename(link.with_extension("new"), link).expect("the test owns it");
}

/// The announced process ids of `rgmanager` and `fenced` of a host, while they are in their groups.
fn manager_pids(lab: &Lab, host: usize) -> [Option<u32>; 2] {
    let mut connection = lab.connect(host).expect("its daemon runs");
    let me = connection.status().expect("its daemon runs").me.id;
    [&b"rgmanager\0"[..], b"fenced:default\0"].map(|group| {
        let members = connection.group_members(group).expect("its daemon runs");
        members.iter().find(|member| member.node == me).map(|member| member.pid)
    })
}

/// The state of a manager as JSON, so that no field is hidden by the types of this release.
fn state(socket: &Path, field: &str) -> Result<Value, String> {
    let ask = || -> std::io::Result<Value> {
        let mut stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        writeln!(stream, "\"{field}\"")?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    };
    let reply = ask().map_err(|why| format!("{}: {why}", socket.display()))?;
    let view = &reply[field];
    if view["acting"] == true { Ok(view[field].clone()) } else { Err(reply.to_string()) }
}

/// Waits until the managers of all hosts act on equal states, and returns those of the services
/// and of the fence domain.
fn common_states(lab: &Lab) -> [Value; 2] {
    [("rgmanager.sock", "services"), ("fenced.sock", "domain")].map(|(socket, field)| {
        until("all replicas are equal", || {
            let of = |host: usize| state(&lab.home(host).dir().join(socket), field);
            let states: Vec<Value> = (0..HOSTS).map(of).collect::<Result<_, _>>()?;
            let are_equal = states.iter().all(|state| *state == states[0]);
            are_equal.then(|| states[0].clone()).ok_or_else(|| json!(states).to_string())
        })
    })
}

/// Repeats a query of the hosts until it succeeds. Its error describes what it has found.
fn until<T>(event: &str, mut query: impl FnMut() -> Result<T, String>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        match query() {
            Ok(found) => return found,
            Err(found) => assert!(Instant::now() < end, "not in time: {event}: {found}"),
        }
    }
}

#[test]
#[ignore = "root"]
fn replicas_stay_equal_while_managers_are_upgraded_and_one_of_the_last_release_joins() {
    let (old, new) = (former().programs, programs());
    let (services, mut lab) = Services::new(HOSTS);
    for host in 0..HOSTS {
        lab.install(host, &old);
        link_managers(&lab, host, &old);
        let also = lab.home(host).dir().join("also");
        let script = fs::read_to_string(&also).expect("the test owns it");
        fs::write(also, format!("PATH=$home/managers:$PATH\n{script}")).expect("the test owns it");
    }
    let rack = Rack::new(&lab);
    rack.on(&[0, 1, 2]);
    all_run(&lab, &rack, 0);
    let _ = rack.crash(2);
    all_run(&lab, &rack, 1);
    let ran = lab.run(0, "cluster standby iscsi3");
    assert_eq!(ran.code, Some(0), "{ran:?}");

    let (load, is_over) = (AtomicUsize::new(0), AtomicBool::new(false));
    thread::scope(|scope| {
        let _end = SetOnDrop(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                // A command fails while the managers of its host restart.
                let ran = lab.run(1, "clusvcadm -R s9 && cluster-lock -w 10 job true");
                load.fetch_add(usize::from(ran.code == Some(0)), Ordering::Relaxed);
            }
        });
        // In the fourth and fifth step, the last release gets its state from this one.
        let steps = [(0, &new), (1, &new), (2, &new), (2, &old), (0, &old), (0, &new)];
        for (step, (host, programs)) in steps.into_iter().enumerate() {
            replace_managers(&lab, host, programs);
            let before = load.load(Ordering::Relaxed);
            until("a service restarts and a lock is granted", || {
                let has_worked = load.load(Ordering::Relaxed) > before;
                has_worked.then_some(()).ok_or_else(|| lab.run(1, "clustat -l").stdout)
            });
            let [services, domain] = common_states(&lab);
            assert_eq!(services["book"]["nodes"]["3"]["standby"], true, "{services}");
            let fenced = &domain["nodes"]["3"];
            assert_eq!(fenced["safe"]["proof"], "fenced", "{domain}");
            assert_eq!(fenced["ended"].as_array().map(Vec::len), Some(1), "{domain}");
            // Only after the third step do all managers have the new rules.
            let rules = if step == 2 { [5, 4] } else { [4, 3] };
            assert_eq!([&services["rules"], &domain["rules"]], rules);
            if step > 0 {
                let ran = lab.run(1, "clusvcadm -Z s1 && clusvcadm -U s1");
                assert_eq!(ran.code == Some(0), step == 2, "0.5 stores no freeze: {ran:?}");
            }
        }
    });
    all_run(&lab, &rack, 1);
    assert!(services.owners() > SERVICES, "nothing was restarted");
}

/// Ends the load also if the test fails.
struct SetOnDrop<'f>(&'f AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
