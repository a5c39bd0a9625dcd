//! The variables in `/etc/default/cman`. The units pass them to the daemon, so the tools need them
//! to find the same configuration. The syntax is that of `EnvironmentFile` in systemd.exec(5).

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::Chars;

/// The files that the units read. A later value overrides an earlier one.
pub(crate) const FILES: [&str; 2] = ["/etc/sysconfig/cman", "/etc/default/cman"];

/// Maximum size of one file in bytes.
const MAX_FILE_SIZE: usize = 1 << 20;

/// Variables with the path of the configuration. The first one that is set counts.
const PATH_VARIABLES: [&str; 2] = ["CLUSTER_CONF", "COROSYNC_CLUSTER_CONFIG_FILE"];

/// The variables of both files by name.
#[derive(Clone, Default)]
pub(crate) struct Defaults(BTreeMap<String, String>);

/// Omits the values, because one may be a password.
impl fmt::Debug for Defaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Defaults {
    /// Reads the files of this host. A file that cannot be read counts as empty.
    pub(crate) fn read() -> Self {
        let read = |path| text::read_file(Path::new(path), MAX_FILE_SIZE).unwrap_or_default();
        let files = FILES.map(|path| Self::parse(&String::from_utf8_lossy(&read(path))).0);
        Self(files.into_iter().flatten().collect())
    }

    /// Whether this user may not read one of the files.
    pub(crate) fn are_denied() -> bool {
        let mut errors = FILES.iter().filter_map(|path| std::fs::File::open(path).err());
        errors.any(|why| why.kind() == std::io::ErrorKind::PermissionDenied)
    }

    pub(crate) fn parse(text: &str) -> Self {
        let (mut all, mut rest) = (BTreeMap::new(), text.trim_start());
        while let Some(line) = rest.split(['\n', '\r']).next().filter(|it| !it.is_empty()) {
            rest = match line.split_once('=').filter(|_| !line.starts_with(['#', ';'])) {
                Some((name, _)) => {
                    let mut letters = rest[name.len() + 1..].chars();
                    all.insert(name.trim_end().to_owned(), value(&mut letters));
                    letters.as_str()
                }
                None => &rest[line.len()..],
            };
            rest = rest.trim_start();
        }
        Self(all)
    }

    /// The last value of a variable; `None` if it is empty or not set.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).filter(|value| !value.is_empty()).cloned()
    }

    pub(crate) fn all(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// The settings of the LDAP client that the environment of this process does not have.
    pub(crate) fn for_directory(mut self) -> Self {
        self.0.retain(|name, _| {
            is_name(name) && name.contains("LDAP_") && std::env::var_os(name).is_none()
        });
        self
    }

    /// The first variable that systemd ignores because of what precedes it, such as `export` or a
    /// byte order mark.
    pub(crate) fn ignored(&self) -> Option<&str> {
        let invalid = self.0.keys().find(|name| !is_name(name) && !name.contains('#'))?;
        invalid.rsplit(|letter| !is_letter(letter)).next().filter(|name| !name.is_empty())
    }

    /// The value that the daemon gets for a setting: its `option` in `CLUSTERD_OPTS`, or else the
    /// first of these variables.
    pub(crate) fn setting(&self, option: &str, variables: &[&str]) -> Option<String> {
        let options = self.get("CLUSTERD_OPTS").unwrap_or_default();
        let words = options.split_whitespace().flat_map(|word| word.splitn(2, '='));
        let given = words.skip_while(|word| *word != option).nth(1).map(str::to_owned);
        given.or_else(|| variables.iter().find_map(|name| self.get(name)))
    }

    /// Whether the files select an LDAP directory. Scripts that name the loaders or another file in
    /// their environment mean these.
    pub(crate) fn selects_directory(&self) -> bool {
        let own = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let [conf, file] = PATH_VARIABLES;
        let is_own = own("COROSYNC_DEFAULT_CONFIG_IFACE").or_else(|| own(conf)).is_some()
            || own(file).is_some_and(|it| it.to_str() != self.get(file).as_deref());
        !is_own && self.get("CONFIG_LOADER").is_some_and(|it| super::is_directory_loader(&it))
    }

    /// Path of `cluster.conf`, if the environment of this process or the files set one.
    pub(crate) fn config_file(&self) -> Option<PathBuf> {
        let own = |name: &&str| std::env::var_os(name).filter(|value| !value.is_empty());
        let own = PATH_VARIABLES.iter().find_map(own).map(PathBuf::from);
        own.or_else(|| self.setting("--config", &PATH_VARIABLES).map(PathBuf::from))
    }
}

const fn is_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn is_name(name: &str) -> bool {
    name.chars().all(is_letter)
}

/// Reads a value up to the end of its line. Quotation marks count only before unquoted text.
fn value(letters: &mut Chars<'_>) -> String {
    let (mut value, mut quote, mut is_plain) = (String::new(), None, false);
    // The length without trailing blanks.
    let mut kept = 0;
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if open == letter => quote = None,
            (Some('"') | None, '\\') => {
                let escaped = letters.next().filter(|it| *it != '\n');
                let stays = quote.is_some() && escaped.is_some_and(|it| !"\"\\`$".contains(it));
                value.extend(stays.then_some('\\').into_iter().chain(escaped));
                is_plain |= quote.is_none();
            }
            (Some(_), _) => value.push(letter),
            (None, '\n' | '\r') => break,
            (None, '"' | '\'') if !is_plain => quote = Some(letter),
            (None, ' ' | '\t') => {
                value.extend(is_plain.then_some(letter));
                continue;
            }
            (None, _) => {
                value.push(letter);
                is_plain = true;
            }
        }
        kept = value.len();
    }
    value.truncate(kept);
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_systemd_reads_them() {
        let text = "; A=0\nA = a b  \nB=\"x\\\"y\\z\" 'q\\'\nC=a\\\n b\nD=it's\"\nexport E=1\n";
        let read = Defaults::parse(text);
        let values = ["A", "B", "C", "D", "E"].map(|name| read.get(name).unwrap_or_default());
        assert_eq!(values, ["a b", "x\"y\\zq\\", "a b", "it's\"", ""]);
        assert_eq!(read.ignored(), Some("E"));
        assert_eq!(Defaults::parse("\u{feff}A=1").ignored(), Some("A"));
    }

    #[test]
    fn the_last_value_counts_and_an_option_overrides_it() {
        let path = |text: &str| Defaults::parse(text).setting("--config", &PATH_VARIABLES);
        let set = "#CLUSTER_CONF=/no\nCOROSYNC_CLUSTER_CONFIG_FILE=/old\r\n \
                   COROSYNC_CLUSTER_CONFIG_FILE = \"/etc/my dir/c.conf\"\r\n";
        assert_eq!(path(set).unwrap(), "/etc/my dir/c.conf");
        assert_eq!(path(&format!("{set}COROSYNC_CLUSTER_CONFIG_FILE=\"\"")), None);
        for option in ["--config /a", "--config=/a"] {
            assert_eq!(path(&format!("{set}CLUSTERD_OPTS='-d {option}'")).unwrap(), "/a");
        }
    }
}
