//! Runs `docs/first-cluster.md` from its text, and then a week of operation, on hosts with systemd
//! and the real packages. Only `node1` gets access to other hosts by hand, as in the tutorial.
//!
//! The real `fence_ipmilan` calls a script in place of `ipmitool`, which resets the hosts.

mod ansible;
mod long;
mod week;

use std::path::Path;

use lab::systemd::{Image, Machines};

pub(super) use self::week::read;
use super::packages::{SOURCE, with_all_packages};

/// The hosts, in the order of their addresses.
const HOSTS: [&str; 4] = ["node1", "node2", "witness", "node3"];

/// Stands for any number of lines of output, or for the rest of a line.
const OMISSION: &str = "…";

const PROMPT: &str = "password:";

/// Lets a host end without a shutdown when its BMC is told to switch it off.
const RESET: [(&str, &str); 2] = [
    ("path", "[Path]\nPathExists=/shared/reset-%H\n[Install]\nWantedBy=paths.target\n"),
    ("service", "[Service]\nExecStart=/bin/sh -c 'rm /shared/reset-%H; systemctl -ff reboot'\n"),
];

/// Gives a host its own host key.
const START_SSH: &str = "rm /etc/ssh/ssh_host_* && \
                         ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key && \
                         systemctl enable --now ssh";

struct Command<'t> {
    hosts: Vec<usize>,
    line: &'t str,
    /// Empty if the text does not show the output.
    output: Vec<&'t str>,
    /// The reason of its refusal on a cluster with LDAP, or `-` if it does not apply there.
    with_ldap: Option<&'t str>,
}

/// The expected results of the commands of a page.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expect {
    Output,
    /// The page describes another cluster.
    Success,
    /// The output, or the refusals that the page states for LDAP.
    Ldap,
}

/// The content of the fenced blocks of one kind.
fn blocks<'t>(page: &'t str, kind: &'t str) -> impl Iterator<Item = &'t str> {
    page.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(kind))
}

fn commands(page: &str) -> Vec<Command<'_>> {
    let mut commands: Vec<Command<'_>> = Vec::new();
    for line in blocks(page, "console\n").flat_map(str::lines) {
        let Some((names, line)) = line.strip_prefix('[').and_then(|it| it.split_once("]# ")) else {
            let command = commands.last_mut().expect("output follows a command");
            match line.strip_prefix("LDAP: ") {
                Some(reason) => command.with_ldap = Some(reason),
                None => command.output.push(line),
            }
            continue;
        };
        let index = |name| HOSTS.iter().position(|it| *it == name).expect("it is a host");
        let line = line.split("  #").next().unwrap_or(line).trim_end();
        commands.push(Command {
            hosts: names.split(", ").map(index).collect(),
            line,
            output: Vec::new(),
            with_ldap: None,
        });
    }
    commands
}

/// Whether the output has exactly the expected lines, apart from tokens, dates and times.
fn matches(output: &[&str], expected: &[&str]) -> bool {
    let words = |line: &str| {
        let varies = |word: &&str| {
            word.len() > 7
                && word
                    .trim_end_matches('.')
                    .chars()
                    .all(|it| it.is_ascii_hexdigit() || "-:".contains(it))
        };
        line.split_whitespace().filter(|word| !varies(word)).collect::<Vec<_>>().join(" ")
    };
    match (output, expected) {
        (_, [OMISSION, rest @ ..]) => (0..=output.len()).any(|at| matches(&output[at..], rest)),
        ([line, output @ ..], [wanted, rest @ ..]) => {
            let start = wanted.strip_suffix(OMISSION).filter(|start| line.starts_with(start));
            (start.is_some() || words(line) == words(wanted)) && matches(output, rest)
        }
        (_, _) => output.is_empty() && expected.is_empty(),
    }
}

