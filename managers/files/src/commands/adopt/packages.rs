//! Installs the packages that the replaced host had.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Command, Stdio};

use super::plan::Plan;
use super::{lines, missing};

/// Keeps configuration files, and waits for other runs of `apt`, such as automatic upgrades.
const INSTALL: &str = "apt-get install -y --no-install-recommends \
                       -o Dpkg::Options::=--force-confold -o DPkg::Lock::Timeout=120 --";

/// Program that decides whether packages may start services. Debian has none by default.
const POLICY: &str = "/usr/sbin/policy-rc.d";

/// Packages of the replaced host that this machine does not have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Packages {
    pub(super) manual: Vec<String>,
    /// Dependencies and recommended packages.
    pub(super) automatic: Vec<String>,
}

impl Packages {
    pub(super) fn missing(plan: &Plan) -> Self {
        let manual = lines("apt-mark", &["showmanual"]);
        let all = &manual | &lines("apt-mark", &["showauto"]);
        Self { manual: missing(&plan.packages, &manual), automatic: missing(&plan.automatic, &all) }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.manual.is_empty() && self.automatic.is_empty()
    }

    /// Installs the packages, whose configuration files come from the cluster. Returns the manual
    /// ones that no repository has, or `None` if the installation has failed. Both are printed.
    /// With `quiet`, the programs of Debian print only errors.
    pub(super) fn install(
        self,
        quiet: bool,
        out: &mut dyn Write,
    ) -> io::Result<Option<Vec<String>>> {
        let run = |line: &str, packages: &[String]| {
            let mut words = line.split(' ');
            let mut command = Command::new(words.next().unwrap_or_default());
            command.args(words).args(packages).env("DEBIAN_FRONTEND", "noninteractive");
            let stdout = if quiet { Stdio::null() } else { Stdio::inherit() };
            command.stdin(Stdio::null()).stdout(stdout).status().map(|status| status.success())
        };
        // Old lists may still be sufficient.
        let _ = run("apt-get -q update", &[]);
        let policy = Command::new("apt-cache")
            .env("LC_ALL", "C")
            .args(["policy", "--"])
            .args(self.manual.iter().chain(&self.automatic))
            .stderr(Stdio::null())
            .output()?;
        let available = available(&String::from_utf8_lossy(&policy.stdout));
        let is_available = |package: &String| available.contains(package);
        let (manual, unavailable): (Vec<_>, Vec<_>) =
            self.manual.into_iter().partition(is_available);
        // The others are outdated, such as old kernels and libraries.
        let automatic: Vec<String> = self.automatic.into_iter().filter(is_available).collect();
        let all = [manual, automatic.clone()].concat();
        let _policy = NoServices::start()?;
        // Completes an interrupted installation. If that fails, `apt-get` reports the reason.
        let _ = run("dpkg --force-confold --configure --pending", &[]);
        let is_installed = run(INSTALL, &all)?
            && (automatic.is_empty() || run("apt-mark -qq auto --", &automatic)?);
        if !is_installed {
            let text = "The packages were not installed. Correct this, and run the command again.";
            writeln!(out, "{text}")?;
            return Ok(None);
        }
        if !unavailable.is_empty() {
            let names = unavailable.join(" ");
            let text = "Install them from their files.";
            writeln!(out, "No repository has these packages: {names}. {text}")?;
        }
        Ok(Some(unavailable))
    }
}

/// Reads the output of `apt-cache policy`.
fn available(text: &str) -> Vec<String> {
    let (mut available, mut package) = (Vec::new(), "");
    for line in text.lines() {
        if !line.starts_with(' ') {
            package = line.trim_end_matches(':');
        } else if line.trim().strip_prefix("Candidate: ").is_some_and(|it| it != "(none)") {
            available.push(package.to_owned());
        }
    }
    available
}

/// Keeps packages from starting their services, which may run on another node at the moment.
struct NoServices {
    is_own: bool,
}

impl NoServices {
    fn start() -> io::Result<Self> {
        let mut options = OpenOptions::new();
        match options.write(true).create_new(true).mode(0o755).open(POLICY) {
            Ok(mut file) => {
                // Has no effect any more if this process was killed.
                let process = std::process::id();
                write!(file, "#!/bin/sh\n! kill -0 {process} 2>/dev/null || exit 101\n")?;
                Ok(Self { is_own: true })
            }
            // The administrator has decided already.
            Err(why) if why.kind() == ErrorKind::AlreadyExists => Ok(Self { is_own: false }),
            Err(why) => Err(why),
        }
    }
}

impl Drop for NoServices {
    fn drop(&mut self) {
        if self.is_own {
            // The script itself has no effect after the end of this process.
            let _ = fs::remove_file(POLICY);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_without_a_candidate_is_not_available() {
        let text = "nginx:\n  Installed: (none)\n  Candidate: 1.22.1-9\n  Version table:\n     \
                    1.22.1-9 500\n        500 http://deb.example.org bookworm/main\nold-kernel:\n  \
                    Installed: (none)\n  Candidate: (none)\n  Version table:\n";
        assert_eq!(available(text), ["nginx"]);
    }
}
