//! The objections of the gate to new commands `claim`, `claimed` and `ready`.

use std::collections::BTreeMap;

use control::Facts;

use super::hosts::Definition;
use crate::cluster::finding::Finding;

/// Refuses a secret in a command, and commands that an older `rgmanager` would ignore.
pub(in crate::cluster) fn objections(
    facts: &Facts,
    old: &BTreeMap<String, Definition>,
    new: &BTreeMap<String, Definition>,
) -> Vec<Finding> {
    let is_mixed = facts.services.as_ref().is_ok_and(|it| it.acting && !it.services.has_claims());
    let objection = |(id, it): (&String, &Definition)| {
        let old = old.get(id);
        let has_new_claim = old.is_none_or(|old| old.provider != it.provider)
            && it.provider.iter().any(|line| !line.is_empty());
        let ready = old.is_none_or(|old| old.ready != it.ready).then_some(&it.ready);
        let mut lines = it.provider.iter().filter(|_| has_new_claim).chain(ready);
        let (what, remedy) = if lines.any(|line| has_secret(line)) {
            (
                "has a secret in a command, which all users of its node could read",
                "let a script read it from a file, as in /usr/share/doc/clusterd/docs/providers.md",
            )
        } else if is_mixed && has_new_claim {
            ("would not get its address from an older rgmanager", "upgrade all nodes first")
        } else {
            return None;
        };
        Some(Finding::problem([facts.here()], format!("{id} {what}"), remedy))
    };
    new.iter().filter_map(objection).collect()
}

/// Whether a command line has a secret, or passes one to a program as an argument. A variable that
/// is read from a file is safe, because only root can see the environment.
fn has_secret(line: &str) -> bool {
    let is_literal = |secret: &String| !secret.trim_start_matches('"').starts_with(['$', '`', '/']);
    line.to_ascii_lowercase().contains("authorization:")
        || line.split_once("curl ").is_some_and(|it| has_login(it.1))
        || text::secrets::inside(line).iter().any(is_literal)
}

/// Whether the arguments of `curl` have a password in its option `--user`.
fn has_login(arguments: &str) -> bool {
    let mut words = arguments.split_whitespace();
    let value = words.find_map(|word| {
        let short = word.strip_prefix('-').filter(|it| !it.starts_with('-'));
        word.strip_prefix("--user=")
            .or((word == "--user").then_some(""))
            .or_else(|| Some(short?.split_once('u')?.1))
    });
    let value = value.and_then(|it| if it.is_empty() { words.next() } else { Some(it) });
    value.and_then(|it| it.split_once(':')).is_some_and(|it| it.1.contains(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use super::has_secret;

    #[test]
    fn only_a_secret_from_a_file_is_accepted() {
        for line in [
            "curl -H 'Authorization: Bearer S3cret' https://api.example/ip",
            "curl -H \"authorization: Bearer $(cat /etc/token)\" https://api.example/ip",
            "HCLOUD_TOKEN=S3cret hcloud floating-ip assign 1 $CLUSTER_NODE",
            "doctl --access-token S3cret compute reserved-ip get 203.0.113.5",
            "curl https://user:S3cret@api.example/ip",
            "curl -u user:S3cret https://api.example/ip",
            "curl -fsSu user:S3cret https://api.example/ip",
            "curl -uuser:S3cret https://api.example/ip",
            "curl --user=user:S3cret https://api.example/ip",
        ] {
            assert!(has_secret(line), "{line}");
        }
        for line in [
            "/usr/local/sbin/hetzner claim 4711",
            "curl -fsS -H @/etc/api.header https://api.example/ip",
            "HCLOUD_TOKEN=$(cat /etc/hcloud) hcloud floating-ip assign 1 $CLUSTER_NODE",
            "move --token-file /etc/token",
            "runuser -u www-data -- nginx -t",
        ] {
            assert!(!has_secret(line), "{line}");
        }
    }
}
