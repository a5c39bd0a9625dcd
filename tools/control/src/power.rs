//! Questions about `trust_status` that need the fence agents of this host.

use std::collections::BTreeMap;
use std::io;

use confdb::Tree;
use fence::Trust;
use fence::plan::Plan;

/// The devices whose `trust_status` is ignored, each with the reason, and the names of their nodes.
/// Blocks while the agents print their metadata. No device gets a request.
///
/// # Errors
/// The process has too many open files.
pub fn ignored_trust(tree: &Tree) -> io::Result<BTreeMap<(String, String), Vec<String>>> {
    crate::questions::block_on(async {
        let mut found: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for node in Plan::read(tree).nodes {
            for cause in Trust::ask(&node, fence::is_guest()).await.ignored {
                found.entry(cause).or_default().push(node.name.clone());
            }
        }
        found
    })
}
