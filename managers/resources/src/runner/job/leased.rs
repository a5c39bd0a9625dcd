//! Runs an address or a unit under its guard, which [`lease::guard`] describes.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use agents::{Call, Ended, run};
use lease::address::{Placement, is_assigned};
use lease::resource::{Files, Resource};

use super::{Answer, Job, JobAction};
use crate::backend::ResourceBackend;
use crate::runner::host::is_installed;
use crate::runner::unit::{QUERY_TIMEOUT, logged_cause, property, run_unit, systemctl};

/// A guard that gets no lease ends by itself, after a time that follows the token timeout.
const GUARD_TIMEOUT: Duration = Duration::from_secs(3600);

/// Exit status of `systemctl` for a unit that does not exist.
const NOT_INSTALLED: i32 = 5;

/// Programs that let a daemon or a login session outside of the unit do the work.
const DELEGATES: [&str; 11] = [
    "docker",
    "docker-compose",
    "podman",
    "podman-compose",
    "nerdctl",
    "virsh",
    "lxc",
    "machinectl",
    "systemd-run",
    "su",
    "runuser",
];

/// Why the end of a lease would not stop a unit.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Unstoppable {
    #[error("it is another name of {0}: use that one")]
    Alias(String),
    #[error("it only runs an init script")]
    Generated,
    #[error("it has Type=oneshot or RemainAfterExit, so its work outlasts its processes")]
    Oneshot,
    #[error("it has KillMode={0}, so it expects processes to outlast it")]
    KillMode(String),
    #[error("it has a PAMName, so its processes leave it")]
    Session,
    #[error("it runs {0}, whose work continues when the unit is killed")]
    Delegates(&'static str),
    #[error("this host cannot kill a control group, which needs Linux 5.14 and cgroup v2")]
    Kernel,
}

impl Job {
    pub(super) async fn leased(&self) -> Answer {
        let Some(resource) = self.attributes.lease() else {
            return Answer::Absent(format!("{} is not the name of a unit", self.name));
        };
        if let Some(answer) = self.lease_obstacle().await {
            return answer;
        }
        match (&resource, &self.means) {
            (Resource::Address(ip), ResourceBackend::Ocf { parameters, .. }) => {
                self.leased_address(&resource, *ip, parameters).await
            }
            (Resource::Unit(_), ResourceBackend::Unit(name)) => {
                self.leased_unit(&resource, name).await
            }
            _ => Answer::Absent(format!("{} cannot have a lease", self.id)),
        }
    }

    /// Why this host could get no lease, for a start or a validation.
    pub(super) async fn lease_obstacle(&self) -> Option<Answer> {
        if matches!(self.does, JobAction::Start | JobAction::Validate { .. })
            && self.host.unit("cluster-lease@").is_none()
        {
            return Some(Answer::Absent(
                "a lease needs systemd, and the package fenced".to_owned(),
            ));
        }
        let lacks_fenced = self.does == (JobAction::Validate { thorough: false })
            && !lease::control::is_served(&self.host.run_dir).await;
        lacks_fenced
            .then(|| Answer::Failed("fenced, which gets its lease, does not run".to_owned()))
    }

    fn is_held(&self, resource: &Resource) -> bool {
        Files::new(&self.host.run_dir).is_held(&resource.name())
    }

    /// The status of a resource that does not run. A probe must not overlook its guard, which would
    /// keep other nodes from starting it.
    pub(super) fn stopped(&self, resource: &Resource) -> Answer {
        let has_guard = Files::new(&self.host.run_dir).exists(&resource.name());
        if has_guard && !self.watches() {
            Answer::Failed("it has stopped, and still has its guard".to_owned())
        } else {
            Answer::Stopped
        }
    }

    pub(super) fn running(&self, resource: &Resource) -> Answer {
        if self.is_held(resource) {
            Answer::Done
        } else {
            Answer::Failed("it runs without a lease".to_owned())
        }
    }

