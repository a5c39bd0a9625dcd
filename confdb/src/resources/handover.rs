//! Detects versions that may pass a resource from one service to another, as a rename does.
//!
//! Only the texts are compared, so this also reports unrelated changes of two services. `rgmanager`
//! compares the resources themselves.

use std::collections::BTreeMap;

use super::{TOP_LEVEL, primary};
use crate::tree::{Handle, Tree};

/// An element and its descendants, each with its attributes and its number of children.
type Content<'t> = Vec<(&'t str, BTreeMap<&'t str, String>, usize)>;

/// A service or shared resource that `new` removes or changes, and another one that it adds or
/// changes. The names have the form `type:name`.
#[must_use]
pub fn possible(old: &Tree, new: &Tree) -> Option<(String, String)> {
    let (before, after) = (definitions(old), definitions(new));
    let takers = Vec::from_iter(differing(&after, &before));
    differing(&before, &after).find_map(|giver| {
        let taker = takers.iter().find(|taker| **taker != giver)?;
        Some((giver.clone(), (*taker).clone()))
    })
}

/// The definitions that `others` lack, or have with another content.
fn differing<'d, 't>(
    definitions: &'d BTreeMap<String, Content<'t>>,
    others: &BTreeMap<String, Content<'t>>,
) -> impl Iterator<Item = &'d String> {
    let differs = |(name, content): &(&String, &Content<'t>)| others.get(*name) != Some(content);
    definitions.iter().filter(differs).map(|(name, _)| name)
}

fn definitions(tree: &Tree) -> BTreeMap<String, Content<'_>> {
    let clusters = tree.children_named(Handle::ROOT, "cluster");
    let mut elements = Vec::new();
    for rm in clusters.flat_map(|cluster| tree.children_named(cluster, "rm")) {
        elements.extend(tree.children(rm).iter().filter(|it| TOP_LEVEL.contains(&tree.name(**it))));
        elements.extend(tree.children_named(rm, "resources").flat_map(|it| tree.children(it)));
    }
    let name = |element: Handle| {
        let kind = tree.name(element);
        let name = tree.key(element, primary(kind)).map(|key| key.value.to_string());
        format!("{kind}:{}", name.unwrap_or_default())
    };
    elements.into_iter().map(|element| (name(element), content(tree, element))).collect()
}

fn content(tree: &Tree, element: Handle) -> Content<'_> {
    let (mut content, mut pending) = (Content::new(), vec![element]);
    while let Some(element) = pending.pop() {
        let keys = tree.keys(element).iter().map(|key| (key.name.as_str(), key.value.to_string()));
        content.push((tree.name(element), keys.collect(), tree.children(element).len()));
        pending.extend(tree.children(element));
    }
    content
}

#[cfg(test)]
mod tests {
    use super::*;

    const WWW: &str = r#"<service name="www"><ip address="10.0.0.1"/></service>"#;
    const MAIL: &str = r#"<service name="mail"><ip address="10.0.0.2"/></service>"#;

    fn handover(old: &str, new: &str) -> Option<String> {
        let tree = |rm: &str| {
            let text = format!(r#"<cluster name="c" config_version="1"><rm>{rm}</rm></cluster>"#);
            crate::load::parse("cluster.conf", text.as_bytes()).tree
        };
        possible(&tree(old), &tree(new)).map(|(giver, taker)| format!("{giver} > {taker}"))
    }

    #[test]
    fn a_rename_and_a_moved_resource_are_found() {
        let renamed = handover(WWW, &WWW.replace("www", "web"));
        assert_eq!(renamed.as_deref(), Some("service:www > service:web"));
        let moved = format!(r#"<service name="www"/>{}"#, MAIL.replace(".2", ".1"));
        assert!(handover(&format!("{WWW}{MAIL}"), &moved).is_some());
        let shared = |first: &str, second: &str| {
            let disks = format!("<fs name='a' device='{first}'/><fs name='b' device='{second}'/>");
            format!("<resources>{disks}</resources>")
        };
        assert!(handover(&shared("/dev/x", "/dev/y"), &shared("/dev/y", "/dev/x")).is_some());
    }

    #[test]
    fn additions_removals_and_the_change_of_one_service_pass_nothing_on() {
        let both = format!("{WWW}{MAIL}");
        assert_eq!(handover("", &both), None);
        assert_eq!(handover(&both, ""), None);
        assert_eq!(handover(&both, &both.replace(".2", ".3")), None);
        assert_eq!(handover(&both, &format!("{MAIL}{WWW}")), None);
    }
}
