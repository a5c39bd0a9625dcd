//! The disk of a host in the search. Each file carries the writes that its authors have seen, which
//! is an oracle that does not depend on the lineage.

use std::hash::{Hash, Hasher};

use super::{GROUP, Violation};
use crate::agent::{Local, Prepared};
use crate::entry::{Entry, Kind};
use crate::lineage::{Fact, Lineage, Side, Stamp};
use crate::manifest::{Format, Manifest};
use crate::table::{Change, Command, Replaces};
use crate::version::Version;

pub(super) const FILES: usize = 2;
const PATHS: [&[u8]; FILES] = [b"/a", b"/b"];

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct File {
    /// 0 if the file is missing.
    content: u8,
    /// Bits of the writes that have made it. Several nodes can remove a file at the same time.
    writes: u8,
    /// These and all earlier writes.
    past: u8,
}

impl File {
    const MISSING: Self = Self { content: 0, writes: 1, past: 1 };

    const fn follows(self, other: Self) -> bool {
        self.past & other.writes != 0
    }

    fn entry(self, file: usize) -> Entry {
        let kind = if self.content == 0 { Kind::Missing } else { Kind::File };
        Entry { kind: kind.into(), content: vec![self.content], ..Entry::missing(PATHS[file], 0) }
    }
}

/// A push of one file.
#[derive(Clone, Copy, Hash, Debug)]
pub(super) struct Write(usize, File);

impl Write {
    /// The id of a change contains the change, so nodes need not fetch it.
    fn id(self) -> String {
        let Self(file, File { content, writes, past }) = self;
        format!("{file} {content} {writes} {past}")
    }

    fn parse(id: &str) -> Self {
        let numbers: Vec<u8> = id.split(' ').map(|it| it.parse().unwrap()).collect();
        Self(numbers[0].into(), File { content: numbers[1], writes: numbers[2], past: numbers[3] })
    }
}

#[derive(Clone)]
pub(super) struct Host {
    pub(super) agreed: Version,
    local: Local,
    manifest: Manifest,
    lineage: Lineage,
    /// The files of the installed version, those on disk, and which of them are conflicts.
    version: [File; FILES],
    disk: [File; FILES],
    is_kept: [bool; FILES],
}

impl Hash for Host {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let (Version { term, number, digest }, prepared) = (&self.agreed, &self.local.prepared);
        (term, number, digest, prepared.as_ref().map(|it| &it.id)).hash(state);
        (&self.lineage, self.version, self.disk, self.is_kept).hash(state);
    }
}

impl Host {
    fn new(disk: [File; FILES]) -> Self {
        let (agreed, local, manifest, lineage, is_kept) = Default::default();
        Self { agreed, local, manifest, lineage, version: [File::MISSING; FILES], disk, is_kept }
    }

    /// A host with the first version, which has one of the files.
    pub(super) fn first() -> Self {
        let mut host = Self::new([File::MISSING; FILES]);
        host.install(Write(0, File { content: 1, writes: 0x80, past: 0x81 })).unwrap();
        host
    }

    /// Removes the state. The files stay, but only the state has told a removed file from one that
    /// never existed.
    pub(super) fn wipe(&mut self) {
        *self = Self::new(self.disk.map(|it| if it.content == 0 { File::MISSING } else { it }));
    }

    pub(super) fn local(&self) -> &Local {
        &self.local
    }

