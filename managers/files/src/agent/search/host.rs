//! The disk of a host in the search. Each file carries the writes that its authors have seen, which
//! is an oracle that does not depend on the lineage.

use std::hash::{Hash, Hasher};

use super::{GROUP, Violation};
use crate::agent::{Local, Prepared};
use crate::entry::{Entry, Kind};
use crate::lineage::{Lineage, Stamp};
use crate::manifest::{Format, Manifest};
use crate::ownership::Owner;
use crate::table::{Change, Command, Replaces};
use crate::version::Version;

pub(super) const FILES: usize = 2;
const PATHS: [&[u8]; FILES] = [b"/a", b"/b"];

/// The content of a file from another cluster.
const FOREIGN: u8 = 9;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct File {
    /// 0 if the file is missing.
    content: u8,
    /// Bit of the write that has made it.
    write: u8,
    /// This and all earlier writes.
    past: u8,
}

impl File {
    const MISSING: Self = Self { content: 0, write: 1, past: 1 };

    const fn follows(self, other: Self) -> bool {
        self.past & other.write != 0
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
    pub(super) fn id(self) -> String {
        let Self(file, File { content, write, past }) = self;
        format!("{file} {content} {write} {past}")
    }

    fn parse(id: &str) -> Self {
        let numbers: Vec<u8> = id.split(' ').map(|it| it.parse().unwrap()).collect();
        Self(numbers[0].into(), File { content: numbers[1], write: numbers[2], past: numbers[3] })
    }
}

#[derive(Clone)]
pub(super) struct Host {
    pub(super) owner: Option<Owner>,
    pub(super) local: Local,
    manifest: Manifest,
    pub(super) lineage: Lineage,
    /// The files of the installed version, those on disk, and which of them are conflicts.
    version: [File; FILES],
    disk: [File; FILES],
    is_kept: [bool; FILES],
}

impl Hash for Host {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let origin = self.owner.as_ref().map(|it| it.origin);
        (origin, &self.local, &self.lineage, self.version, self.disk, self.is_kept).hash(state);
    }
}

impl Host {
    fn new(disk: [File; FILES]) -> Self {
        let (owner, local, manifest, lineage, is_kept) = Default::default();
        Self { owner, local, manifest, lineage, version: [File::MISSING; FILES], disk, is_kept }
    }

    /// A host whose versions have written these contents to the first file.
    fn with(contents: &[(u8, u8)]) -> Self {
        let mut host = Self::new([File::MISSING; FILES]);
        for &(content, write) in contents {
            let past = host.disk[0].past | write;
            host.install(Write(0, File { content, write, past })).unwrap();
        }
        host
    }

    /// A host with the first or the second version of the cluster.
    pub(super) fn early(number: usize) -> Self {
        Self::with(&[(1, 0x80), (8, 0x40)][..number])
    }

    /// A host of another cluster, whose history is the longest.
    pub(super) fn foreign() -> Self {
        let owner = Some(Owner { origin: 2, ..Owner::default() });
        Self { owner, ..Self::with(&[(FOREIGN + 2, 0x20), (FOREIGN + 1, 0x20), (FOREIGN, 0x20)]) }
    }

    /// Removes the state. The files stay, but only the state has told a removed file from one that
    /// never existed.
    pub(super) fn wipe(&mut self) {
        *self = Self::new(self.disk.map(|it| if it.content == 0 { File::MISSING } else { it }));
    }

    pub(super) fn set_aside(&mut self) {
        let owner = self.owner.take();
        self.wipe();
        self.owner = owner;
    }

    /// The pushes that are possible here. `serial` is unique, from 1 to 4.
    pub(super) fn writes(&self, serial: u8) -> impl Iterator<Item = Write> {
        let all = (0..FILES).flat_map(move |file| [(file, serial + 1), (file, 0)]);
        let possible = all.filter(|(file, content)| {
            !self.is_kept[*file] && *content != self.version[*file].content
        });
        possible.map(move |(file, content)| {
            let write = 1 << serial;
            let past = self.disk[file].past | self.version[file].past | write;
            Write(file, File { content, write, past })
        })
    }

