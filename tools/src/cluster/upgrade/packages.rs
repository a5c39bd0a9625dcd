//! The shell commands that upgrade the packages of a node, for `apt` and for `dnf`.

use text::quote_for_script as quote;

use super::{APT, FOLDER, PACKAGES};

/// Prints a word if the packages of a node are RPM packages.
pub(super) const QUERY_FORMAT: &str = "! rpm --quiet -q clusterd 2>/dev/null || echo rpm";

/// A repository that does not answer must be an error, and not mean "up to date".
const DNF: &str = "dnf -q -y '--setopt=*.skip_if_unavailable=False'";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Manager {
    Apt,
    Dnf,
}

impl Manager {
    /// Reads the output of [`QUERY_FORMAT`].
    pub(super) fn of(output: &str) -> Self {
        if output.trim().is_empty() { Self::Apt } else { Self::Dnf }
    }

    /// Reads the lists of the repositories.
    pub(super) fn refresh(self) -> String {
        match self {
            Self::Apt => "apt-get -q update --error-on=any".to_owned(),
            Self::Dnf => format!("{DNF} makecache --refresh"),
        }
    }

    /// Lists the pending upgrades, one in each line. Without `files`, they come from repositories.
    pub(super) fn pending(self, files: &[String]) -> String {
        let what = self.arguments(files);
        match self {
            Self::Apt => format!(
                "plan=$({APT} -s install --only-upgrade {what}) && \
                 printf '%s\\n' \"$plan\" | sed -n 's/^Inst //p' && {} | sed '/^installed /d'",
                present_packages()
            ),
            Self::Dnf if files.is_empty() => {
                format!("{DNF} repoquery --upgrades --latest-limit 1 {what}")
            }
            Self::Dnf => format!(
                "files=$(rpm -qp --qf '%{{NAME}} %{{EVR}}\\n' {what}) && echo \"$files\" | \
                 while read -r name new; do old=$(rpm -q --qf '%{{EVR}}' \"$name\") || continue; \
                 [ \"$(rpm -E \"%{{lua:print(rpm.vercmp('$new', '$old'))}}\")\" != 1 ] || \
                 echo \"$name [$old] ($new)\"; done"
            ),
        }
    }

    /// Upgrades the packages that are installed.
    pub(super) fn upgrade(self, files: &[String]) -> String {
        let what = self.arguments(files);
        match self {
            Self::Apt => format!("{APT} install --only-upgrade {what}"),
            Self::Dnf => format!("{DNF} upgrade {what}"),
        }
    }

    fn arguments(self, files: &[String]) -> String {
        let path = |name: &String| format!("{FOLDER}/{}", quote(name));
        match self {
            _ if !files.is_empty() => files.iter().map(path).collect::<Vec<_>>().join(" "),
            Self::Apt => format!("$({} | sed 's/.* //')", present_packages()),
            Self::Dnf => format!("$(rpm -qa --qf '%{{NAME}}\\n' {PACKAGES})"),
        }
    }
}

/// Prints the status and the name of our Debian packages on a node. An interrupted installation
/// leaves a status such as `unpacked`, and `apt` lists no upgrade for it.
fn present_packages() -> String {
    let query = "dpkg-query -W -f '${db:Status-Status} ${Package}\\n'";
    format!("{query} {PACKAGES} 2>/dev/null | sed '/^not-installed /d; /^config-files /d'")
}
