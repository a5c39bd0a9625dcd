//! XML output of `clustat -x`. All names are escaped, so that they cannot end an attribute.

use std::fmt::Write;

use super::clones::selects;
use super::show::{ClusterView, Options, is_online, is_standby, manages};
use super::{date, node};

pub(super) fn write(options: &Options, sight: &ClusterView) -> String {
    let mut text = "<?xml version=\"1.0\"?>\n<clustat version=\"4.1.1\">\n".to_owned();
    let status = &sight.status;
    let all = options.member.is_none() && options.service.is_none();
    if all {
        let (name, id, generation) = (clean(&status.cluster), status.cluster_id, status.generation);
        let _ =
            writeln!(text, "  <cluster name=\"{name}\" id=\"{id}\" generation=\"{generation}\"/>");
        let quorate = u8::from(status.quorum.quorate);
        let _ = writeln!(text, "  <quorum quorate=\"{quorate}\" groupmember=\"1\"/>");
        if sight.view.as_ref().is_some_and(|view| view.services.policies().maintenance) {
            // Scripts written for rgmanager do not expect this, so it appears only if needed.
            text.push_str("  <maintenance/>\n");
        }
    }
    if options.service.is_none() {
        text.push_str("  <nodes>\n");
        let wanted = |node: &&client::Node| {
            options.member.as_ref().is_none_or(|name| node.name.eq_ignore_ascii_case(name))
        };
        for node in sight.nodes.iter().filter(wanted) {
            let (state, local) = (u8::from(is_online(node)), u8::from(node.id == status.me.id));
            let manages = u8::from(manages(sight, node.id));
            let (name, id) = (clean(&node.name), node.id);
            let standby = if is_standby(sight, id) { " standby=\"1\"" } else { "" };
            let _ = writeln!(
                text,
                "    <node name=\"{name}\" state=\"{state}\" local=\"{local}\" estranged=\"0\" \
                 rgmanager=\"{manages}\" rgmanager_master=\"0\" qdisk=\"0\" nodeid=\"{id:#010x}\"\
                 {standby}/>"
            );
        }
        if options.member.is_none() {
            device(&mut text, sight);
        }
        text.push_str("  </nodes>\n");
    }
    if let Some(view) = sight.view.as_ref().filter(|_| options.member.is_none()) {
        text.push_str("  <groups>\n");
        let services = &view.services;
        for (name, service) in services.services() {
            if !selects(services, options.service.as_deref(), name) {
                continue;
            }
            let shown = view.condition(name);
            let (state, number) = (shown.state, shown.number);
            let owner = clean(&node(services, shown.owner));
            let last = clean(&node(services, shown.last_owner));
            let (name, restarts, since) = (clean(name), service.count, service.since);
            let _ = writeln!(
                text,
                "    <group name=\"{name}\" state=\"{number}\" state_str=\"{state}\"  \
                 owner=\"{owner}\" last_owner=\"{last}\" restarts=\"{restarts}\" \
                 last_transition=\"{since}\" last_transition_str=\"{}\"/>",
                date(since)
            );
        }
        text.push_str("  </groups>\n");
    }
    text.push_str("</clustat>\n");
    text
}

/// Writes the quorum device as a node.
fn device(text: &mut String, sight: &ClusterView) {
    let Some((name, counts)) = &sight.device else { return };
    let (name, state) = (clean(name), u8::from(*counts));
    let _ = writeln!(
        text,
        "    <node name=\"{name}\" state=\"{state}\" local=\"0\" estranged=\"0\" rgmanager=\"0\" \
         rgmanager_master=\"0\" qdisk=\"1\" nodeid=\"0x00000000\"/>"
    );
}

/// Escapes a text for use in an attribute.
fn clean(text: &str) -> String {
    let mut clean = String::new();
    for letter in text.chars() {
        match letter {
            '&' => clean.push_str("&amp;"),
            '<' => clean.push_str("&lt;"),
            '>' => clean.push_str("&gt;"),
            '"' => clean.push_str("&quot;"),
            letter if letter.is_control() => {
                let _ = write!(clean, "&#{};", u32::from(letter));
            }
            letter => clean.push(letter),
        }
    }
    clean
}
