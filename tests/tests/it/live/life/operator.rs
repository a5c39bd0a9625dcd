//! The simulated operator: sets the cluster up, and carries out the steps with the commands of the
//! manual.

mod waiting;

use std::time::{Duration, Instant};

use lab::{Hardware, Ran};

use super::oracle::{self, KEY, Oracle, Property};
use super::plan::{Host, Life, Model, Removal, Step, Stop, Witness};
use super::site::{Site, WITNESS, name, names};

/// Exit status of a command that has changed nothing.
const REFUSED: i32 = 3;

/// The port of the hypervisor: the name of the virtual machine.
const GUEST: &str = "guest";

/// The comment of the lines that the operator adds to `authorized_keys`.
const OWN_LINE: &str = "operator";

/// The address of `cluster-witness serve`, and its unit.
const URL: &str = "http://witness/life";
const SERVER: &str = "cluster-witness-server";

pub(super) struct Operator {
    pub(super) site: Site,
    model: Model,
    oracle: Oracle,
    token: Duration,
    /// The port of each node at its fence device.
    ports: Vec<(Host, String)>,
    /// Hosts that have joined with files of their own, and may still have them.
    fresh: Vec<Host>,
    /// The witness must refuse the running nodes, and the operator has not overruled it yet.
    owes_consent: bool,
}

impl Operator {
    pub(super) fn new(site: Site, life: &Life) -> Self {
        let (model, oracle) = (Model::new(life.nodes, life.witness), Oracle::new(site.log.clone()));
        Self {
            site,
            model,
            oracle,
            token: life.token,
            ports: Vec::new(),
            fresh: Vec::new(),
            owes_consent: false,
        }
    }

    pub(super) fn violations(&self) -> impl Iterator<Item = String> {
        self.oracle.violations()
    }

    /// Runs a command, and logs it with its output.
    fn attempt(&self, host: Host, line: &str) -> Ran {
        self.site.log.write(&format!("[{}]# {line}", name(host)));
        let ran = self.site.run(host, &format!("({line}) 2>&1"));
        self.site.log.write(&ran.stdout);
        ran
    }

    /// Runs a command that must succeed.
    fn run(&self, host: Host, line: &str) -> Result<(), String> {
        let Ran { code, stdout, stderr } = self.attempt(host, line);
        let failure = || format!("[{}]# {line}\nexits with {code:?}: {stdout}{stderr}", name(host));
        if code == Some(0) { Ok(()) } else { Err(failure()) }
    }

    /// Lets `from` log in to these hosts as the tutorial describes it, but only during `work`. So
    /// all access that remains is that of the cluster.
    fn with_access<T>(&self, from: Host, to: &[Host], work: impl FnOnce() -> T) -> T {
        let key = "f=/root/.ssh/id_ed25519; test -e $f || ssh-keygen -q -t ed25519 -N '' -f $f; \
                   cut -d ' ' -f 1,2 $f.pub";
        let key = self.site.run(from, key).stdout;
        let file = "/root/.ssh/authorized_keys";
        for &host in to {
            let add = format!(
                "mkdir -p -m 700 /root/.ssh; echo {} {OWN_LINE} >>{file}; \
                 cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub",
                key.trim()
            );
            let (host_key, host) = (self.site.run(host, &add).stdout, name(host));
            let confirm = format!(
                "ssh-keygen -F {host} | grep -qF '{0}' || \
                 {{ ssh-keygen -R {host}; echo {host} {0} >>/root/.ssh/known_hosts; }}",
                host_key.trim()
            );
            self.site.run(from, &confirm);
        }
        let result = work();
        for &host in to {
            self.site.run(host, &format!("sed -i '/ {OWN_LINE}$/d' {file}"));
        }
        result
    }

    /// A running node other than `except`. It varies, because every command must work on any node.
    fn desk(&self, except: &[Host]) -> Host {
        let mut nodes = self.model.running();
        nodes.retain(|it| !except.contains(it));
        nodes[self.oracle.step % nodes.len()]
    }

