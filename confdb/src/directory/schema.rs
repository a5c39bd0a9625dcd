//! Generates the LDAP schema for OpenLDAP and 389 Directory Server.
//!
//! OIDs are permanent: the lists in `schema/lists.rs` are append only. Attributes and classes of
//! CMAN have CMAN's OIDs, as far as these are known. All others are below our own arc, which is
//! derived from a UUID (ITU-T X.667).
//!
//! Resource types that are missing in the lists are added automatically. Their OIDs are hashes of
//! their names and do not depend on the order of the table, so that a new resource type needs no
//! change here.
//!
//! There are two differences to CMAN's schema, which could not store every configuration. Every
//! class allows `cn`, which resources without a name need. Every value is a string, as in
//! `cluster.conf`, where `010` is a valid number.

use core::fmt::Write;
use std::collections::BTreeSet;

use super::write::ORDERED;
use super::{CONTAINER, ORDER, names};
use crate::resources::{self, COMMON};

/// OID arc of CMAN's attribute types.
const ATTRIBUTES_ARC: &str = "1.3.6.1.4.1.2312.8.1.1";
/// OID arc of CMAN's object classes.
const CLASSES_ARC: &str = "1.3.6.1.4.1.2312.8.1.2";
/// Our own OID arc.
const OWN_ARC: &str = "2.25.93436030409218040612714839825993006583";
/// Syntax IA5String (RFC 4517 §3.3.15).
const TEXT: &str = "1.3.6.1.4.1.1466.115.121.1.26";
/// Sub-arcs for attribute types and object classes with hashed names.
const NAMED_ATTRIBUTES: u8 = 3;
const NAMED_CLASSES: u8 = 4;
/// Object class of containers, which is built into 389 Directory Server.
const CONTAINER_OID: &str = "2.16.840.1.113730.3.2.104";

/// Output format of the schema.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// For an `include` in OpenLDAP's slapd.conf.
    OpenLdap,
    /// LDIF for OpenLDAP's cn=config.
    Config,
    /// For the schema directory of 389 Directory Server.
    Ds389,
}

/// An object class: element, number in CMAN's schema, and mandatory and optional keys, separated by
/// blanks.
struct Class {
    element: &'static str,
    number: Option<u16>,
    must: &'static str,
    may: &'static [&'static str],
}

const fn class(
    element: &'static str,
    number: u16,
    must: &'static str,
    may: &'static [&'static str],
) -> Class {
    Class { element, number: Some(number), must, may }
}

const fn own_class(element: &'static str, may: &'static [&'static str]) -> Class {
    Class { element, number: None, must: "", may }
}

mod lists;

#[doc(hidden)]
pub use crate::renamed::directory_schema::*;
use lists::{ATTRIBUTES, CLASSES};

/// Whether the schema contains an element and, if given, one of its keys. Every element has the key
/// `name`.
#[must_use]
pub fn contains(element: &str, key: Option<&str>) -> bool {
    let listed = CLASSES.iter().find(|class| class.element == element);
    if listed.is_none() && !resources::types().any(|kind| kind.name == element) {
        return false;
    }
    let has = |key| {
        listed.is_some_and(|class| class.keys().any(|known| known == key))
            || resource_keys(element).any(|known| known == key)
    };
    key.is_none_or(|key| key == "name" || has(key))
}

/// Keys of an element from the table of resource types; none if it is not a resource.
fn resource_keys(element: &str) -> impl Iterator<Item = &'static str> {
    let kind = resources::find(element);
    let own = kind.into_iter().flat_map(|kind| kind.attributes.iter().chain(COMMON));
    own.map(|attribute| attribute.name).filter(|key| names::attribute(key).is_some())
}

/// The FNV-1a hash of a name, below 2³¹, as the last number of an OID.
fn number(name: &str) -> u32 {
    let hash = name
        .bytes()
        .fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    hash >> 1
}

/// Position of a key in an element that is read from LDAP: first `name`, then the order of the
/// schema, then unknown keys.
pub(crate) fn sort_key(key: &str) -> usize {
    match key {
        "name" => 0,
        _ => keys().position(|known| known == key).map_or(usize::MAX, |index| index + 1),
    }
}

/// All keys in the schema. LDAP names are case-insensitive: of several spellings, the first one is
/// returned.
pub(super) fn keys() -> impl Iterator<Item = &'static str> {
    let table = resources::types().flat_map(|kind| kind.attributes).chain(COMMON);
    attributes().map(|(key, _)| key).chain(table.map(|attribute| attribute.name))
}

/// Keys with their number in CMAN's schema, if they are part of it.
fn attributes() -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
    ATTRIBUTES.split_ascii_whitespace().map(|word| match word.split_once('=') {
        Some((key, number)) => (key, Some(number)),
        None => (word, None),
    })
}

