//! One version of a file, directory or link, with everything that is preserved: content, owner,
//! permissions, extended attributes including ACLs, and modification time.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use prost::{Enumeration, Message};
use sha2::{Digest, Sha256};

/// Type of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Enumeration)]
#[repr(i32)]
pub enum Kind {
    /// There is no such file.
    Missing = 0,
    File = 1,
    Directory = 2,
    Symlink = 3,
    /// Another name for a file of the same group.
    Hardlink = 4,
}

/// A version of one path. Also the format on disk and on the network.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Entry {
    /// Absolute path. May begin with the name of a prefix, as in `%home%/bob`.
    #[prost(bytes = "vec", tag = "1")]
    pub path: Vec<u8>,
    #[prost(enumeration = "Kind", tag = "2")]
    pub kind: i32,
    /// Permissions, without the type.
    #[prost(uint32, tag = "3")]
    pub mode: u32,
    #[prost(uint32, tag = "4")]
    pub uid: u32,
    #[prost(uint32, tag = "5")]
    pub gid: u32,
    /// Name of the owner, if it has one. Hosts may have different numbers for it.
    #[prost(string, tag = "6")]
    pub user: String,
    #[prost(string, tag = "7")]
    pub group: String,
    /// Size of a file in bytes.
    #[prost(uint64, tag = "8")]
    pub size: u64,
    /// SHA-256 of the content of a file, target of a symbolic link, or first name of a hard link.
    #[prost(bytes = "vec", tag = "9")]
    pub content: Vec<u8>,
    /// Extended attributes, sorted by name.
    #[prost(message, repeated, tag = "10")]
    pub attributes: Vec<Attribute>,
    /// Modification time: Unix time in nanoseconds.
    #[prost(sint64, tag = "11")]
    pub modified: i64,
    /// When this version appeared on the node that reports it: Unix time in seconds.
    #[prost(sint64, tag = "12")]
    pub since: i64,
}

/// An extended attribute.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Attribute {
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
}

impl Entry {
    /// The absence of a file since this Unix time.
    #[must_use]
    pub fn missing(path: &[u8], since: i64) -> Self {
        Self { path: path.to_vec(), since, ..Self::default() }
    }

    #[must_use]
    pub fn is_missing(&self) -> bool {
        self.kind() == Kind::Missing
    }

    /// Whether two versions are the same. Times are preserved but not compared: a file that was
    /// written again with the same content has not changed.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        let has_same_owner = |names: [&str; 2], ids: [u32; 2]| {
            names[0] == names[1] && (!names[0].is_empty() || ids[0] == ids[1])
        };
        self.kind == other.kind
            // Links have no permissions of their own.
            && (self.mode == other.mode || self.kind() == Kind::Symlink)
            && (self.size, &self.content) == (other.size, &other.content)
            && has_same_owner([&self.user, &other.user], [self.uid, other.uid])
            && has_same_owner([&self.group, &other.group], [self.gid, other.gid])
            && self.attributes == other.attributes
            && self.path == other.path
    }

    /// The compared part of the entry.
    fn normalized(&self) -> Self {
        let mut entry = Self { modified: 0, since: 0, ..self.clone() };
        if !entry.user.is_empty() {
            entry.uid = 0;
        }
        if !entry.group.is_empty() {
            entry.gid = 0;
        }
        // Links have no permissions of their own, and the other names of a file share everything.
        if entry.kind() == Kind::Symlink {
            entry.mode = 0;
        }
        entry
    }

    /// Adds the compared part to a digest.
    pub(crate) fn hash(&self, digest: &mut Sha256) {
        digest.update(self.normalized().encode_length_delimited_to_vec());
    }

    /// The path for messages and commands. Bytes that are no UTF-8 become `\x` and two digits.
    #[must_use]
    pub fn display(&self) -> String {
        display(&self.path)
    }
}

/// A path for messages and commands; [`parse`] is the reverse.
#[must_use]
pub fn display(path: &[u8]) -> String {
    let mut text = String::new();
    for chunk in path.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => text.push_str("\\\\"),
                control if text::is_control(control) => {
                    let mut bytes = [0; 4];
                    control
                        .encode_utf8(&mut bytes)
                        .bytes()
                        .for_each(|byte| escape(&mut text, byte));
                }
                other => text.push(other),
            }
        }
        chunk.invalid().iter().for_each(|byte| escape(&mut text, *byte));
    }
    text
}

/// A path as one argument of a printed command.
pub(crate) fn argument(path: &[u8]) -> String {
    match str::from_utf8(path) {
        Ok(text) => text::quote(text).into_owned(),
        Err(_) => {
            let byte = |byte: &u8| match char::from(*byte) {
                plain if plain.is_ascii_alphanumeric() || "/._-".contains(plain) => plain.into(),
                _ => format!("\\{byte:03o}"),
            };
            format!("$'{}'", path.iter().map(byte).collect::<String>())
        }
    }
}

fn escape(text: &mut String, byte: u8) {
    text.push_str(&format!("\\x{byte:02x}"));
}

/// Converts text of [`display`] to the path.
#[must_use]
pub fn parse(text: &str) -> Vec<u8> {
    let (mut path, mut rest) = (Vec::new(), text.as_bytes());
    while let Some((byte, after)) = rest.split_first() {
        rest = after;
        if *byte != b'\\' {
            path.push(*byte);
        } else if let Some(after) = rest.strip_prefix(b"\\") {
            path.push(b'\\');
            rest = after;
        } else {
            let digits = rest.strip_prefix(b"x").and_then(|rest| rest.split_at_checked(2));
            let value = digits.and_then(|(digits, after)| {
                let digits = std::str::from_utf8(digits).ok()?;
                Some((u8::from_str_radix(digits, 16).ok()?, after))
            });
            match value {
                Some((byte, after)) => {
                    path.push(byte);
                    rest = after;
                }
                None => path.push(b'\\'),
            }
        }
    }
    path
}

/// A path of the file system from its bytes.
#[must_use]
pub fn as_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_survives_its_display() {
        for path in
            [&b"/etc/hosts"[..], b"/a\\x41", b"/\xfc\n\xe2\x82\xac", b"/tab\there\\", b"/\\"]
        {
            let text = display(path);
            assert!(!text.contains(char::is_control), "{text}");
            assert_eq!(parse(&text), path, "{text}");
        }
        assert_eq!(display("/a\u{202e}".as_bytes()), r"/a\xe2\x80\xae");
    }

    #[test]
    fn owners_are_compared_by_name_and_times_are_not() {
        let file = Entry { kind: Kind::File.into(), uid: 7, modified: 5, ..Entry::default() };
        let bob = Entry { user: "bob".to_owned(), ..file.clone() };
        assert!(file.is_same(&Entry { modified: 6, since: 1, ..file.clone() }));
        assert!(!file.is_same(&Entry { uid: 8, ..file.clone() }));
        assert!(bob.is_same(&Entry { uid: 8, ..bob.clone() }) && !bob.is_same(&file));
    }
}
