//! Generates the LDAP schema for OpenLDAP and 389 Directory Server.
//!
//! OIDs are permanent: the lists in `schema/lists.rs` are append only. Attributes and classes of
//! CMAN have CMAN's OIDs, as far as these are known. All others are below our own arc, which is
//! derived from a UUID (ITU-T X.667).
//!
//! All other elements and attributes follow from the tables that validation uses. Their OIDs are
//! hashes of their names, so a new row in those tables needs no change here. Names that no table
//! has, such as the parameters of a custom agent, are stored in `rhcsOtherKey`.
//!
//! There are two differences to CMAN's schema, which could not store every configuration. Every
//! class allows `cn`, which resources without a name need. Every value is a string, as in
//! `cluster.conf`, where `010` is a valid number.

use core::fmt::Write;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use super::{CONTAINER, ORDER, ORDERED, OTHER_ELEMENT, OTHER_KEY, WITH_OTHER_KEYS, names};
use crate::cluster::fencing::typos;
use crate::cluster::schema::manual;
use crate::resources::{self, COMMON};

/// OID arc of CMAN's attribute types.
const ATTRIBUTES_ARC: &str = "1.3.6.1.4.1.2312.8.1.1";
/// OID arc of CMAN's object classes.
const CLASSES_ARC: &str = "1.3.6.1.4.1.2312.8.1.2";
/// Our own OID arc.
const OWN_ARC: &str = "2.25.93436030409218040612714839825993006583";
/// Syntax IA5String (RFC 4517 §3.3.15).
const TEXT: &str = "1.3.6.1.4.1.1466.115.121.1.26";
/// Syntax DirectoryString, which is UTF-8 (RFC 4517 §3.3.6).
const UNICODE_TEXT: &str = "1.3.6.1.4.1.1466.115.121.1.15";
/// Sub-arcs for attribute types and object classes with hashed names.
const NAMED_ATTRIBUTES: u8 = 3;
const NAMED_CLASSES: u8 = 4;
/// Object class of containers, which is built into 389 Directory Server.
const CONTAINER_OID: &str = "2.16.840.1.113730.3.2.104";

/// Maximum length of an object class on one line of `slapd.conf`, in bytes.
const MAX_LINE_LEN: usize = 1500;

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

use lists::{ATTRIBUTES, CLASSES, WITNESS};

/// The keys of each element that have an attribute, except `name`.
static ELEMENTS: LazyLock<BTreeMap<String, Vec<&str>>> = LazyLock::new(|| {
    let mut all: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut add = |element: &str, keys: Vec<&'static str>| {
        let known = all.entry(element.to_owned()).or_default();
        for key in keys {
            if key != "name" && !known.contains(&key) && names::attribute(key).is_some() {
                known.push(key);
            }
        }
    };
    for class in CLASSES {
        add(class.element, class.keys().collect());
    }
    for kind in resources::types() {
        add(kind.name, kind.attributes.iter().chain(COMMON).map(|it| it.name).collect());
    }
    for element in manual::elements() {
        let keys = element.attributes.iter().map(|it| it.name).chain(element.others);
        let name = element.path.rsplit('/').next().unwrap_or_default();
        add(name, keys.collect());
    }
    for device in ["fencedevice", "device"] {
        add(device, typos::ATTRIBUTES.split_ascii_whitespace().collect());
    }
    add("net", WITNESS.split_ascii_whitespace().collect());
    all
});

/// Whether the schema contains an element and, if given, one of its keys. Every element has the key
/// `name`.
#[must_use]
pub fn contains(element: &str, key: Option<&str>) -> bool {
    ELEMENTS
        .get(element)
        .is_some_and(|keys| key.is_none_or(|it| it == "name" || keys.contains(&it)))
}

/// The keys that the class of an element requires.
pub(super) fn required(element: &str) -> impl Iterator<Item = &'static str> {
    let listed = CLASSES.iter().find(|class| class.element == element);
    listed.map_or("", |class| class.must).split_ascii_whitespace()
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

/// The keys that have a fixed position and spelling. Nodes of all releases must get the same text
/// from a directory, so other keys are not added here. LDAP names are case-insensitive: of several
/// spellings, the first one counts.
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
        // slapd fails to read a very long line of its configuration file.
        let is_folded = form == Form::OpenLdap && line.len() > MAX_LINE_LEN;
        let line = if is_folded { line.replace(" $ ", " $\n  ") } else { line };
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
    let mut seen: BTreeSet<String> = attributes().map(|(key, _)| key.to_lowercase()).collect();
    seen.insert("name".to_owned());
    let new = keys().chain(ELEMENTS.values().flatten().copied());
    let new = new.filter(move |key| seen.insert(key.to_lowercase()));
    let named = move |key| line(hashed_oid(NAMED_ATTRIBUTES, key), &attribute(key));
    let oid = hashed_oid(NAMED_ATTRIBUTES, OTHER_KEY);
    let other =
        format!("( {oid} NAME '{OTHER_KEY}' EQUALITY caseExactMatch SYNTAX {UNICODE_TEXT} )");
    core::iter::once(order).chain(others).chain(new.map(named)).chain([other])
}

fn class_lines() -> impl Iterator<Item = String> {
    let ordered = format!("( {OWN_ARC}.2.0 NAME '{ORDERED}' SUP top AUXILIARY MAY ( {ORDER} ) )");
    let listed = CLASSES.iter().enumerate().map(|(index, class)| {
        let oid = match class.number {
            Some(number) => format!("{CLASSES_ARC}.{number}"),
            None => format!("{OWN_ARC}.2.{}", index + 1),
        };
        class_line(&oid, class.element)
    });
    let new = ELEMENTS.keys().filter(|name| CLASSES.iter().all(|class| class.element != **name));
    let new = new.map(|name| class_line(&hashed_oid(NAMED_CLASSES, name), name));
    let general =
        [(WITH_OTHER_KEYS, "AUXILIARY", OTHER_KEY), (OTHER_ELEMENT, "STRUCTURAL", "cn $ name")];
    let general = general.map(|(name, kind, may)| {
        format!(
            "( {} NAME '{name}' SUP top {kind} MAY ( {may} ) )",
            hashed_oid(NAMED_CLASSES, name)
        )
    });
    core::iter::once(ordered).chain(listed).chain(new).chain(general)
}

fn class_line(oid: &str, element: &str) -> String {
    let (name, _) = names::class(element);
    let must: Vec<String> = required(element).map(attribute).collect();
    let may = ELEMENTS[element].iter().map(|key| attribute(key));
    let may = may.chain(["cn", "name"].map(str::to_owned)).filter(|it| !must.contains(it));
    let may = may.collect::<Vec<_>>().join(" $ ");
    let must =
        if must.is_empty() { String::new() } else { format!("MUST ( {} ) ", must.join(" $ ")) };
    format!("( {oid} NAME '{name}' SUP top STRUCTURAL {must}MAY ( {may} ) )")
}

fn hashed_oid(arc: u8, name: &str) -> String {
    format!("{OWN_ARC}.{arc}.{}", number(name))
}

/// The LDAP attribute for a key of the lists.
fn attribute(key: &str) -> String {
    names::attribute(key).expect("every listed key has an LDAP attribute")
}

impl Class {
    /// Mandatory and optional keys.
    fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.may.iter().copied().chain([self.must]).flat_map(str::split_ascii_whitespace)
    }
}

#[cfg(test)]
mod tests;