/// The schema in this format.
#[must_use]
pub fn text(form: Form) -> String {
    let (mut text, attribute, class) = match form {
        Form::OpenLdap => (String::new(), "attributetype ", "objectclass "),
        Form::Config => (
            "dn: cn=cluster,cn=schema,cn=config\nobjectClass: olcSchemaConfig\ncn: cluster\n"
                .into(),
            "olcAttributeTypes: ",
            "olcObjectClasses: ",
        ),
        Form::Ds389 => (String::from("dn: cn=schema\n"), "attributeTypes: ", "objectClasses: "),
    };
    for line in attribute_lines() {
        let _ = writeln!(text, "{attribute}{line}");
    }
    let container = format!("( {CONTAINER_OID} NAME '{CONTAINER}' SUP top STRUCTURAL MUST cn )");
    // 389 Directory Server defines this class itself.
    let container = (form != Form::Ds389).then_some(container);
    for line in container.into_iter().chain(class_lines()) {
        let _ = writeln!(text, "{class}{line}");
    }
    text
}

fn attribute_lines() -> impl Iterator<Item = String> {
    let line = |oid: String, name: &str| {
        format!("( {oid} NAME '{name}' EQUALITY caseExactIA5Match SYNTAX {TEXT} SINGLE-VALUE )")
    };
    let order = line(format!("{OWN_ARC}.1.0"), ORDER);
    let others = attributes().enumerate().map(move |(index, (key, number))| {
        let oid = match number {
            Some(number) => format!("{ATTRIBUTES_ARC}.{number}"),
            None => format!("{OWN_ARC}.1.{}", index + 1),
        };
        line(oid, &attribute(key))
    });
    let listed = attributes().count();
    let mut seen: BTreeSet<String> = keys().take(listed).map(str::to_lowercase).collect();
    seen.insert("name".to_owned());
    let new = keys().skip(listed).filter(move |key| seen.insert(key.to_lowercase()));
    let named =
        move |key| line(format!("{OWN_ARC}.{NAMED_ATTRIBUTES}.{}", number(key)), &attribute(key));
    core::iter::once(order).chain(others).chain(new.map(named))
}

fn class_lines() -> impl Iterator<Item = String> {
    let ordered = format!("( {OWN_ARC}.2.0 NAME '{ORDERED}' SUP top AUXILIARY MAY ( {ORDER} ) )");
    let others = CLASSES.iter().enumerate().map(|(index, class)| {
        let oid = match class.number {
            Some(number) => format!("{CLASSES_ARC}.{number}"),
            None => format!("{OWN_ARC}.2.{}", index + 1),
        };
        let (name, _) = names::class(class.element);
        let must: Vec<String> = class.must.split_ascii_whitespace().map(attribute).collect();
        let must =
            if must.is_empty() { String::new() } else { format!("MUST ( {} ) ", must.join(" $ ")) };
        let listed: Vec<&str> = class.keys().collect();
        let more = resource_keys(class.element);
        let more = more.filter(|key| *key != "name" && !listed.contains(key)).map(attribute);
        let mut may: Vec<String> = class.free().map(attribute).chain(more).collect();
        may.push("cn".to_owned());
        if !class.must.ends_with("name") {
            may.push("name".to_owned());
        }
        format!("( {oid} NAME '{name}' SUP top STRUCTURAL {must}MAY ( {} ) )", may.join(" $ "))
    });
    let listed = |element| CLASSES.iter().any(|class| class.element == element);
    let new = resources::types().filter(move |kind| !listed(kind.name)).map(|kind| {
        let (name, _) = names::class(kind.name);
        let keys = resource_keys(kind.name).filter(|key| *key != "name").map(attribute);
        let may: Vec<String> = keys.chain(["cn", "name"].map(str::to_owned)).collect();
        let oid = format!("{OWN_ARC}.{NAMED_CLASSES}.{}", number(kind.name));
        format!("( {oid} NAME '{name}' SUP top STRUCTURAL MAY ( {} ) )", may.join(" $ "))
    });
    core::iter::once(ordered).chain(others).chain(new)
}

/// The LDAP attribute for a key of the lists.
fn attribute(key: &str) -> String {
    names::attribute(key).expect("every listed key has an LDAP attribute")
}

impl Class {
    /// Optional keys, without duplicates.
    fn free(&self) -> impl Iterator<Item = &'static str> {
        let must = self.must.split_ascii_whitespace();
        let mut seen: BTreeSet<&'static str> = must.collect();
        let may = self.may.iter().flat_map(|words| words.split_ascii_whitespace());
        may.filter(move |key| seen.insert(key))
    }

    /// Mandatory and optional keys.
    fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.must.split_ascii_whitespace().chain(self.free())
    }
}

#[cfg(test)]
mod tests;
