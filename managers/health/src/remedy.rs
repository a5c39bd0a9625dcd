//! Commands that resolve the problem of a service or a node. Names are quoted for the shell.

use std::fmt;

use text::{operand, quote};

/// The next command for an operator. `Display` prints it for `cluster`.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Remedy {
    /// Start this service or clone.
    Enable(String),
    /// Resume the management of this frozen service.
    Unfreeze(String),
    /// Confirm that nothing of this failed service runs, and start it again.
    Recover(String),
    EndMaintenance,
    /// Fence this node.
    Fence(String),
    /// Confirm that this lost node is off. A node without a name is given by its id.
    Confirm(String),
    /// Start `rgmanager` on this node.
    StartManager(String),
}

impl Remedy {
    /// The same command for the tools of CMAN, as `clustat` prints it.
    #[must_use]
    pub fn for_cman(&self) -> String {
        match self {
            Self::Enable(service) => format!("clusvcadm -e {}", quote(service)),
            Self::Unfreeze(service) => format!("clusvcadm -U {}", quote(service)),
            Self::Recover(service) => {
                format!("clusvcadm -d {0} && clusvcadm -e {0}", quote(service))
            }
            Self::Fence(node) => format!("fence_node {}", operand(node)),
            Self::Confirm(node) => format!("fence_tool confirm {}", operand(node)),
            Self::EndMaintenance | Self::StartManager(_) => self.to_string(),
        }
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enable(service) => write!(f, "cluster service enable {}", quote(service)),
            Self::Unfreeze(service) => write!(f, "cluster service unfreeze {}", quote(service)),
            Self::Recover(service) => {
                let service = quote(service);
                write!(f, "cluster service disable {service} && cluster service enable {service}")
            }
            Self::EndMaintenance => f.write_str("cluster maintenance off"),
            Self::Fence(node) => write!(f, "cluster fence node {}", operand(node)),
            Self::Confirm(node) => write!(f, "cluster fence confirm {}", operand(node)),
            Self::StartManager(node) => write!(f, "on {}: systemctl start rgmanager", quote(node)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Remedy;

    #[test]
    fn the_name_of_a_node_is_never_an_option() {
        for remedy in [Remedy::Fence, Remedy::Confirm].map(|kind| kind("-n1".to_owned())) {
            assert!(remedy.to_string().ends_with(" -- -n1"), "{remedy}");
            assert!(remedy.for_cman().ends_with(" -- -n1"), "{remedy}");
        }
    }

    #[test]
    fn each_name_is_one_word_for_the_shell() {
        let kinds =
            [Remedy::Enable, Remedy::Unfreeze, Remedy::Recover, Remedy::Fence, Remedy::Confirm];
        for name in ["it's", "a b; echo c", "$(echo x) `echo y` *", "\"\\"] {
            let remedies = kinds.map(|kind| kind(name.to_owned()));
            let mut commands = Vec::from_iter(remedies.iter().map(ToString::to_string));
            commands.extend(remedies.iter().map(Remedy::for_cman));
            commands.push(crate::modes::problems(false, &[name.to_owned()]).remove(0).1.remedy);
            let programs = ["cluster", "clusvcadm", "fence_node", "fence_tool"];
            let print_last = "() { for word; do :; done; printf '%s\\n' \"$word\"; }\n";
            let script = programs.join(print_last) + print_last + &commands.join("\n");
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{name}\n").repeat(13));
        }
    }
}
