//! Maps a configuration to LDAP entries and back without loss.
//!
//! The layout is that of CMAN's `confdb2ldif` and of its LDAP schema, with extensions where they
//! cannot represent a configuration:
//!
//! | object | entry |
//! |---|---|
//! | the cluster | `name=cluster,BASE` |
//! | `T` without a key `name` | `cn=T,PARENT` |
//! | `T` with the name `V` | `name=V,cn=T,PARENT`, in one container `cn=T,PARENT` for all objects of this type |
//! | key `foo_bar` | attribute `rhcsFoo-bar`; `name` is unchanged |
//! | a key `K` that the schema lacks, with the value `V` | a value `K=V` of `rhcsOtherKey` |
//!
//! LDAP servers return entries in any order. Where the order of siblings matters, each entry has
//! its number in the attribute [`ORDER`]. If two siblings would have the same DN, the number is
//! part of it (`cn=ip+rhcsOrder=2`).

pub mod compat;
pub mod dn;
pub mod names;
pub mod schema;
pub mod write;

use self::dn::Dn;

/// Attribute with the number of an object among its siblings, from 1. CMAN's schema does not have
/// it.
pub const ORDER: &str = "rhcsOrder";

/// Auxiliary object class that allows the attribute [`ORDER`].
pub const ORDERED: &str = "rhcsPlaced";
/// Attribute with one value `KEY=VALUE` for each key that has no attribute of its own.
pub(crate) const OTHER_KEY: &str = "rhcsOtherKey";
/// Auxiliary object class that allows [`OTHER_KEY`].
pub(crate) const WITH_OTHER_KEYS: &str = "rhcsWithOtherKeys";
/// Object class of elements that have no class of their own.
pub(crate) const OTHER_ELEMENT: &str = "rhcsOtherElement";
/// Object class of containers and of objects without keys.
pub const CONTAINER: &str = "nsContainer";
/// Value in the RDN of the root entry, independent of the name of the cluster.
pub const ROOT_NAME: &str = "cluster";

/// An LDAP entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Distinguished name.
    pub dn: Dn,
    /// The attributes. One with several values occurs several times.
    pub attributes: Vec<Attribute>,
    /// Line number in the LDIF text, from 1; `None` if the entry comes from a server.
    pub line: Option<u32>,
}

/// An attribute with one value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attribute {
    /// Name of the attribute (attribute description).
    pub name: String,
    /// The value, not encoded.
    pub value: Vec<u8>,
}

impl Attribute {
    pub(crate) fn new(name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), value: value.into() }
    }
}

/// Whether the order of the children has no meaning. Then they are stored without [`ORDER`]. The
/// order is kept everywhere else, such as for fence methods.
pub(crate) fn is_unordered(parent: &str) -> bool {
    matches!(parent, ROOT_NAME | "clusternodes" | "fencedevices")
}

/// Whether the entry belongs to the configuration below `base`.
pub(crate) fn is_configuration(dn: &Dn, base: &Dn) -> bool {
    let named = |(kind, value): &(String, String)| {
        (kind.eq_ignore_ascii_case("name") || kind.eq_ignore_ascii_case("cn"))
            && value.eq_ignore_ascii_case(ROOT_NAME)
    };
    let below = dn.below(base).unwrap_or_default();
    below.first().is_some_and(|top| top.pairs.iter().any(named))
}