    async fn leased_address(
        &self,
        resource: &Resource,
        ip: IpAddr,
        given: &[(String, String)],
    ) -> Answer {
        let value = |name: &str| given.iter().find(|it| it.0 == name).map(|it| it.1.as_str());
        let placement = || {
            let prefix = value("cidr_netmask")
                .map(|it| it.parse().map_err(|_| format!("{it} is no prefix length")));
            Placement::find(ip, prefix.transpose()?, value("nic")).map_err(|why| why.to_string())
        };
        match self.does {
            JobAction::Validate { .. } => placement().map_or_else(Answer::Failed, |_| Answer::Done),
            JobAction::Start => {
                let placement = match placement() {
                    Ok(placement) => placement,
                    Err(why) => return Answer::Failed(why),
                };
                let is_new = value("run_arping").is_some() && !self.is_held(resource);
                if is_new && is_in_use(ip, &placement.interface).await {
                    return Answer::Failed(format!("another host uses {ip}"));
                }
                self.start_guard(resource, Some(&placement)).await
            }
            JobAction::Stop => self.stop_guard(resource).await,
            JobAction::Status { .. } => match is_assigned(ip) {
                Ok(true) => self.running(resource),
                Ok(false) => self.stopped(resource),
                Err(why) => Answer::Unknown(format!("the addresses cannot be listed: {why}")),
            },
            JobAction::Other(_) => Answer::Done,
        }
    }

    async fn leased_unit(&self, resource: &Resource, name: &str) -> Answer {
        let guard = resource.guard_unit();
        let act = || run_unit(&self.host, name, Some(&guard), self.does, self.limit);
        match self.does {
            JobAction::Validate { .. } | JobAction::Start => {
                let mut answer = self.check_unit(name).await;
                if answer == Answer::Done && self.does == JobAction::Start {
                    answer = self.start_guard(resource, None).await;
                }
                if answer == Answer::Done { act().await } else { answer }
            }
            JobAction::Stop => {
                if act().await != Answer::Done {
                    // The guard's stop would wait for that of the unit. Its end kills the unit.
                    let kill = ["kill", "--signal=KILL", "--kill-who=main", "--", &guard];
                    systemctl(&self.host, &kill, QUERY_TIMEOUT).await;
                }
                self.stop_guard(resource).await
            }
            JobAction::Status { .. } => match act().await {
                Answer::Done if self.watches() && self.has_escaped(name).await => {
                    Answer::Failed("its main process has left the unit, and so its lease".into())
                }
                Answer::Done => self.running(resource),
                Answer::Stopped => self.stopped(resource),
                other @ (Answer::Absent(_) | Answer::Failed(_) | Answer::Unknown(_)) => other,
            },
            JobAction::Other(_) => Answer::Done,
        }
    }

    /// Whether the main process is in another control group, such as that of a login session.
    async fn has_escaped(&self, name: &str) -> bool {
        let main = property(&self.host, name, "MainPID").await;
        let groups = std::fs::read_to_string(format!("/proc/{main}/cgroup"));
        // systemd starts a process in its own scope.
        groups.is_ok_and(|it| !it.contains(name) && !it.contains("init.scope"))
    }

    async fn check_unit(&self, name: &str) -> Answer {
        let properties = "Id,SourcePath,Type,RemainAfterExit,KillMode,PAMName,\
                          ExecStartPre,ExecStart,ExecStartPost";
        let shown =
            systemctl(&self.host, &["show", "-p", properties, "--", name], QUERY_TIMEOUT).await;
        if !shown.is_success() {
            return Answer::Failed(format!("systemd does not answer: {}", shown.reason()));
        }
        let kernel = (!lease::guard::can_kill_units()).then_some(Unstoppable::Kernel);
        match unstoppable(name, &shown.stdout.text()).or(kernel) {
            Some(why) => Answer::Absent(format!("a lease cannot stop {name}: {why}")),
            None => Answer::Done,
        }
    }

    /// Waits for the lease. The guard of an address has added it then.
    pub(super) async fn start_guard(
        &self,
        resource: &Resource,
        placement: Option<&Placement>,
    ) -> Answer {
        if !self.is_held(resource)
            && let Err(why) = Files::new(&self.host.run_dir).want(resource, placement)
        {
            return Answer::Failed(format!("its lease cannot be requested: {why}"));
        }
        let (guard, started) = (resource.guard_unit(), SystemTime::now());
        let outcome = systemctl(&self.host, &["start", "--", &guard], GUARD_TIMEOUT).await;
        if outcome.is_success() {
            return Answer::Done;
        }
        Answer::Failed(
            logged_cause(&self.host, &guard, started).await.unwrap_or_else(|| outcome.reason()),
        )
    }