    /// Connects a machine to a port, and returns the argument for `cluster fence`.
    fn connect(&mut self, host: Host, port: String) -> String {
        self.site.write_shared(&format!("ports/{port}"), &name(host));
        let argument = format!("--node {}:{port}", name(host));
        self.ports.retain(|(other, _)| *other != host);
        self.ports.push((host, port));
        argument
    }

    /// Connects a machine to an outlet that was never used.
    fn connect_to_strip(&mut self, host: Host) -> String {
        self.connect(host, format!("{}{host}", self.oracle.step))
    }

    pub(super) fn set_up(&mut self) -> Result<(), String> {
        let (nodes, guest) = (self.model.nodes(), self.model.guest.ok_or("there is no guest")?);
        let mut configure = format!("configure-cluster {} {}", self.token.as_millis(), name(guest));
        for &host in &nodes {
            self.site.install(host);
            if host != guest {
                configure += &format!(" {}", self.connect_to_strip(host));
            }
        }
        self.connect(guest, GUEST.to_owned());
        self.site.write_shared("hypervisor", "kvm0");
        let (mut others, mut witness) = (nodes[1..].to_vec(), URL);
        if self.model.witness == Witness::Server {
            self.run(WITNESS, &format!("systemctl start {SERVER}"))?;
        } else {
            others.push(WITNESS);
            witness = "witness";
        }
        let setup = format!("cluster setup life {} --witness {witness}", names(&nodes));
        self.with_access(1, &others, || self.run(1, &setup))?;
        self.run(1, &configure)?;
        self.settle(&[], false)
    }

    /// Carries out a step, and waits for the state that it must lead to.
    pub(super) fn take(&mut self, step: &Step) -> Result<(), String> {
        self.oracle.step += 1;
        let mut outdated = Vec::new();
        match *step {
            Step::Edit(host) => self.edit(host)?,
            Step::Move(host) => self.move_to(host)?,
            Step::RotateKey => self.rotate_key()?,
            Step::Migrate => self.migrate()?,
            Step::Shutdown(host) => self.site.shut_down(host)?,
            Step::Cut(host) => self.site.cut_power(host),
            Step::StopAll(how) => self.stop_all(how)?,
            Step::Start(ref hosts) => {
                self.owes_consent = self.model.needs_consent(hosts);
                hosts.iter().for_each(|host| self.site.boot(*host));
                outdated.extend(hosts.iter().filter(|it| self.model.is_outdated(**it)));
            }
            Step::Add(host) => self.add(host)?,
            Step::Remove(host, how) => self.remove(host, how)?,
            Step::Replace(old, new) => self.replace(old, new)?,
            Step::Wipe(host) => self.replace(host, host)?,
            Step::Snapshot(host) => self.site.machines.snapshot(host),
            Step::Restore(host) => self.site.machines.restore(host),
            Step::StopWitness => self.run(WITNESS, &format!("systemctl stop {SERVER}"))?,
            Step::StartWitness => self.run(WITNESS, &format!("systemctl start {SERVER}"))?,
            Step::EmptyWitness => self.empty_witness()?,
        }
        let was_quorate = self.model.is_quorate();
        self.model.apply(step);
        self.settle(&outdated, !was_quorate)?;
        if *step == Step::StartWitness && self.model.is_quorate() {
            self.await_witness_vote()?;
        }
        if std::mem::take(&mut self.owes_consent) {
            let how = format!("{} continue without consent", names(&self.model.running()));
            self.oracle.violated(Property::OutdatedNodeHasNoVote, how);
        }
        if matches!(step, Step::Start(_) | Step::StopAll(_) | Step::Cut(_) | Step::Shutdown(_)) {
            self.watch_outsiders();
        }
        self.oracle.check_votes(&self.site, &self.model);
        if self.model.is_quorate() {
            self.oracle.check_access(&self.site, &self.model);
        }
        Ok(())
    }

    /// After a life, the cluster has no problem.
    pub(super) fn finish(&mut self) -> Result<(), String> {
        let checked = self.run(self.desk(&[]), "cluster check");
        self.oracle.check_safety(&self.site);
        checked
    }

