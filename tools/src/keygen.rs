//! `cman_keygen`: generates the key file of a cluster.
//!
//! An existing key is replaced only with `-f`, since nodes may be using it. The file is written
//! under a temporary name, synced and then renamed, so that no node reads a partial key. The key is
//! never printed.
//!
//! Packets name their key by a number of one byte, and a cluster refuses a next key with the number
//! of the current one. That collision would break a key rotation, so the new key avoids the
//! numbers (key ids) of the keys that this host is configured with.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use confdb::cluster::ring::Key;
use os::file::{replace_with, with_suffix};
use totem::seal::{ClusterKey, KeyId};

use crate::getopt::{Grammar, Opt, Scanner};
use crate::loader::{Environment, LoadedConfig};

const NAME: &str = "cman_keygen";

const GRAMMAR: Grammar = Grammar { short: "fhV", long: &[] };

const USAGE: &str = "\
Usage: cman_keygen [-f] [file]

Generates the key file of a cluster.

The key is random, and only the owner of the file can read it. The default file
is /etc/cluster/key. All nodes of a cluster need the same key.

Options:
  -f  replace an existing file
  -V  print the version of this program
  -h  print this help
";

/// Path of the key file in the documentation.
const DEFAULT_FILE: &str = "/etc/cluster/key";

pub(crate) const KEY_LENGTH: usize = 128;

/// Runs the command. Returns exit status 0 when the key is written, else 1.
pub fn run(arguments: &[String], out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    // A failed write cannot be reported anywhere.
    match execute(arguments) {
        Ok(text) => u8::from(out.write_all(text.as_bytes()).is_err()),
        Err(why) => {
            let _ = writeln!(err, "{NAME}: {why}");
            1
        }
    }
}

fn execute(arguments: &[String]) -> Result<String, String> {
    let mut scanner = Scanner::new(GRAMMAR, arguments);
    let mut replace = false;
    while let Some(option) = scanner.next().map_err(|why| why.to_string())? {
        match option {
            Opt::Short('f', _) => replace = true,
            Opt::Short('h', _) => return Ok(USAGE.to_owned()),
            Opt::Short(..) | Opt::Long(..) => {
                return Ok(format!("{NAME} {}\n", env!("CARGO_PKG_VERSION")));
            }
        }
    }
    let path = match scanner.operands()[..] {
        [] => PathBuf::from(DEFAULT_FILE),
        [file] => PathBuf::from(file),
        [_, more, ..] => return Err(format!("unexpected argument {more:?}")),
    };
    let name = path.display();
    let taken = configured_ids(Environment::from_env().file_in_use());
    let key = File::open("/dev/urandom").and_then(|random| generate(random, &taken));
    key.and_then(|key| write(&path, &key, replace)).map_err(|why| {
        if why.kind() == io::ErrorKind::AlreadyExists {
            return format!(
                "{name} exists, and nodes may be using it. -f replaces it; to change the key of a \
                 running cluster, use cluster key rotate"
            );
        }
        format!("cannot write {name}: {why}")
    })?;
    Ok(format!(
        "{name} was written. Copy it to all nodes, readable only by root, and set it in \
         cluster.conf:\n  <cman keyfile=\"{name}\"/>\n"
    ))
}

/// Numbers of the current and the next key of a configuration. A new host has none.
fn configured_ids(file: &Path) -> Vec<KeyId> {
    let Some(cluster) = LoadedConfig::read(file).ok().and_then(|loaded| loaded.cluster) else {
        return Vec::new();
    };
    let id = |key: Key| match key {
        Key::Name(secret) | Key::Configured(secret) => key_id(&secret),
        Key::File(path) => key_id(&File::open(path).and_then(read_key).ok()?),
    };
    let next = cluster.ring.next_key.map(Key::File);
    [cluster.ring.key].into_iter().chain(next).filter_map(id).collect()
}

fn key_id(secret: &[u8]) -> Option<KeyId> {
    ClusterKey::new(secret).map(|key| key.id())
}

fn read_key(mut source: impl Read) -> io::Result<[u8; KEY_LENGTH]> {
    let mut key = [0; KEY_LENGTH];
    source.read_exact(&mut key).map(|()| key)
}

/// Reads random keys until one has a number that is not `taken`.
fn generate(mut random: impl Read, taken: &[KeyId]) -> io::Result<[u8; KEY_LENGTH]> {
    loop {
        let key = read_key(&mut random)?;
        if key_id(&key).is_some_and(|id| !taken.contains(&id)) {
            return Ok(key);
        }
    }
}

/// Writes a key to a temporary file, syncs it, and moves it to `path`.
fn write(path: &Path, key: &[u8], replace: bool) -> io::Result<()> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(dir)?;
    let new = with_suffix(path, &format!(".{}", std::process::id()));
    let create = |new: &Path| -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o400).open(new)?;
        file.write_all(key)?;
        file.sync_all()
    };
    if replace {
        return replace_with(path, &new, create);
    }
    // Unlike `rename`, `hard_link` fails if the file exists.
    let linked = create(&new).and_then(|()| fs::hard_link(&new, path));
    linked.and(fs::remove_file(&new))?;
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::scratch::Scratch;

    fn keygen(words: &[&str]) -> (u8, String) {
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let code = run(&words, &mut out, &mut err);
        (code, String::from_utf8([out, err].concat()).expect("it is text"))
    }

    #[test]
    fn key_file_has_mode_400_and_is_replaced_only_with_f() {
        let dir = Scratch::new();
        let path = dir.path().join("new/key");
        let name = path.to_str().expect("it is text");
        let (code, output) = keygen(&[name]);
        assert!(code == 0 && output.contains(&format!("keyfile=\"{name}\"")), "{output}");
        let first = fs::read(&path).expect("it is written");
        let mode = fs::metadata(&path).expect("it is there").permissions().mode();
        assert_eq!((first.len(), mode & 0o777), (KEY_LENGTH, 0o400));
        let (code, output) = keygen(&[name]);
        assert!(code == 1 && output.contains("exists"), "{output}");
        assert_eq!(fs::read(&path).unwrap(), first, "it is in use");
        assert_eq!(keygen(&["-f", name]).0, 0);
        assert_ne!(fs::read(&path).unwrap(), first);
        let left = fs::read_dir(path.parent().unwrap()).unwrap().count();
        assert_eq!(left, 1, "nothing else is left");
        assert_eq!(keygen(&["a", "b"]).0, 1);
    }

    #[test]
    fn a_new_key_avoids_the_numbers_of_the_configured_keys() {
        let dir = Scratch::new();
        let [conf, current, next] =
            ["cluster.conf", "key", "next"].map(|name| dir.path().join(name));
        let keys = [1, 2, 3].map(|byte| [byte; KEY_LENGTH]);
        fs::write(&current, keys[0]).unwrap();
        fs::write(&next, keys[1]).unwrap();
        let generated = || generate(keys.as_flattened(), &configured_ids(&conf)).unwrap();
        assert_eq!(generated(), keys[0], "a host without a configuration takes any key");
        let text = format!(
            r#"<cluster name="a" config_version="1">
            <cman keyfile={current:?} next_keyfile={next:?}/>
            <clusternodes><clusternode name="node1" nodeid="1"/></clusternodes></cluster>"#
        );
        fs::write(&conf, text).unwrap();
        assert_eq!(generated(), keys[2]);
    }

    #[test]
    fn help_documents_every_option() {
        assert_eq!(crate::getopt::undocumented(GRAMMAR, USAGE), [""; 0]);
    }
}
