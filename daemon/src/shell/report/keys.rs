//! Log lines of the key agreement.

use super::{Line, Reporter, error, info, warning};
use crate::stack::effect::KeyEvent;

pub(super) fn line(reporter: &Reporter, event: KeyEvent) -> Line {
    let admit = |node| {
        let name = reporter.nodes.get(&node).map_or("NODE", |(name, _)| name.as_str());
        format!("cluster key admit {}", text::operand(name))
    };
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
        KeyEvent::Dropped => {
            warning("the others have dropped this node, and change the key without it".to_owned())
        }
    }
}