    fn files_after(&self, Write(file, new): Write) -> Manifest {
        self.manifest.with(&[new.entry(file).into()])
    }

    pub(super) fn result(&self, write: Write) -> (Version, Stamp) {
        let (number, manifest) = (self.local.installed.number + 1, self.files_after(write));
        (Version { number, digest: manifest.digest_as(Format::Sum) }, Stamp::of(number, &manifest))
    }

    pub(super) fn propose(&self, me: u32, write: Write) -> Command {
        let (id, base, result) = (write.id(), self.local.installed.clone(), self.result(write).0);
        let (replaces, waiting) = (Replaces::None, Default::default());
        let change = Change { id, proposer: me, source: me, base, result, replaces, waiting };
        Command::Propose { group: GROUP.to_owned(), change }
    }

    /// Whether this host has the contents of a version.
    pub(super) fn holds(&self, version: &Version) -> bool {
        let Local { installed, prepared, .. } = &self.local;
        installed == version || prepared.as_ref().is_some_and(|it| it.version == *version)
    }

    fn is_edited(&self, file: usize) -> bool {
        self.disk[file].content != self.version[file].content
    }

    /// Returns `false` for a refusal.
    pub(super) fn prepare(&mut self, change: &Change, me: u32) -> bool {
        let write = Write::parse(&change.id);
        let (id, version) = (change.id.clone(), self.result(write).0);
        let is_possible =
            version == change.result && (change.source == me || !self.is_edited(write.0));
        self.local.prepared = is_possible.then_some(Prepared { id, version, has_begun: false });
        is_possible
    }

    pub(super) fn commit(&mut self) -> Result<(), Violation> {
        let prepared = self.local.prepared.take().unwrap();
        self.install(Write::parse(&prepared.id))
    }

    fn install(&mut self, write: Write) -> Result<(), Violation> {
        let (Write(file, new), before) = (write, self.local.installed.number);
        let (result, manifest) = (self.result(write), self.files_after(write));
        ((self.local.installed, self.local.head), self.manifest) = (result, manifest);
        self.lineage.extend(&Lineage::step(before, self.local.head, [PATHS[file]].into_iter()));
        self.version[file] = new;
        self.replace(file)
    }

    fn replace(&mut self, file: usize) -> Result<(), Violation> {
        let (old, new) = (self.disk[file], self.version[file]);
        (self.disk[file], self.is_kept[file]) = (new, false);
        match (old.content == new.content || new.follows(old), old.follows(new)) {
            (true, _) => Ok(()),
            (false, true) => Err(Violation::Rollback),
            // Two nodes may have made the same version by removing the same file.
            (false, false) if old.content == 0 => Ok(()),
            (false, false) => Err(Violation::Dropped),
        }
    }

    /// Catches up with the version of `source`, as `Member::update` does.
    pub(super) fn update(&mut self, source: &Self) -> Result<(), Violation> {
        if !source.lineage.has(self.local.head) {
            self.set_aside();
        }
        let steps = self.lineage.follow(&self.manifest, &source.lineage, &source.manifest);
        for (file, path) in PATHS.into_iter().enumerate() {
            let was_edited = self.is_edited(file);
            self.version[file] = source.version[file];
            if !was_edited || !self.is_edited(file) {
                self.replace(file)?;
            } else if steps.entries.iter().any(|it| it.path == path) {
                self.is_kept[file] = true;
            }
        }
        self.lineage.extend(&steps.facts);
        self.manifest = self.manifest.with(&steps.entries);
        self.local = Local { prepared: None, ..source.local.clone() };
        assert_eq!(self.lineage.head(), self.local.head);
        Ok(())
    }

    /// Checks a file after the nodes have converged.
    pub(super) fn check(&self, file: usize, has_lost_state: bool) -> Result<(), Violation> {
        let (own, agreed) = (self.disk[file], self.version[file]);
        match (self.is_edited(file), self.is_kept[file]) {
            _ if agreed.content >= FOREIGN => Err(Violation::Foreign),
            (true, false) if agreed.follows(own) => Err(Violation::Outdated),
            (true, _) if !has_lost_state => Err(Violation::FalseConflict),
            _ => Ok(()),
        }
    }
}
