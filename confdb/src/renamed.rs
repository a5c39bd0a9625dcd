//! Names of release 0.2.0, so that its programs still compile. Each module re-exports its part.
//!
//! Rust cannot alias fields, or variants with data. The changelog lists those.

#![expect(non_upper_case_globals, reason = "constants stand in for variants")]

#[doc(hidden)]
pub mod cluster_following {
    #[deprecated(note = "use `cluster::ldap_watch::LdapWatch`")]
    pub type Following = crate::cluster::ldap_watch::LdapWatch;
}

#[doc(hidden)]
pub mod cluster_here {
    #[deprecated(note = "use `cluster::host_settings::HostSettings`")]
    pub type Here = crate::cluster::host_settings::HostSettings;
}

#[doc(hidden)]
pub(crate) mod cluster_identity {
    #[deprecated(note = "use `cluster::identity::MAX_CLUSTER_NAME_LEN`")]
    pub const LONGEST_CLUSTER_NAME: usize = crate::cluster::identity::MAX_CLUSTER_NAME_LEN;
    #[deprecated(note = "use `cluster::identity::check_cluster_name`")]
    pub fn cluster_name(name: &str) -> Result<(), String> {
        crate::cluster::identity::check_cluster_name(name)
    }
}

#[doc(hidden)]
pub(crate) mod cluster_links {
    #[deprecated(note = "use `cluster::links::MAX_ALTNAMES`")]
    pub const MOST: usize = crate::cluster::links::MAX_ALTNAMES;
}

#[doc(hidden)]
pub(crate) mod cluster_logging {
    #[deprecated(note = "use `cluster::logging::LogOptions`")]
    pub type Wishes = crate::cluster::logging::LogOptions;
}

#[doc(hidden)]
pub(crate) mod cluster_nodes {
    #[deprecated(note = "use `cluster::nodes::MAX_NODE_NAME_LEN`")]
    pub const LONGEST_NODE_NAME: usize = crate::cluster::nodes::MAX_NODE_NAME_LEN;
    #[deprecated(note = "use `cluster::nodes::MAX_VOTES`")]
    pub const MOST_VOTES: u32 = crate::cluster::nodes::MAX_VOTES;
    #[deprecated(note = "use `cluster::nodes::ClusterNode`")]
    pub type Node = crate::cluster::nodes::ClusterNode;
    #[deprecated(note = "use `cluster::nodes::AltName`")]
    pub type Alternate = crate::cluster::nodes::AltName;
}

#[doc(hidden)]
pub(crate) mod cluster_ring {
    #[deprecated(note = "use `cluster::ring::MAX_KEY_LEN`")]
    pub const LONGEST_KEY: usize = crate::cluster::ring::MAX_KEY_LEN;
    #[deprecated(note = "use `cluster::ring::MIN_TOKEN_TIMEOUT`")]
    pub const SHORTEST_TOKEN: u32 = crate::cluster::ring::MIN_TOKEN_TIMEOUT;
    #[deprecated(note = "use `cluster::ring::MAX_TIMEOUT`")]
    pub const LONGEST_TIME: u32 = crate::cluster::ring::MAX_TIMEOUT;
}

#[doc(hidden)]
pub(crate) mod diff {
    #[deprecated(note = "use `diff::MAX_CHANGES`")]
    pub const MOST_CHANGES: usize = crate::diff::MAX_CHANGES;
}

#[doc(hidden)]
pub(crate) mod directory_compat {
    #[deprecated(note = "use `directory::compat::confdb2ldif`")]
    pub fn original(tree: &crate::Tree, object: crate::Handle, base: &str) -> String {
        crate::directory::compat::confdb2ldif(tree, object, base)
    }
}

#[doc(hidden)]
pub(crate) mod directory_dn {
    #[deprecated(note = "use `directory::dn::MAX_DN_LEN`")]
    pub const LONGEST_DN: usize = crate::directory::dn::MAX_DN_LEN;
}

#[doc(hidden)]
pub(crate) mod directory_schema {
    #[deprecated(note = "use `directory::schema::contains`")]
    pub fn knows(element: &str, key: Option<&str>) -> bool {
        crate::directory::schema::contains(element, key)
    }
}

#[doc(hidden)]
pub(crate) mod directory {
    #[deprecated(note = "use `directory::ROOT_NAME`")]
    pub const TOP: &str = crate::directory::ROOT_NAME;
}

