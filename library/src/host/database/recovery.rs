//! Opens the files of a node: verifies them, migrates those of release 0.4, and handles damage.
//!
//! A replica that may have forgotten a promise or an acknowledgement must not keep its vote. With a
//! damaged journal, each replica keeps the earlier state that can still be read, and gets a new id.
//! With a damaged database or snapshot, the replicas that cannot be [salvaged](salvage) start
//! empty. The damaged files are set aside. Each step can be repeated after a power failure.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, ErrorKind};

use redb::{
    DatabaseError, ReadableTable, StorageBackend, StorageError, TableDefinition, TableError,
    TableHandle, WriteTransaction,
};
use tracing::{error, warn};

use super::salvage::{self, LOST, SEALS, seal, whole};
use super::snapshots::{self, Snapshots};
use super::{
    CACHE, Damaged, FILE, Failure, GENERATION, JOURNAL_FILE, Writes, begin, groups, load, sharing,
    store,
};
use crate::host::files::Directory;
use crate::host::journal::{self, Damage, Journal, NO_GENERATION};
use crate::host::random::random;
use crate::replication::wire::SnapshotFile;

/// redb never opens a file whose creation was interrupted, so it gets its name afterwards.
const NEW_FILE: &str = "replicas.new";

const GENERATION_0_4: TableDefinition<'_, (), u64> = TableDefinition::new("journal");

/// The files after recovery, and the records that the last checkpoint does not contain.
pub(super) struct Opened {
    pub(super) file: redb::Database,
    pub(super) journal: Journal,
    pub(super) writes: Writes,
    pub(super) snapshots: Snapshots,
    /// The groups that are damaged. The next checkpoint must remove them.
    pub(super) discarded: Vec<String>,
}

/// The snapshot of each group that has a file for it.
type Used = BTreeMap<String, SnapshotFile>;

pub(super) fn open(dir: &impl Directory, capacity: usize) -> Result<Opened, Failure> {
    let (file, mut used) = match open_database(dir) {
        Err(why) if why.is::<Damaged>() => replace_damaged(dir, &why)?,
        result => result?,
    };
    let mut discarded = discard_damaged(dir, &mut used)?;
    let transaction = begin(&file)?;
    for row in transaction.open_table(LOST)?.iter()? {
        let group = row?.0.value().to_owned();
        report_group(dir, &group, &format!("its part of {FILE} is invalid"));
        discarded.push(group);
    }
    let (mut generation, is_0_4) = stored_generation(&transaction)?;
    let content = read_journal(dir).map_err(|why| format!("{JOURNAL_FILE}: {why}"))?;
    let (payloads, damage) = match &content {
        None => (Vec::new(), (generation != NO_GENERATION).then_some(Damage::Missing)),
        Some(content) if is_0_4 => {
            journal::release_0_4::recover(content, generation, !groups(&transaction)?.is_empty())
        }
        Some(content) => journal::recover(content, capacity, generation),
    };
    let mut writes = Writes::default();
    for payload in payloads {
        sharing::decode(payload)?.into_iter().for_each(|record| writes.add_record(record));
    }
    writes.0.retain(|group, _| !discarded.contains(group));
    if let Some(why) = &damage {
        report(dir, JOURNAL_FILE, why);
        // A missing journal is damage, too, until the new ids are stored.
        dir.set_aside(JOURNAL_FILE)?;
    }
    if damage.is_some() || is_0_4 {
        detach_journal(transaction, &std::mem::take(&mut writes), damage.is_some())?;
        generation = NO_GENERATION;
    } else {
        transaction.abort()?;
    }
    let journal = Journal::new(dir.open_uncached(JOURNAL_FILE)?, capacity, generation)?;
    dir.sync()?;
    let damaged = dir.damaged()?;
    if !damaged.is_empty() {
        let (path, names) = (dir.path().display(), damaged.join(", "));
        warn!("{path} keeps damaged files: {names}. Remove them when all replicas are ready");
    }
    Ok(Opened { file, journal, writes, snapshots: Snapshots::new(dir, used)?, discarded })
}

/// Sets a damaged database aside, and opens one with the groups that are intact.
fn replace_damaged(dir: &impl Directory, why: &Failure) -> Result<(redb::Database, Used), Failure> {
    let damaged = dir.rename_damaged(FILE)?;
    let salvage = || -> Result<(), Failure> {
        let new = create(dir)?;
        salvage::copy(dir.open(&damaged)?, &new)?;
        drop(new);
        dir.rename(NEW_FILE, FILE)?;
        Ok(dir.sync()?)
    };
    match salvage() {
        Ok(()) => {
            let path = dir.path().join(FILE);
            error!("{} is damaged: {why}. Keeping its intact replicas", path.display());
        }
        Err(cause) if dir.contains(FILE)? => return Err(cause),
        Err(_) => {
            report(dir, FILE, why);
            snapshots::set_aside_unused(dir, &Used::new())?;
            dir.set_aside(JOURNAL_FILE)?;
        }
    }
    let (file, used) = open_database(dir)?;
    snapshots::set_aside_unused(dir, &used)?;
    Ok((file, used))
}

/// Verifies the snapshots, sets the damaged ones aside, and returns their groups.
fn discard_damaged(dir: &impl Directory, used: &mut Used) -> Result<Vec<String>, Failure> {
    let mut discarded = Vec::new();
    for (group, file) in used.clone() {
        match snapshots::read(dir, file, |_| ()) {
            Err(why) if why.is::<Damaged>() => {
                report_group(dir, &group, &why);
                dir.set_aside(&snapshots::name(file.id))?;
                used.remove(&group);
                discarded.push(group);
            }
            result => result?,
        }
    }
    Ok(discarded)
}

