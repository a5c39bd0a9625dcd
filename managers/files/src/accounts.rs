//! Users and groups, which can have other numbers on each host.
//!
//! Owners and the entries of ACLs travel with their names. Two versions of a file are the same on a
//! host if their names lead to the same numbers there. Without a name on either side, the number
//! counts.

use std::collections::BTreeMap;

use nix::unistd::{Gid, Group, Uid, User};
use runtime::planted;
use thiserror::Error;

use crate::entry::{Attribute, Entry, Kind};

/// Pseudo attribute with the names for the numbers in the ACLs of an entry, in lines such as
/// `2 1000 bob`. It is stored and sent like any other attribute.
pub(crate) const ACL_NAMES: &[u8] = b"user.cluster-files.names";

pub(crate) const ACLS: [&[u8]; 2] = [b"system.posix_acl_access", b"system.posix_acl_default"];

/// An ACL is a header and entries: tag (16 bits), permissions (16) and number (32), little endian.
const ACL_HEADER: usize = 4;
const ACL_ENTRY: usize = 8;

/// Users or groups.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Class {
    User,
    Group,
}

impl Class {
    /// Tag of an entry in an ACL.
    const fn tag(self) -> u8 {
        match self {
            Self::User => 2,
            Self::Group => 8,
        }
    }

    fn of_tag(tag: u8) -> Option<Self> {
        [Self::User, Self::Group].into_iter().find(|class| class.tag() == tag)
    }

    const fn word(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
        }
    }
}

/// Numbers by name, as in `/etc/passwd` or `/etc/group`.
pub(crate) type List = BTreeMap<String, u32>;

/// Reads a list in the format of `/etc/passwd` or `/etc/group`.
pub(crate) fn parse_list(text: &[u8]) -> List {
    let text = String::from_utf8_lossy(text);
    let entry = |line: &str| {
        let mut fields = line.split(':');
        Some((fields.next()?.to_owned(), fields.nth(1)?.trim().parse().ok()?))
    };
    // The first line of a name counts.
    text.lines().rev().filter_map(entry).collect()
}

/// Describes how replacing a list would give existing files to another account, if it would.
pub(crate) fn renumbering(class: Class, old: &List, new: &List) -> Option<String> {
    let word = class.word();
    old.iter().find_map(|(name, number)| match new.get(name) {
        Some(next) if next == number => None,
        Some(next) => Some(format!("the {word} {name} would get the number {next}, not {number}")),
        None => {
            let is_heir = |it: &(&String, &u32)| it.1 == number && old.get(it.0) != Some(number);
            let (heir, _) = new.iter().find(is_heir)?;
            Some(format!("the number {number} of the {word} {name} would belong to {heir}"))
        }
    })
}

/// Owner and attributes of an entry, with the numbers of this host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Access {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) attributes: Vec<Attribute>,
}

impl Access {
    /// Uses the numbers of an entry as they are.
    pub(crate) fn numeric(entry: &Entry) -> Self {
        let attributes = entry.attributes.iter().filter(|it| it.name != ACL_NAMES);
        Self { uid: entry.uid, gid: entry.gid, attributes: attributes.cloned().collect() }
    }
}

/// The accounts of this host. Each name and number is looked up once.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Accounts {
    numbers: [BTreeMap<String, Option<u32>>; 2],
    names: BTreeMap<(Class, u32), String>,
    /// The files are copies that only root can reach, so any owner is acceptable.
    is_lenient: bool,
}

/// This host lacks the name of an owner, and has given its number to another account.
#[derive(Debug, Error)]
#[error(
    "this host has no {kind} {name}, and its number {number} belongs to {other}: \
     create the {kind} here"
)]
pub(crate) struct ForeignOwner {
    kind: &'static str,
    name: String,
    number: u32,
    other: String,
}

impl Accounts {
    pub(crate) fn new(is_lenient: bool) -> Self {
        Self { is_lenient, ..Self::default() }
    }

    /// Gives a list precedence over the accounts of the system.
    pub(crate) fn add(&mut self, class: Class, list: &List) {
        for (name, number) in list {
            self.numbers_of(class).insert(name.clone(), Some(*number));
            self.names.insert((class, *number), name.clone());
        }
    }

    fn numbers_of(&mut self, class: Class) -> &mut BTreeMap<String, Option<u32>> {
        &mut self.numbers[usize::from(class == Class::Group)]
    }

    fn number(&mut self, class: Class, name: &str) -> Option<u32> {
        let numbers = self.numbers_of(class);
        if let Some(number) = numbers.get(name) {
            return *number;
        }
        let number = match class {
            _ if name.is_empty() => None,
            Class::User => User::from_name(name).ok().flatten().map(|it| it.uid.as_raw()),
            Class::Group => Group::from_name(name).ok().flatten().map(|it| it.gid.as_raw()),
        };
        numbers.insert(name.to_owned(), number);
        number
    }

    /// The name of a number; empty if it has none.
    pub(crate) fn name(&mut self, class: Class, number: u32) -> &str {
        self.names.entry((class, number)).or_insert_with(|| {
            let name = match class {
                Class::User => User::from_uid(Uid::from_raw(number)).map(|it| Some(it?.name)),
                Class::Group => Group::from_gid(Gid::from_raw(number)).map(|it| Some(it?.name)),
            };
            name.ok().flatten().unwrap_or_default()
        })
    }