    pub(super) async fn stop_guard(&self, resource: &Resource) -> Answer {
        if self.host.systemd.is_dir() {
            let stop = ["stop", "--", &resource.guard_unit()];
            let outcome = systemctl(&self.host, &stop, self.limit).await;
            if !outcome.is_success() && outcome.ended != Ended::Exited(NOT_INSTALLED) {
                return Answer::Failed(outcome.reason());
            }
        }
        // The guard may have failed to end the resource, or that may have run without one.
        let (resource, run_dir) = (resource.clone(), self.host.run_dir.clone());
        let ended =
            tokio::task::spawn_blocking(move || lease::guard::end(&resource, &run_dir)).await;
        let ended = ended.unwrap_or_else(|why| Err(why.into()));
        ended.map_or_else(|why| Answer::Failed(why.to_string()), |()| Answer::Done)
    }
}

/// Duplicate address detection. A lease excludes only the nodes of this cluster.
async fn is_in_use(ip: IpAddr, interface: &str) -> bool {
    let address = ip.to_string();
    let arguments = ["-q", "-D", "-c", "2", "-w", "3", "-I", interface, &address];
    let call = Call {
        arguments: arguments.map(Into::into).into(),
        limit: QUERY_TIMEOUT,
        ..Call::new("arping")
    };
    ip.is_ipv4() && is_installed("arping") && run(&call).await.ended == Ended::Exited(1)
}

/// Judges the output of `systemctl show`.
fn unstoppable(name: &str, shown: &str) -> Option<Unstoppable> {
    let value = |key: &str| shown.lines().find_map(|it| it.strip_prefix(key)).unwrap_or_default();
    let commands = shown.lines().filter(|it| it.starts_with("ExecStart"));
    let words = commands.flat_map(|it| it.split([' ', '=', ';', '"', '\'']));
    let is_program = |word: &&str| !word.contains('/') || word.contains("bin/");
    let mut programs = words.filter(is_program).filter_map(|it| it.rsplit('/').next());
    if value("Id=") != name {
        Some(Unstoppable::Alias(value("Id=").to_owned()))
    } else if value("SourcePath=").contains("/init.d/") {
        Some(Unstoppable::Generated)
    } else if value("Type=") == "oneshot" || value("RemainAfterExit=") == "yes" {
        Some(Unstoppable::Oneshot)
    } else if !["control-group", "mixed"].contains(&value("KillMode=")) {
        Some(Unstoppable::KillMode(value("KillMode=").to_owned()))
    } else if !value("PAMName=").is_empty() {
        Some(Unstoppable::Session)
    } else {
        programs
            .find_map(|word| DELEGATES.into_iter().find(|it| *it == word))
            .map(Unstoppable::Delegates)
    }
}

#[cfg(test)]
mod tests {
    use super::{Unstoppable, unstoppable};

    #[test]
    fn a_unit_whose_work_outlasts_its_processes_is_refused() {
        let start = |line: &str| format!("ExecStart={{ path=/bin/sh ; argv[]={line} ; pid=0 }}");
        let judge = |first: &str| {
            unstoppable(
                "a.service",
                &format!("{first}\nId=a.service\nType=simple\nKillMode=mixed\n"),
            )
        };
        assert_eq!(judge(&start("/usr/sbin/nginx -p /srv/docker")), None);
        for (line, why) in [
            ("Id=b.service", Unstoppable::Alias("b.service".to_owned())),
            ("SourcePath=/etc/init.d/a", Unstoppable::Generated),
            ("Type=oneshot", Unstoppable::Oneshot),
            ("RemainAfterExit=yes", Unstoppable::Oneshot),
            (&start("/bin/su - app -c server"), Unstoppable::Delegates("su")),
            ("KillMode=process", Unstoppable::KillMode("process".to_owned())),
            ("PAMName=login", Unstoppable::Session),
            (&start("/usr/bin/podman run a"), Unstoppable::Delegates("podman")),
            (&start("/bin/sh -c 'docker compose up'"), Unstoppable::Delegates("docker")),
        ] {
            assert_eq!(judge(line), Some(why));
        }
    }
}