    /// Adds a file. On a node that has all edits, it also changes one and removes one: elsewhere
    /// that could be a conflict, which only a person can resolve.
    fn edit(&mut self, host: Host) -> Result<(), String> {
        let (step, mut files) = (self.oracle.step.to_string(), self.oracle.files.clone());
        let (mut line, mut written) = ("cd /srv/site".to_owned(), vec![step.clone()]);
        let is_current = oracle::files(&self.site, host) == files;
        if is_current {
            line.extend(files.pop_first().map(|(oldest, _)| format!(" && rm {oldest}")));
            written.push("latest".to_owned());
        }
        for file in &written {
            line += &format!(" && echo {step} >{file}");
            files.insert(file.clone(), step.clone());
        }
        self.run(host, &line)?;
        let needs_witness = !self.model.is_witness_on && !self.model.missing().is_empty();
        match self.run(host, "cluster files push") {
            // A consent would give up acknowledged edits, so the operator takes this one back.
            Err(why) if !is_current && why.contains("which no present node has") => {
                return self.run(host, &format!("rm /srv/site/{step}"));
            }
            // The register needs the witness to leave a node out. It is repaired for this push.
            Err(why) if needs_witness && why.contains("see cluster status") => {
                self.run(WITNESS, &format!("systemctl start {SERVER}"))?;
                self.model.apply(&Step::StartWitness);
                self.run(host, "timeout 120 sh -c 'until cluster files push; do :; done'")?;
                self.run(WITNESS, &format!("systemctl stop {SERVER}"))?;
                self.model.apply(&Step::StopWitness);
            }
            result => result?,
        }
        self.oracle.files = files;
        for node in self.model.running() {
            if !oracle::files(&self.site, node).contains_key(&step) {
                self.oracle.violated(Property::OkIsTrue, format!("{} lacks the push", name(node)));
            }
        }
        Ok(())
    }

    fn move_to(&mut self, host: Host) -> Result<(), String> {
        for service in ["www", "db"] {
            // The database may be waiting for a missing node.
            if oracle::owners(&self.site, service).iter().any(|it| *it != host) {
                self.run(
                    self.desk(&[]),
                    &format!("cluster service move {service} {}", name(host)),
                )?;
                // A unit is active before its program has taken the file lock.
                let owners = oracle::owners(&self.site, service);
                if owners.iter().any(|it| *it != host) {
                    let how = format!("{service} has moved, and runs on {}", names(&owners));
                    self.oracle.violated(Property::OkIsTrue, how);
                }
            }
        }
        Ok(())
    }

    /// The nodes create the record again at their next access, which the check causes.
    fn empty_witness(&self) -> Result<(), String> {
        let records = "/var/lib/cluster-witness/*";
        let empty =
            format!("systemctl stop {SERVER} && rm -r {records} && systemctl start {SERVER}");
        self.run(WITNESS, &empty)?;
        self.attempt(self.desk(&[]), "cluster check");
        let is_back = "until grep -rqs vote /var/lib/cluster-witness/; do sleep 0.1; done";
        self.run(WITNESS, &format!("timeout 30 sh -c '{is_back}'"))
    }

    fn rotate_key(&mut self) -> Result<(), String> {
        let desk = self.desk(&[]);
        let old = self.site.read(desk, KEY);
        self.run(desk, "cluster key rotate")?;
        let new = self.site.read(desk, KEY);
        if new == old || self.model.nodes().iter().any(|it| self.site.read(*it, KEY) != new) {
            self.oracle.violated(Property::OkIsTrue, "not all nodes have a new key".to_owned());
        }
        Ok(())
    }

