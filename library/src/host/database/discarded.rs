//! The file with the commands that the replicas have stored, and the cluster lacks.
//!
//! Each line is a JSON object with the Unix time, the group, and the command. The command is JSON
//! too, or else a text that shows its MessagePack. No node reads the file.

use std::time::SystemTime;

use bytes::Bytes;
use redb::StorageBackend;
use serde_json::{Value, json};

use super::{Database, Failure, failed};
use crate::host::files::Directory;
use crate::map::to_json;
use crate::{Error, lock};

const FILE: &str = "replicas.discarded";

/// A file above this size becomes [`OLD_FILE`] before the next addition, bytes.
const MAX_SIZE: u64 = 16 << 20;
const OLD_FILE: &str = "replicas.discarded.old";

impl<D: Directory> Database<D> {
    /// Returns when the commands would survive a power failure. Blocks.
    pub(in crate::host) fn keep_discarded(
        &self,
        group: &str,
        commands: &[Bytes],
    ) -> Result<(), Error> {
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let line = |command: &Bytes| {
            let value = rmpv::decode::read_value(&mut &command[..]);
            let command = value.map_or_else(|_| Value::from(command.to_vec()), |it| to_json(&it));
            format!("{}\n", json!({ "time": time, "group": group, "command": command }))
        };
        let lines: String = commands.iter().map(line).collect();
        // The other replicas of this node append to the same file.
        let _turn = lock(&self.recent);
        let path = self.dir.path().join(FILE);
        append(&self.dir, lines.as_bytes()).map_err(|why| failed("write", &path, &why))
    }
}

fn append(dir: &impl Directory, lines: &[u8]) -> Result<(), Failure> {
    if dir.open(FILE)?.len()? > MAX_SIZE {
        dir.rename(FILE, OLD_FILE)?;
    }
    let file = dir.open(FILE)?;
    let (end, mut last) = (file.len()?, *b"\n");
    end.checked_sub(1).map(|at| file.read(at, &mut last)).transpose()?;
    // A failure may have left a partial line.
    let separator: &[u8] = if last == *b"\n" { b"" } else { b"\n" };
    file.write(end, &[separator, lines].concat())?;
    file.sync_data()?;
    Ok(dir.sync()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_appended_as_lines_of_json_until_the_file_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let Ok(database) = Database::open(dir.path()) else { panic!("the directory is new") };
        let keep = |value: &str| {
            let command = rmp_serde::to_vec_named(&json!({ "Put": ["key", value] })).unwrap();
            database.keep_discarded("stock", &[command.into()]).unwrap();
        };
        let values = |name: &str| {
            let text = std::fs::read_to_string(dir.path().join(name)).unwrap();
            let rows = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
            Vec::from_iter(rows.map(|it| it["command"]["Put"][1].as_str().unwrap().len()))
        };
        ["a\nb", &"x".repeat(16 << 20), ""].into_iter().for_each(keep);
        assert_eq!((values(OLD_FILE), values(FILE)), (vec![3, 16 << 20], vec![0]));
    }
}