#[doc(hidden)]
pub mod edit_steps {
    #[deprecated(note = "use `edit::batch::MAX_EDITS`")]
    pub const MOST_STEPS: usize = crate::edit::batch::MAX_EDITS;
    #[deprecated(note = "use `edit::batch::MAX_PARSED`")]
    pub const MOST_WORK: usize = crate::edit::batch::MAX_PARSED;
    #[deprecated(note = "use `edit::batch::PathEdit`")]
    pub type PathEdit = crate::edit::batch::PathEdit;
    #[deprecated(note = "use `edit::batch::PathEditError`")]
    pub type PathEditError = crate::edit::batch::PathEditError;
    #[deprecated(note = "use `edit::batch::apply`")]
    pub fn apply(
        source: &str,
        text: &[u8],
        steps: &[crate::edit::batch::PathEdit],
    ) -> Result<String, crate::edit::batch::PathEditError> {
        crate::edit::batch::apply(source, text, steps)
    }
}

#[doc(hidden)]
pub(crate) mod error {
    #[deprecated(note = "use `error::MAX_PROBLEMS`")]
    pub const MOST_PROBLEMS: usize = crate::error::MAX_PROBLEMS;
    #[deprecated(note = "use `error::MAX_NAME_LEN`")]
    pub const LONGEST_NAME: usize = crate::error::MAX_NAME_LEN;
    #[deprecated(note = "use `error::MAX_VALUE_LEN`")]
    pub const LONGEST_VALUE: usize = crate::error::MAX_VALUE_LEN;
}

#[doc(hidden)]
pub mod load_plain {
    #[deprecated(note = "use `load::normalize::normalize`")]
    pub fn plain(bytes: &[u8]) -> std::borrow::Cow<'_, [u8]> {
        crate::load::normalize::normalize(bytes)
    }
}

#[doc(hidden)]
pub(crate) mod load_text {
    #[deprecated(note = "use `load::text::MAX_TEXT_LEN`")]
    pub const LARGEST_TEXT: usize = crate::load::text::MAX_TEXT_LEN;
}

#[doc(hidden)]
pub(crate) mod path {
    #[deprecated(note = "use `path::MAX_SEGMENTS`")]
    pub const MOST_STEPS: usize = crate::path::MAX_SEGMENTS;
}

#[doc(hidden)]
pub mod query {
    #[deprecated(note = "use `xpath::MAX_QUERY_LEN`")]
    pub const LONGEST_QUERY: usize = crate::xpath::MAX_QUERY_LEN;
    #[deprecated(note = "use `xpath::Query`")]
    pub type Query = crate::xpath::Query;
    #[deprecated(note = "use `xpath::QueryError`")]
    pub type QueryError = crate::xpath::QueryError;
}

#[doc(hidden)]
pub(crate) mod replica_edition {
    #[deprecated(note = "use `replica::edition::MAX_ACCEPTED`")]
    pub const MOST_ACCEPTED: usize = crate::replica::edition::MAX_ACCEPTED;
    #[deprecated(note = "use `replica::ReplicaState`")]
    pub type Holding = crate::replica::ReplicaState;
    #[deprecated(note = "use `replica::VersionStatus`")]
    pub type Place = crate::replica::VersionStatus;
}

#[doc(hidden)]
pub(crate) mod replica_message {
    #[deprecated(note = "use `replica::MAX_TEXT_LEN`, which is larger")]
    pub const LARGEST_TEXT: usize = crate::replica::message::MAX_UNGUARDED_LEN;
    #[deprecated(note = "use `replica::message::MAX_PART_LEN`")]
    pub const PART: usize = crate::replica::message::MAX_PART_LEN;
    #[deprecated(note = "use `replica::message::MAX_REASON_LEN`")]
    pub const LONGEST_REASON: usize = crate::replica::message::MAX_REASON_LEN;
}

#[doc(hidden)]
pub(crate) mod replica_output {
    #[deprecated(note = "use `replica::ProposalError`")]
    pub type NotProposed = crate::replica::ProposalError;
}

#[doc(hidden)]
pub(crate) mod replica {
    #[deprecated(note = "use `replica::ReplicaState`")]
    pub type Holding = crate::replica::ReplicaState;
    #[deprecated(note = "use `replica::VersionStatus`")]
    pub type Place = crate::replica::VersionStatus;
    #[deprecated(note = "use `replica::MAX_TEXT_LEN`, which is larger")]
    pub const LARGEST_TEXT: usize = crate::replica::message::MAX_UNGUARDED_LEN;
    #[deprecated(note = "use `replica::ProposalError`")]
    pub type NotProposed = crate::replica::ProposalError;
}

#[doc(hidden)]
pub(crate) mod tree {
    #[deprecated(note = "use `tree::MAX_OBJECTS`")]
    pub const MOST_OBJECTS: usize = crate::tree::MAX_OBJECTS;
    #[deprecated(note = "use `tree::MAX_KEYS`")]
    pub const MOST_KEYS: usize = crate::tree::MAX_KEYS;
    #[deprecated(note = "use `tree::MAX_DEPTH`")]
    pub const DEEPEST: usize = crate::tree::MAX_DEPTH;
    #[deprecated(note = "use `tree::Position`")]
    pub type Place = crate::tree::Position;
}