    fn side(&self) -> Side<'_> {
        let number = self.local.installed.number;
        Side { number, manifest: &self.manifest, lineage: &self.lineage }
    }

    /// The pushes that are possible here. `serial` is unique, from 1 to 6.
    pub(super) fn writes(&self, serial: u8) -> impl Iterator<Item = Write> {
        let all = (0..FILES).flat_map(move |file| [(file, serial + 1), (file, 0)]);
        let possible = all.filter(|(file, content)| {
            !self.is_kept[*file] && *content != self.version[*file].content
        });
        possible.map(move |(file, content)| {
            let writes = 1 << serial;
            Write(file, File { content, writes, past: self.disk[file].past | writes })
        })
    }

    fn result(&self, Write(file, new): Write) -> (Version, Manifest) {
        let manifest = self.manifest.with(&[new.entry(file).into()]);
        let (number, digest) = (self.local.installed.number + 1, manifest.digest_as(Format::Sum));
        (Version { number, digest, term: 0 }, manifest)
    }

    pub(super) fn propose(&self, me: u32, write: Write) -> Command {
        let (id, result, waiting) = (write.id(), self.result(write).0, Default::default());
        let change =
            Change { id, proposer: me, source: me, result, replaces: Replaces::None, waiting };
        Command::Propose { group: GROUP.to_owned(), base: self.local.installed.clone(), change }
    }

    fn is_edited(&self, file: usize) -> bool {
        self.disk[file].content != self.version[file].content
    }

    /// Returns `false` for a refusal.
    pub(super) fn prepare(&mut self, change: &Change, me: u32) -> bool {
        let write = Write::parse(&change.id);
        let (id, version) = (change.id.clone(), self.result(write).0);
        let is_possible = version.has_same_files(&change.result)
            && (change.source == me || !self.is_edited(write.0));
        self.local.prepared = is_possible.then_some(Prepared { id, version, has_begun: false });
        is_possible
    }

    pub(super) fn discard(&mut self) {
        self.local.prepared = None;
    }

    pub(super) fn commit(&mut self) -> Result<(), Violation> {
        let prepared = self.local.prepared.take().unwrap();
        self.install(Write::parse(&prepared.id))
    }

    fn install(&mut self, write: Write) -> Result<(), Violation> {
        let (Write(file, mut new), before) = (write, self.local.installed.number);
        (self.local.installed, self.manifest) = self.result(write);
        let stamp = Stamp::of(before + 1, &self.manifest);
        self.lineage.extend(&Lineage::step(before, stamp, [PATHS[file]].into_iter()));
        // Only wiped hosts make a further first version. Their clocks may be wrong.
        if before == 0 && new.content > 1 {
            self.lineage.extend([&Fact::provisional(new.content.into())]);
        }
        // A file that is missing on both nodes looks the same, whichever node has removed it.
        new.past |= if self.disk[file].content == 0 { self.disk[file].past } else { 0 };
        self.version[file] = new;
        self.replace(file)
    }

    fn replace(&mut self, file: usize) -> Result<(), Violation> {
        let (old, new) = (self.disk[file], self.version[file]);
        (self.disk[file], self.is_kept[file]) = (new, false);
        match (old.content == new.content || new.follows(old), old.follows(new)) {
            (true, _) => Ok(()),
            (false, true) => Err(Violation::Rollback),
            (false, false) => Err(Violation::Dropped),
        }
    }

    /// Catches up with the agreed version `number`.
    pub(super) fn update(&mut self, number: u64, source: Option<&Self>) -> Result<(), Violation> {
        let successor =
            source.map_or_else(|| self.side().replace(number), |it| self.side().follow(&it.side()));
        for (file, path) in PATHS.into_iter().enumerate() {
            let (own, is_edited) = (self.version[file], self.is_edited(file));
            let other = source.map_or(own, |it| it.version[file]);
            let content = successor.manifest.get(path).map_or(0, |it| it.content[0]);
            self.version[file] = match [own, other].map(|it| it.content == content) {
                [true, true] if own.follows(other) => own,
                [true, true] if !other.follows(own) => {
                    File { content, writes: own.writes | other.writes, past: own.past | other.past }
                }
                [true, false] => own,
                _ => other,
            };
            let is_listed = successor.entries.iter().any(|it| it.path == path);
            let is_held = is_edited || successor.contested.contains(path);
            if is_listed && is_held && self.is_edited(file) {
                self.is_kept[file] = true;
            } else if !self.is_edited(file) || !is_held {
                self.replace(file)?;
            }
        }
        self.lineage.extend(&successor.facts);
        let (number, digest) = (successor.number, successor.manifest.digest_as(Format::Sum));
        (self.local.installed, self.manifest) =
            (Version { number, digest, term: 0 }, successor.manifest);
        Ok(())
    }

    /// Checks a file after the nodes have converged. A wiped host cannot tell old files from edits.
    pub(super) fn check(&self, file: usize, has_wiped: bool) -> Result<(), Violation> {
        let (own, agreed) = (self.disk[file], self.version[file]);
        match (self.is_edited(file), self.is_kept[file]) {
            (true, false) if agreed.follows(own) || !has_wiped => Err(Violation::Outdated),
            (true, true) if !has_wiped && (own.follows(agreed) || agreed.follows(own)) => {
                Err(Violation::FalseConflict)
            }
            _ => Ok(()),
        }
    }
}