    /// Adds the names to an entry that was read on this host. A number without a name keeps the
    /// name that it has in the agreed version `known`.
    pub(crate) fn add_names(&mut self, entry: &mut Entry, known: Option<&Entry>) {
        let inherited = known.map(named).unwrap_or_default();
        let mut name = |class, number| {
            let own = self.name(class, number).to_owned();
            let is_heir = |it: &&(Class, u32, &str)| {
                own.is_empty()
                    && (it.0, it.1) == (class, number)
                    && self.number(class, it.2).is_none()
            };
            let heir = inherited.iter().find(is_heir);
            heir.map_or(own, |it| it.2.to_owned())
        };
        entry.user = name(Class::User, entry.uid);
        entry.group = name(Class::Group, entry.gid);
        let acls = entry.attributes.iter().filter(|it| ACLS.contains(&&it.name[..]));
        let mut lines = String::new();
        for (class, number) in acls.flat_map(|it| acl_entries(&it.value)).filter_map(qualifier) {
            lines += &format!("{} {number} {}\n", class.tag(), name(class, number));
        }
        if !lines.is_empty() && !planted!(NumericAcl) {
            entry.attributes.push(Attribute { name: ACL_NAMES.to_vec(), value: lines.into() });
            entry.attributes.sort_by(|one, other| one.name.cmp(&other.name));
        }
    }

    /// Uses the names of an entry that this host lacks for its numbers, if these are free.
    pub(crate) fn inherit(&mut self, entry: &Entry) {
        for (class, number, name) in named(entry) {
            let is_free = self.number(class, name).is_none() && self.name(class, number).is_empty();
            if is_free {
                self.names.insert((class, number), name.to_owned());
            }
        }
    }

    /// Translates the names of an entry to the numbers of this host.
    pub(crate) fn resolve(&mut self, entry: &Entry) -> Access {
        let mut access = Access::numeric(entry);
        access.uid = self.number(Class::User, &entry.user).unwrap_or(entry.uid);
        access.gid = self.number(Class::Group, &entry.group).unwrap_or(entry.gid);
        for acl in access.attributes.iter_mut().filter(|it| ACLS.contains(&&it.name[..])) {
            let names = acl_names(entry);
            let mut entries: Vec<Vec<u8>> = acl_entries(&acl.value).map(<[u8]>::to_vec).collect();
            for item in &mut entries {
                let name = names.iter().find(|it| Some((it.0, it.1)) == qualifier(item));
                if let Some(number) = name.and_then(|it| self.number(it.0, it.2)) {
                    item[4..].copy_from_slice(&number.to_le_bytes());
                }
            }
            entries.sort_by_key(|item| (item[0], qualifier(item)));
            acl.value.truncate(ACL_HEADER);
            acl.value.extend(entries.concat());
        }
        access
    }

    /// Whether two versions of a file are the same on this host.
    pub(crate) fn is_same(&mut self, one: &Entry, other: &Entry) -> bool {
        one.is_same(other)
            || (one.kind, one.size, &one.content) == (other.kind, other.size, &other.content)
                && (one.mode == other.mode || one.kind() == Kind::Symlink)
                && self.resolve(one) == self.resolve(other)
                && self.check(one).is_ok()
                && self.check(other).is_ok()
    }

    /// Fails if the number of a name that this host lacks belongs to another account here.
    pub(crate) fn check(&mut self, entry: &Entry) -> Result<(), ForeignOwner> {
        for (class, number, name) in named(entry) {
            if !self.is_lenient && self.number(class, name).is_none() && !planted!(ForeignOwner) {
                let other = self.name(class, number);
                if !other.is_empty() {
                    return Err(ForeignOwner {
                        kind: class.word(),
                        name: name.to_owned(),
                        number,
                        other: other.to_owned(),
                    });
                }
            }
        }
        Ok(())
    }
}

/// All accounts of an entry that have a name.
fn named(entry: &Entry) -> Vec<(Class, u32, &str)> {
    let mut all = acl_names(entry);
    all.extend([
        (Class::User, entry.uid, &entry.user[..]),
        (Class::Group, entry.gid, &entry.group),
    ]);
    all.retain(|(_, _, name)| !name.is_empty());
    all
}

fn acl_names(entry: &Entry) -> Vec<(Class, u32, &str)> {
    let names = entry.attributes.iter().find(|it| it.name == ACL_NAMES);
    let text = names.and_then(|it| str::from_utf8(&it.value).ok()).unwrap_or_default();
    let lines = text.lines().filter_map(|line| {
        let mut words = line.splitn(3, ' ');
        let class = Class::of_tag(words.next()?.parse().ok()?)?;
        Some((class, words.next()?.parse().ok()?, words.next()?))
    });
    lines.collect()
}

fn acl_entries(acl: &[u8]) -> impl Iterator<Item = &[u8]> {
    acl.get(ACL_HEADER..).unwrap_or_default().chunks_exact(ACL_ENTRY)
}

/// The account that an entry of an ACL names, if any.
fn qualifier(entry: &[u8]) -> Option<(Class, u32)> {
    Some((Class::of_tag(*entry.first()?)?, u32::from_le_bytes(*entry.last_chunk()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lists_that_give_files_to_another_account_renumber() {
        let old = parse_list(b"root:x:0:0\ndb:x:101:1\nmq:x:102:1\n");
        let check = |text: &str| renumbering(Class::User, &old, &parse_list(text.as_bytes()));
        assert_eq!(check("root:x:0:0\ndb:x:101:7\nnew:x:103:1\n"), None);
        assert!(check("root:x:0:0\nmq:x:101:1\ndb:x:102:1\n").unwrap().contains("user db"));
        assert!(check("root:x:0:0\nweb:x:101:1\nmq:x:102:1\n").unwrap().contains("to web"));
    }
}
