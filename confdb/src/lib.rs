//! The replicated configuration of the cluster: reads `cluster.conf` and LDAP entries, validates
//! them, and distributes new versions to all nodes.
//!
//! There are two representations. The [`Tree`] holds objects and keys exactly as they are written,
//! for tools that browse and clients that watch. The [`Cluster`] is the typed and validated form
//! with CMAN's defaults. Nodes take their settings from it.
//!
//! The crate does no I/O and reads no clock: the caller reads the files and delivers the messages.
//! Validation reports every problem at once, so that an operator can correct a file in one pass.
//!
//! ```
//! let text = br#"<cluster name="iscsicluster" config_version="5">
//!   <cman two_node="1" expected_votes="1"/>
//!   <clusternodes>
//!     <clusternode name="iscsi1" nodeid="1"/>
//!     <clusternode name="iscsi2" nodeid="2"/>
//!   </clusternodes>
//! </cluster>"#;
//! let configuration = confdb::load::configuration("cluster.conf", text).expect("it is valid");
//! assert_eq!(configuration.cluster.id, 46516);
//!
//! let wrong = String::from_utf8_lossy(text).replace("nodeid=\"2\"", "nodeid=\"two\"");
//! let problems = confdb::load::configuration("cluster.conf", wrong.as_bytes()).unwrap_err();
//! assert_eq!(
//!     problems[0].to_string(),
//!     "cluster.conf:5: cluster.clusternodes.clusternode[2].nodeid: \
//!      \"two\" is not a number from 1 to 4294967295"
//! );
//! ```
pub mod agreed_key;
pub mod boolean;
pub mod cluster;
pub mod diff;
mod digest;
pub mod directory;
pub mod dump;
pub mod edit;
pub mod error;
mod hazard;
pub mod ldif;
pub mod link_overlap;
pub mod load;
mod markup;
pub mod overlay;
pub mod path;
mod position;
pub mod replica;
pub mod resources;
pub mod secrets;
pub mod spelling;
pub mod tree;
mod validate;
pub mod value;
pub mod watch;
pub mod witness;
pub mod xpath;

pub use cluster::{Cluster, Reading};
pub use error::{Problem, Severity, TreeError};
pub use hazard::Hazard;
pub use load::Configuration;
pub use path::Path;
pub use replica::Replica;
pub use tree::{Change, ChangeKind, Edit, Handle, Tree};
pub use value::Value;
pub use watch::{Notice, WatchId, Watches};
