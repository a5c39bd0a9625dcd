//! Keeps `ssh` working when a new machine gets the host keys of its predecessor.
//!
//! The user has replaced these keys in `known_hosts` by those of the blank machine. `sshd` uses the
//! old ones again as soon as they are adopted, so they are added before. They come from the copies
//! of this host, never from the network, and host keys are still verified.

use std::fs;
use std::process::{Command, Stdio};

use super::copies;
use crate::cluster::plan::shell_quote;
use crate::cluster::remote::Remote;
use crate::cluster::steps::{StepResult, Steps};

/// Where `ssh` looks up the keys of a host.
#[derive(Clone, PartialEq, Eq, Debug)]
struct KnownHosts {
    file: String,
    /// Name of the host in the file.
    name: String,
}

impl KnownHosts {
    /// Reads the output of `ssh -G`.
    fn parse(settings: &str) -> Option<Self> {
        let value = |key| settings.lines().find_map(|it| it.strip_prefix(key)?.strip_prefix(' '));
        let name = match (value("hostkeyalias"), value("hostname")?, value("port")?) {
            (Some(name), _, _) | (None, name, "22") => name.to_owned(),
            (None, name, port) => format!("[{name}]:{port}"),
        };
        let file = value("userknownhostsfile")?.split(' ').next()?;
        (!["none", "/dev/null"].contains(&file)).then(|| Self { file: file.to_owned(), name })
    }
}

/// Adds the host keys that a node had to the known hosts of this user.
pub(super) fn trust(remote: &Remote, here: &str, node: &str, steps: &mut Steps<'_>) -> StepResult {
    let Some((ssh, options)) = remote.ssh.split_first() else { return Ok(()) };
    let settings = output(Command::new(ssh).args(options).args(["-G", "--", node]));
    let Some(KnownHosts { file, name }) = KnownHosts::parse(&settings) else { return Ok(()) };
    let known = output(Command::new("ssh-keygen").args(["-F", &name, "-f", &file]));
    let missing = old_keys(node).into_iter().filter(|key| !known.contains(key));
    let mut lines: Vec<String> = missing.map(|key| shell_quote(&format!("{name} {key}"))).collect();
    if lines.is_empty() {
        return Ok(());
    }
    if fs::read(&file).is_ok_and(|text| text.last().is_some_and(|last| *last != b'\n')) {
        lines.insert(0, shell_quote(""));
    }
    let line = format!("printf '%s\\n' {} >>{}", lines.join(" "), shell_quote(&file));
    steps.run_as(here, &format!("add the former host keys of {node} to {file}"), &line)
}

/// The public host keys of a node, each as its type and its value.
fn old_keys(node: &str) -> Vec<String> {
    let files = fs::read_dir(copies(node).join("files/etc/ssh")).into_iter().flatten().flatten();
    let public = files.filter(|file| file.file_name().to_string_lossy().ends_with("_key.pub"));
    let key = |text: String| {
        let mut words = text.split_whitespace();
        Some(format!("{} {}", words.next()?, words.next()?))
    };
    public.filter_map(|file| key(fs::read_to_string(file.path()).ok()?)).collect()
}

/// The output of a program; empty if it cannot be started.
fn output(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).stderr(Stdio::null()).output();
    String::from_utf8_lossy(&output.map(|output| output.stdout).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_has_the_name_that_ssh_looks_up() {
        let files = "userknownhostsfile /root/.ssh/known_hosts /root/.ssh/known_hosts2\n";
        for (settings, name) in [
            ("host node3\nhostname 192.0.2.3\nport 22\n", "192.0.2.3"),
            ("hostname node3\nport 2222\n", "[node3]:2222"),
            ("hostname node3\nport 2222\nhostkeyalias third\n", "third"),
        ] {
            let known = KnownHosts::parse(&format!("{settings}{files}")).unwrap();
            assert_eq!((&known.file[..], &known.name[..]), ("/root/.ssh/known_hosts", name));
        }
        assert_eq!(KnownHosts::parse("hostname a\nport 22\nuserknownhostsfile /dev/null\n"), None);
    }
}
