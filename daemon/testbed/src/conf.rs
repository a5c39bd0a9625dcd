//! Generates a minimal cluster.conf, as an operator would write it by hand.

use std::fmt::Write;

/// Configuration for nodes with these names and the ids 1, 2 and so on. `cman` contains additional
/// attributes of the `<cman>` element. Two nodes get `two_node="1"`.
#[must_use]
pub fn text(cluster: &str, names: &[String], cman: &str) -> String {
    let two = if names.len() == 2 { " two_node=\"1\" expected_votes=\"1\"" } else { "" };
    let gap = if cman.is_empty() { "" } else { " " };
    let nodes = names.iter().enumerate().fold(String::new(), |mut nodes, (index, name)| {
        let id = index + 1;
        writeln!(nodes, "    <clusternode name=\"{name}\" votes=\"1\" nodeid=\"{id}\"/>")
            .expect("writing to a string cannot fail");
        nodes
    });
    format!(
        "<?xml version=\"1.0\"?>\n\
         <cluster name=\"{cluster}\" config_version=\"1\">\n  \
           <cman{two}{gap}{cman}/>\n  \
           <clusternodes>\n\
         {nodes}  \
           </clusternodes>\n\
         </cluster>\n"
    )
}

#[cfg(test)]
mod tests;