    /// The guest runs on its new hypervisor before the network has learned that. Afterwards, the
    /// operator gives the fence device the new address.
    fn migrate(&mut self) -> Result<(), String> {
        let (guest, desk) = (self.model.guest.ok_or("there is no guest")?, self.desk(&[]));
        // `trust_status` applies after a check that has seen the guest.
        self.attempt(desk, "cluster fence check");
        let hypervisor = format!("kvm{}", self.oracle.step);
        let end = Instant::now() + self.token * 3 / 5;
        self.site.machines.cut(guest);
        self.site.write_shared("hypervisor", &hypervisor);
        while Instant::now() < end {
            self.site.await_new_owner();
        }
        self.site.machines.heal(guest);
        self.settle(&[], false)?;
        self.run(desk, &format!("cluster fence change virsh ip={hypervisor}"))
    }

    fn stop_all(&mut self, how: Stop) -> Result<(), String> {
        let running = self.model.running();
        if how == Stop::PowerCut {
            running.iter().for_each(|host| self.site.cut_power(*host));
            return Ok(());
        }
        self.run(self.desk(&[]), "cluster stop --all")?;
        for what in ["www", "db", "job"] {
            if oracle::owners(&self.site, what).iter().any(|it| running.contains(it)) {
                self.oracle.violated(Property::OkIsTrue, format!("{what} runs after the stop"));
            }
        }
        running.iter().try_for_each(|host| self.site.shut_down(*host))
    }

    fn add(&mut self, host: Host) -> Result<(), String> {
        if !self.site.is_on(host) {
            self.site.install(host);
        }
        self.fresh.push(host);
        let desk = self.desk(&[]);
        self.change_nodes(desk, &[host], &format!("cluster add {}", name(host)))?;
        let device = match self.model.guest {
            None => format!("virsh {}", self.connect(host, GUEST.to_owned())),
            Some(_) => format!("strip {}", self.connect_to_strip(host)),
        };
        self.run(desk, &format!("cluster fence change {device}"))
    }

    fn remove(&mut self, host: Host, how: Removal) -> Result<(), String> {
        let (desk, node) = (self.desk(&[host]), name(host));
        let copy =
            format!("cluster config show --passwords >/run/new && without-node {node} /run/new");
        let remove = format!("cluster remove {node}");
        let line = match how {
            Removal::Remove => remove.clone(),
            Removal::Apply => format!("{copy} && cluster apply /run/new"),
            Removal::ConfigEdit => format!("EDITOR='without-node {node}' cluster config edit"),
            Removal::ConfigRestore => format!("{copy} && cluster config restore /run/new"),
        };
        match self.change_nodes(desk, &[], &line) {
            Err(refusal) if how != Removal::Remove && refusal.contains(&remove) => {
                self.change_nodes(desk, &[], &remove)?;
            }
            done => done?,
        }
        // The manual asks for this if a copy of an erased host exists.
        if self.site.is_on(host) && self.model.has_snapshot(host) {
            let force = if self.model.missing().is_empty() { "" } else { " --force" };
            self.change_nodes(desk, &[], &format!("cluster key revoke{force}"))?;
        }
        Ok(())
    }

    /// The new machine gets the outlet of the old one, or its name at the hypervisor.
    fn replace(&mut self, old: Host, new: Host) -> Result<(), String> {
        self.site.install(new);
        self.fresh.push(new);
        let port = self.ports.iter().find(|(host, _)| *host == old).ok_or("it has no port")?;
        self.connect(new, port.1.clone());
        let hosts = if old == new { name(old) } else { names(&[old, new]) };
        self.change_nodes(self.desk(&[]), &[new], &format!("cluster replace {hosts}"))
    }

    /// Runs a command that changes the nodes. Its final check reports nodes that are off, and a
    /// database that waits for them, so it may fail then. The oracle checks its effect.
    fn change_nodes(&self, desk: Host, new: &[Host], line: &str) -> Result<(), String> {
        let ran = self.with_access(desk, new, || self.attempt(desk, line));
        let is_excused = !self.model.missing().is_empty() && ran.code != Some(REFUSED);
        if ran.code == Some(0) || is_excused && ran.stdout.contains("the check has found problems")
        {
            return Ok(());
        }
        Err(format!("[{}]# {line}\nexits with {:?}: {}", name(desk), ran.code, ran.stdout))
    }
}
