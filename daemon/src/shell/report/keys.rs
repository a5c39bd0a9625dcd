//! Log lines of the key agreement.

use super::{Line, Reporter, error, info, warning};
use crate::stack::effect::KeyEvent;

pub(super) fn line(reporter: &Reporter, event: KeyEvent) -> Line {
    let operand = |node| {
        let name = reporter.nodes.get(&node).map_or("NODE", |(name, _)| name.as_str());
        text::operand(name)
    };
    let admit = |node| format!("cluster key admit {}", operand(node));
    match event {
        KeyEvent::Agreed { is_authkey } => {
            let key = if is_authkey { "the authkey of all nodes" } else { "a random key" };
            info("TOTEM", format!("the nodes have agreed on {key}"))
        }
        KeyEvent::Granted(node) => {
            info("TOTEM", format!("sent the key to {}", reporter.name(node))).about_node(node)
        }
        KeyEvent::Refused(node) => warning(format!(
            "refusing a host that claims to be {}, and lacks the key. If that node was \
             reinstalled: {}",
            reporter.name(node),
            admit(node)
        ))
        .about_node(node),
        KeyEvent::RefusedBy(node) => error(format!(
            "this node lacks the key of the cluster, and has no quorum. On {}: {}",
            reporter.name(node),
            admit(reporter.me)
        ))
        .about_node(node),
        KeyEvent::Unrelated(node) => error(format!(
            "{} has an unrelated key, such as that of another cluster with this name. To keep this \
             side: cluster replace {}",
            reporter.name(node),
            operand(node)
        ))
        .about_node(node),
        KeyEvent::GaveUp => {
            info("TOTEM", "giving up the key that this node made alone, to join others".to_owned())
        }
        KeyEvent::Dropped => {
            warning("the others have dropped this node, and change the key without it".to_owned())
        }
    }
}
