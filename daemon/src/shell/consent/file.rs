//! The file `last_consent`. Its one line has the consent, the digest of the configuration file if
//! that is given up or else `-`, and the `uuid` of the cluster or else its name.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use confdb::load::corosync::is_corosync;
use confdb::replica::consent::{FILE, mark};
use confdb::replica::{Consent, MAX_TEXT_LEN};
use os::file::{PUBLIC, replace};

/// Maximum length of the file, bytes.
const MAX_LENGTH: usize = 4096;

/// Stands for the digest while the configuration is not given up.
const NO_DIGEST: &str = "-";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Record {
    pub consent: Consent,
    /// Whether a later consent has given up the present configuration file.
    pub is_given_up: bool,
}

#[derive(Clone, Debug)]
pub(super) struct ConsentFile {
    pub path: PathBuf,
    /// The configuration file, which may differ from the text in use.
    pub config: PathBuf,
    /// Whether the file has the mark of a given-up configuration. A late write must not erase it.
    is_final: Arc<Mutex<bool>>,
}

impl ConsentFile {
    pub(super) fn new(lib_dir: &Path, config: PathBuf) -> Self {
        Self { path: lib_dir.join(FILE), config, is_final: Arc::default() }
    }

    /// Reads the record of the cluster that has this configuration.
    pub(super) fn read(&self, text: &[u8]) -> io::Result<Record> {
        let bytes = match text::read_file(&self.path, MAX_LENGTH) {
            Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(Record::default());
            }
            read => read?,
        };
        let (consent, digest, cluster) = parse(&bytes).ok_or(ErrorKind::InvalidData)?;
        if cluster != cluster_of(text) {
            return Ok(Record::default());
        }
        Ok(Record { consent, is_given_up: digest != NO_DIGEST && digest == self.digest(text)? })
    }

    pub(super) fn write(&self, record: Record, text: &[u8]) -> io::Result<()> {
        let mut is_final = self.is_final.lock().unwrap_or_else(PoisonError::into_inner);
        if *is_final {
            return Ok(());
        }
        *is_final = record.is_given_up;
        let digest = if record.is_given_up { self.digest(text)? } else { NO_DIGEST.to_owned() };
        let line = format!("{} {digest} {}\n", record.consent.0, cluster_of(text));
        self.path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        replace(&self.path, PUBLIC, line.as_bytes())
    }

    /// The digest of the given-up text: a `cluster.conf` in use, or the file of a `corosync.conf`.
    fn digest(&self, used: &[u8]) -> io::Result<String> {
        let file = is_corosync("", used).then(|| text::read_file(&self.config, MAX_TEXT_LEN));
        Ok(mark(file.transpose()?.as_deref().unwrap_or(used)))
    }
}

fn parse(bytes: &[u8]) -> Option<(Consent, &str, &str)> {
    let (number, rest) = str::from_utf8(bytes).ok()?.strip_suffix('\n')?.split_once(' ')?;
    let (digest, cluster) = rest.split_once(' ')?;
    Some((Consent(number.parse().ok()?), digest, cluster))
}

fn cluster_of(text: &[u8]) -> String {
    let cluster = confdb::load::configuration("", text).ok().map(|read| read.cluster);
    cluster.map(|it| it.uuid.map_or(it.name, |uuid| uuid.to_string())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use testbed::scratch::Scratch;

    use super::{Consent, ConsentFile, Record};

    fn text(attributes: &str) -> Vec<u8> {
        let nodes = "<clusternodes><clusternode name='a' nodeid='1'/></clusternodes>";
        format!("<cluster {attributes} config_version='1'>{nodes}</cluster>").into_bytes()
    }

    #[test]
    fn a_record_counts_only_for_its_cluster_and_if_it_is_whole() {
        let dir = Scratch::new("consent").unwrap();
        let file = ConsentFile::new(&dir.path().join("lib"), dir.path().join("cluster.conf"));
        let clusters = ["name='a'", "name='b'", &format!("name='a' uuid='{:032}'", 1)].map(text);
        assert_eq!(file.read(&clusters[0]).unwrap(), Record::default());
        let record = Record { consent: Consent(17), is_given_up: false };
        for own in &clusters {
            file.write(record, own).unwrap();
            for other in &clusters {
                assert_eq!(file.read(other).unwrap() == record, own == other);
            }
        }
        let whole = std::fs::read(&file.path).unwrap();
        for length in 0..whole.len() {
            std::fs::write(&file.path, &whole[..length]).unwrap();
            assert!(file.read(&clusters[2]).is_err(), "{length}");
        }
    }

    #[test]
    fn a_configuration_is_given_up_until_its_file_is_replaced() {
        let dir = Scratch::new("given-up").unwrap();
        let file = ConsentFile::new(dir.path(), dir.path().join("cluster.conf"));
        let (lost, kept) = (text("name='a' alias='lost'"), text("name='a'"));
        std::fs::write(&file.config, &kept).unwrap();
        file.write(Record { consent: Consent::NEVER, is_given_up: true }, &lost).unwrap();
        file.write(Record::default(), &lost).unwrap();
        assert!(file.read(&lost).unwrap().is_given_up);
        assert_eq!(
            file.read(&kept).unwrap(),
            Record { consent: Consent::NEVER, is_given_up: false }
        );
    }
}
