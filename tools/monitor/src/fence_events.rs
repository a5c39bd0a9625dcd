//! Turns changes of the fence domain into events. Repeated attempts to fence a node cause only one
//! event.

use fence::domain::{FenceRecord, Node, Proof};
use fence::shell::control::View;
use health::Remedy;
use health::fencing::trouble_text;

use crate::event::Event;

/// Events between two views of the fence domain. For the first view, `before` is empty.
#[must_use]
pub(crate) fn news(at: i64, before: &View, now: &View) -> Vec<Event> {
    let event = |kind, trouble, name: &str, text| Event {
        at,
        kind,
        trouble,
        nodes: vec![name.to_owned()],
        text,
    };
    let unknown = Node::default();
    let mut news = Vec::new();
    for (id, node) in now.domain.nodes().iter().filter(|it| !now.exempt.contains(&it.1.name)) {
        let name = &node.name;
        let old = before.domain.nodes().get(id).filter(|_| !before.exempt.contains(name));
        let old = old.unwrap_or(&unknown);
        if let (None, Some(victim)) = (&old.victim, &node.victim) {
            let why = victim.why.text();
            let text = format!("{name} {why} and must be fenced before other nodes take over");
            news.push(event("fence_wanted", true, name, text));
        }
        if failures(old) == 0 && failures(node) > 0 {
            let words =
                node.victim.as_ref().map_or_else(String::new, |victim| in_line(&victim.words));
            let text = format!(
                "fencing {name} failed, and it may still be running ({words}); retrying. If it is \
                 certainly off: {}",
                Remedy::Confirm(name.clone())
            );
            news.push(event("fence_failed", true, name, text));
        }
        if old.trouble.is_empty() && !node.trouble.is_empty() {
            let text = format!("fencing of {name} would fail: {}", trouble_text(&node.trouble));
            news.push(event("fence_trouble", true, name, text));
        }
    }
    // Earlier fencings in the history, from before this node joined the domain, are no events.
    let new = |record: &&FenceRecord| before.joined && !before.domain.history().contains(record);
    for record in now.domain.history().iter().filter(new).filter(|record| record.stopped) {
        news.push(event("fence_done", false, &record.name, done(record, now)));
    }
    news
}

/// The result of a fencing as one line.
#[must_use]
pub(crate) fn done(record: &FenceRecord, view: &View) -> String {
    let FenceRecord { name, by, method, millis, stopped, .. } = record;
    let by = view.domain.nodes().get(by).map_or("?", |node| node.name.as_str());
    let (seconds, tenths) = (millis / 1000, millis / 100 % 10);
    if !stopped {
        let words = in_line(&record.words);
        return format!("{by} failed to fence {name}: {words}");
    }
    if *method == Proof::Acknowledged.name() {
        return format!("{name} counts as fenced: confirmed by an operator on {by}");
    }
    format!("{name} was fenced by {by}, method {method}, in {seconds}.{tenths} s")
}

fn failures(node: &Node) -> u32 {
    node.victim.as_ref().map_or(0, |victim| victim.attempt)
}

/// The output of a fence agent as one line.
fn in_line(words: &str) -> String {
    words.replace('\n', "; ")
}

#[cfg(test)]
mod tests {
    use super::{View, news};
    use crate::state::tests::failed_fencing;

    #[test]
    fn a_node_whose_leases_replace_its_fencing_causes_no_event() {
        let mut view = failed_fencing();
        assert_eq!(news(0, &View::default(), &view).len(), 2);
        view.exempt.insert(view.domain.nodes()[&3].name.clone());
        assert!(news(0, &View::default(), &view).is_empty());
        assert_eq!(news(0, &view, &failed_fencing()).len(), 2, "the exemption has ended");
    }
}