/// Opens the database again after a failed write. Damage is an error here, because the replicas
/// can give up their votes only at a start.
pub(super) fn reopen(
    dir: &impl Directory,
    journal: &mut Journal,
) -> Result<redb::Database, Failure> {
    let mut reopen = || -> Result<_, Failure> {
        let file = open_existing(dir)?;
        let (generation, _) = stored_generation(&begin(&file)?)?;
        let is_own = journal.resume(generation);
        Ok(is_own.then_some(file).ok_or_else(|| Damaged("it was replaced".to_owned()))?)
    };
    reopen().map_err(|why| {
        if why.is::<Damaged>() { format!("{why}. Restart this node").into() } else { why }
    })
}

fn report(dir: &impl Directory, name: &str, why: &dyn Display) {
    error!(
        "{} is damaged: {why}. The replicas of this node give up their votes until they are \
         rebuilt from the other nodes. Check the disk",
        dir.path().join(name).display()
    );
}

fn report_group(dir: &impl Directory, group: &str, why: &dyn Display) {
    error!(
        "{} in {} is damaged: {why}. This replica starts empty and without a vote, and is rebuilt \
         from the other nodes. Check the disk",
        text::printable(group),
        dir.path().display()
    );
}

fn create(dir: &impl Directory) -> Result<redb::Database, Failure> {
    let new = dir.open(NEW_FILE)?;
    new.set_len(0)?;
    Ok(builder().create_with_backend(new)?)
}

/// Opens or creates the database, and verifies its pages and rows.
fn open_database(dir: &impl Directory) -> Result<(redb::Database, Used), Failure> {
    if !dir.contains(FILE)? && !dir.contains(JOURNAL_FILE)? {
        let file = create(dir)?;
        dir.rename(NEW_FILE, FILE)?;
        dir.sync()?;
        return Ok((file, Used::new()));
    }
    let (file, mut used) = (open_existing(dir)?, Used::new());
    // A checkpoint may have copied a damaged row into a page with a new checksum.
    let transaction = begin(&file)?;
    let mut has_new_seals = false;
    for group in groups(&transaction)? {
        let write = whole(load(&transaction, &group)?);
        // Earlier releases write no seals.
        let (new, mut seals) = (seal(&write), transaction.open_table(SEALS)?);
        has_new_seals |= seals.insert(group.as_str(), new)?.is_none_or(|old| old.value() != new);
        used.extend(write.snapshot.and_then(|it| Some((group, it.file?))));
    }
    if has_new_seals {
        transaction.commit()?;
    } else {
        transaction.abort()?;
    }
    Ok((file, used))
}

fn builder() -> redb::Builder {
    let mut builder = redb::Database::builder();
    builder.set_cache_size(CACHE).set_check_integrity_on_open(true);
    builder
}

/// Opens the database, and verifies its pages.
fn open_existing(dir: &impl Directory) -> Result<redb::Database, Failure> {
    if !dir.contains(FILE)? {
        return Err(Damaged("it is missing".to_owned()).into());
    }
    let backend = dir.open(FILE)?;
    if backend.len()? == 0 {
        return Err(Damaged("it is empty".to_owned()).into());
    }
    builder().create_with_backend(backend).map_err(|why| -> Failure {
        if is_damage(&why) { Damaged(why.to_string()).into() } else { why.into() }
    })
}

/// Other errors, such as a full disk or a lock, say nothing about the content.
fn is_damage(why: &DatabaseError) -> bool {
    let is_invalid =
        |why: &io::Error| matches!(why.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof);
    matches!(why, DatabaseError::Storage(StorageError::Io(why)) if is_invalid(why))
        || matches!(
            why,
            DatabaseError::Storage(StorageError::Corrupted(_)) | DatabaseError::UpgradeRequired(_)
        )
}

/// The generation of the journal, and whether it has the format of release 0.4.
fn stored_generation(transaction: &WriteTransaction) -> Result<(u64, bool), Failure> {
    let (found, is_0_4) = match transaction.open_table(GENERATION) {
        Err(TableError::TableTypeMismatch { .. }) => {
            (transaction.open_table(GENERATION_0_4)?.get(())?.map(|it| it.value()), true)
        }
        table => (table?.get(0)?.map(|it| it.value()), false),
    };
    Ok((found.unwrap_or(NO_GENERATION), is_0_4))
}

/// Reads at most one byte more than a valid file has.
fn read_journal(dir: &impl Directory) -> Result<Option<Vec<u8>>, Failure> {
    if !dir.contains(JOURNAL_FILE)? {
        return Ok(None);
    }
    let file = dir.open(JOURNAL_FILE)?;
    let mut content = vec![0; usize::try_from(file.len()?)?.min(journal::CAPACITY + 1)];
    file.read(0, &mut content)?;
    Ok(Some(content))
}

/// Stores the records of the journal, so that the file can be replaced.
fn detach_journal(
    transaction: WriteTransaction,
    writes: &Writes,
    is_damaged: bool,
) -> Result<(), Failure> {
    for (group, write) in &writes.0 {
        store(&transaction, group, write)?;
    }
    for group in groups(&transaction)? {
        // Rows of release 0.4 get their checksums here.
        let stored = load(&transaction, &group)?;
        if stored.meta.is_none() {
            continue;
        }
        let mut write = whole(stored);
        if is_damaged {
            write.meta.id = random()?.max(1);
        }
        store(&transaction, &group, &write)?;
    }
    let table = transaction.list_tables()?.find(|table| table.name() == GENERATION.name());
    table.map(|table| transaction.delete_table(table)).transpose()?;
    Ok(transaction.commit()?)
}