#[doc(hidden)]
pub(crate) mod watch {
    #[deprecated(note = "use `watch::MAX_WATCHES`")]
    pub const MOST_WATCHES: usize = crate::watch::MAX_WATCHES;
}

#[doc(hidden)]
pub mod words {
    #[deprecated(note = "use `boolean::unquote`")]
    pub fn bare(text: &str) -> &str {
        crate::boolean::unquote(text)
    }
    #[deprecated(note = "use `boolean::parse_bool`")]
    pub fn switch(text: &str) -> Option<bool> {
        crate::boolean::parse_bool(text)
    }
    #[deprecated(note = "use `spelling::nearest`")]
    pub fn nearest<'k>(word: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
        crate::spelling::nearest(word, known)
    }
}

#[doc(hidden)]
impl crate::cluster::logging::Logging {
    #[deprecated(note = "use `for_daemon`")]
    pub fn of(
        &self,
        daemon: &str,
        subsystem: Option<&str>,
    ) -> crate::cluster::logging::LogSettings {
        self.for_daemon(daemon, subsystem)
    }
}

#[doc(hidden)]
impl crate::cluster::schema::Applies {
    #[deprecated(note = "use `Never`")]
    pub const Nowhere: Self = Self::Never;
}

#[doc(hidden)]
impl crate::cluster::schema::Attribute {
    #[deprecated(note = "use `is_ignored`")]
    pub fn is_idle(&self) -> bool {
        self.is_ignored()
    }
}

#[doc(hidden)]
impl crate::Path {
    #[deprecated(note = "use `segments`")]
    pub fn steps(&self) -> &[crate::path::Segment] {
        self.segments()
    }
}

#[doc(hidden)]
impl crate::xpath::Query {
    #[deprecated(note = "use `evaluate`")]
    pub fn answers(&self, tree: &crate::Tree) -> Vec<String> {
        self.evaluate(tree)
    }
}

#[doc(hidden)]
impl crate::replica::VersionStatus {
    #[deprecated(note = "use `Conflicting`")]
    pub const Apart: Self = Self::Conflicting;
}

#[doc(hidden)]
impl crate::replica::Output {
    #[deprecated(note = "use `Announce`")]
    pub const Introduce: Self = Self::Announce;
}

#[doc(hidden)]
impl crate::Replica {
    #[deprecated(note = "use `state`")]
    pub fn holding(&self) -> crate::replica::ReplicaState {
        self.state()
    }
    #[deprecated(note = "use `status`")]
    pub fn place(&self, node: u32) -> Option<crate::replica::VersionStatus> {
        self.status(node)
    }
    #[deprecated(note = "use `set_quorate`")]
    pub const fn set_established(&mut self, quorate: bool) {
        self.set_quorate(quorate);
    }
    #[deprecated(note = "use `on_transitional`")]
    pub const fn on_breaking(&mut self) {
        self.on_transitional();
    }
    #[deprecated(note = "use `on_ring_ended`")]
    pub fn on_ended(&mut self, quorate: bool) {
        self.on_ring_ended(quorate);
    }
    #[deprecated(note = "use `on_states`")]
    pub fn on_ring(&mut self, ring: std::collections::BTreeMap<u32, crate::replica::ReplicaState>) {
        self.on_states(ring);
    }
    #[deprecated(note = "use `on_state`")]
    pub fn on_introduced(&mut self, node: u32, state: crate::replica::ReplicaState) {
        self.on_state(node, state);
    }
    #[deprecated(note = "use `on_checked`")]
    pub fn checked(&mut self, ticket: crate::replica::Ticket, result: Result<u64, String>) {
        self.on_checked(ticket, result);
    }
}

#[doc(hidden)]
impl crate::Tree {
    #[deprecated(note = "use `update_from`")]
    pub fn become_like(
        &mut self,
        object: crate::Handle,
        other: &Self,
        theirs: crate::Handle,
    ) -> Vec<crate::Change> {
        self.update_from(object, other, theirs)
    }
    #[deprecated(note = "use `overlaid_keys`")]
    pub fn laid_over(&self) -> impl Iterator<Item = (crate::Handle, &crate::tree::Key)> {
        self.overlaid_keys()
    }
    #[deprecated(note = "use `position`")]
    pub fn place(&self, object: crate::Handle) -> Option<crate::tree::Position> {
        self.position(object)
    }
}

#[doc(hidden)]
impl crate::Value {
    #[deprecated(note = "use `wrapping_add`")]
    pub fn adjusted(&self, step: i32) -> Option<Self> {
        self.wrapping_add(step)
    }
}

#[doc(hidden)]
impl crate::Watches {
    #[deprecated(note = "use `object`")]
    pub fn watches(&self, watch: crate::WatchId) -> Option<crate::Handle> {
        self.object(watch)
    }
}
