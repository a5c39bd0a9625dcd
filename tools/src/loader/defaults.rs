//! The variables in `/etc/default/cman`. The units pass them to the daemon, so the tools need them
//! to find the same configuration.

use std::path::{Path, PathBuf};

/// The files that the units read. A later value overrides an earlier one.
const FILES: [&str; 2] = ["/etc/sysconfig/cman", "/etc/default/cman"];

/// Maximum size of one file in bytes.
const MAX_FILE_SIZE: usize = 1 << 20;

/// Variables with the path of the configuration. The first one that is set counts.
const PATH_VARIABLES: [&str; 2] = ["CLUSTER_CONF", "COROSYNC_CLUSTER_CONFIG_FILE"];

/// The text of both files.
#[derive(Clone, Debug, Default)]
pub(crate) struct Defaults(String);

impl Defaults {
    /// Reads the files of this host. A file that cannot be read counts as empty.
    pub(crate) fn read() -> Self {
        let read = |path| text::read_file(Path::new(path), MAX_FILE_SIZE).unwrap_or_default();
        Self(FILES.map(|path| String::from_utf8_lossy(&read(path)).into_owned()).join("\n"))
    }

    /// The last value of a variable; `None` if it is empty or not set.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        let value = self.0.lines().rev().find_map(|line| {
            line.split_once('=').filter(|(key, _)| key.trim() == name).map(|(_, value)| value)
        });
        let value = value?.trim().trim_matches(['"', '\'']);
        (!value.is_empty()).then(|| value.to_owned())
    }

    /// The value that the daemon gets for a setting: its `option` in `CLUSTERD_OPTS`, or else the
    /// first of these variables.
    pub(crate) fn setting(&self, option: &str, variables: &[&str]) -> Option<String> {
        let options = self.get("CLUSTERD_OPTS").unwrap_or_default();
        let words = options.split_whitespace().flat_map(|word| word.splitn(2, '='));
        let given = words.skip_while(|word| *word != option).nth(1).map(str::to_owned);
        given.or_else(|| variables.iter().find_map(|name| self.get(name)))
    }

    /// Path of `cluster.conf`, if the environment of this process or the files set one.
    pub(crate) fn config_file(&self) -> Option<PathBuf> {
        let own = |name: &&str| std::env::var_os(name).filter(|value| !value.is_empty());
        let own = PATH_VARIABLES.iter().find_map(own).map(PathBuf::from);
        own.or_else(|| self.setting("--config", &PATH_VARIABLES).map(PathBuf::from))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_counts_and_an_option_overrides_it() {
        let path = |text: &str| Defaults(text.to_owned()).setting("--config", &PATH_VARIABLES);
        let set = "#CLUSTER_CONF=/no\nCOROSYNC_CLUSTER_CONFIG_FILE=/old\r\n \
                   COROSYNC_CLUSTER_CONFIG_FILE = \"/etc/my dir/c.conf\"\r\n";
        assert_eq!(path(set).unwrap(), "/etc/my dir/c.conf");
        assert_eq!(path(&format!("{set}COROSYNC_CLUSTER_CONFIG_FILE=\"\"")), None);
        for option in ["--config /a", "--config=/a"] {
            assert_eq!(path(&format!("{set}CLUSTERD_OPTS='-d {option}'")).unwrap(), "/a");
        }
    }
}
