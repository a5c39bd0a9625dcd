//! The ports of the links as release 0.3.0 reads them, which its nodes use during an upgrade.
//!
//! That release treats `ringnumber` as `linknumber`, gives the first link the port of link 0
//! whatever its number, and ignores a section that is written as `totem.interface {`.

use std::collections::BTreeMap;

use super::lines;
use super::nodes::ADDRESSES;
use super::ring::PORT;
use super::translation::Translation;

/// Stores the port of each link in the attribute `former_ports`.
pub(super) fn ports(it: &mut Translation<'_>, text: &str) {
    let totem = it.section("totem");
    let is_knet = it.text(totem, "transport").is_none_or(|(transport, _)| transport == "knet");
    let dotted = lines::dotted(text);
    let mut written = BTreeMap::new();
    for interface in it.sections(totem, "interface") {
        let number = |key| it.text(Some(interface), key)?.0.parse::<u16>().ok();
        let is_ignored = it.written.position(interface).is_some_and(|at| dotted.contains(&at.line));
        if let Some(port) = number("mcastport").filter(|_| !is_ignored) {
            written.insert(number("linknumber").or(number("ringnumber")).unwrap_or(0), port);
        }
    }
    let nodes = it.sections(it.section("nodelist"), "node");
    let is_used = |key: &str| nodes.iter().any(|node| it.text(Some(*node), key).is_some());
    let first = written.get(&0).copied().unwrap_or(PORT);
    let further =
        (0..).zip(ADDRESSES).filter(|(_, key)| is_used(key)).skip(1).map(|(number, _)| {
            written.get(&number).copied().unwrap_or(if is_knet { PORT + number } else { first })
        });
    let ports: Vec<String> = [first].into_iter().chain(further).map(|it| it.to_string()).collect();
    it.put(it.cman, "former_ports", ports.join(" "), None);
}