/// The shell command that does what an operator does with a command of the text.
fn typed(Command { line, output, .. }: &Command<'_>) -> String {
    if line.starts_with("cluster invite ") {
        format!(
            "invite --as {line} 2>/dev/null && \
             until grep -q ^waiting /run/invitation; do sleep 0.1; done; cat /run/invitation"
        )
    } else if line.starts_with("cluster join ") {
        "sh /shared/join".to_owned()
    } else if output.contains(&PROMPT) {
        format!(
            ": >/run/screen; \
             {{ timeout 100 sh -c 'until grep -q {PROMPT} /run/screen; do sleep 0.1; done'; \
             echo secret; }} | script -qfec '{line}' /dev/null >/run/screen; \
             s=$?; cat /run/screen; exit $s"
        )
    } else {
        (*line).to_owned()
    }
}

fn play(hosts: &mut Machines, page: &str) {
    play_with(hosts, page, Expect::Output);
}

/// Runs the part of the tutorial that needs no fence device.
pub(super) fn play_until_fencing(hosts: &mut Machines, page: &str) {
    play(hosts, page.split_once("\n## Add fence devices").expect("it has the section").0);
}

fn play_with(hosts: &mut Machines, page: &str, expect: Expect) {
    for command in commands(page) {
        let refusal = command.with_ldap.filter(|_| expect == Expect::Ldap);
        for host in command.hosts.iter().filter(|_| refusal != Some("-")) {
            let Command { line, output, .. } = &command;
            println!("[{}]# {line}", HOSTS[*host]);
            let script = format!("cd /root/1; ({}) 2>&1", typed(&command));
            let ran = hosts.run(*host, &script);
            let lines: Vec<&str> = ran.stdout.lines().collect();
            let is_shown =
                expect == Expect::Success || output.is_empty() || matches(&lines, output);
            let is_refused = |reason| ran.code == Some(3) && ran.stdout.contains(reason);
            assert!(
                refusal.map_or(ran.code == Some(0) && is_shown, is_refused),
                "{line}: {:?}\n{}\n{}",
                ran.code,
                ran.stdout,
                hosts.run(*host, "journalctl --no-pager -n 40").stdout
            );
        }
        if let Some(name) = command.line.strip_prefix("cluster fence node ") {
            let host = HOSTS.iter().position(|it| *it == name).expect("it is a host");
            hosts.until(0, "cluster status --full | grep 'an operator has fenced it'");
            hosts.boot_again(host);
            hosts.until(host, "systemctl is-active fenced && systemctl is-active rgmanager");
        }
    }
}

/// The hosts as the section "Before" describes them.
pub(super) fn prepared(image: Image, page: &str, scratch: &Path) -> Machines {
    let tests = Path::new(SOURCE).join("tests/tests/it/live");
    let mut image = with_all_packages(image, scratch)
        .copy(&tests.join("remedies/bin"), "/usr/bin")
        .with("/usr/bin/ipmitool", include_str!("tutorial/ipmitool.sh"), 0o755)
        .with(
            "/etc/apt/apt.conf.d/plain",
            "APT::Install-Recommends no; APT::Get::Assume-Yes yes;\n",
            0o644,
        )
        .with("/etc/dpkg/dpkg.cfg.d/fast", "force-unsafe-io\n", 0o644);
    for (kind, unit) in RESET {
        image = image.with(&format!("/etc/systemd/system/reset.{kind}"), unit, 0o644);
    }
    image = image.enable(&["reset.path"]);
    image.tutorial = true;
    let mut hosts = Machines::new(&image, HOSTS.len());
    let names = blocks(page, "text\n").next().expect("the page shows /etc/hosts");
    for (host, name) in HOSTS.iter().enumerate() {
        hosts.write(host, "/etc/hostname", name);
        hosts.write(host, "/etc/hosts", &format!("127.0.0.1 localhost\n{names}"));
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, START_SSH);
    }
    let keygen = "ssh-keygen -q -t ed25519 -N '' -C setup -f /root/.ssh/id_ed25519";
    let _ = hosts.run_ok(0, &format!("{keygen} && cp /root/.ssh/id_ed25519.pub /shared/key"));
    // Only `corosync-qnetd` needs access to the witness.
    for host in [1].into_iter().chain(page.contains("apt install corosync-qnetd").then_some(2)) {
        let _ = hosts.run_ok(host, "install -D -m 600 /shared/key /root/.ssh/authorized_keys");
        let _ = hosts.run_ok(0, &format!("answer-yes ssh {} true", HOSTS[host]));
    }
    hosts
}
