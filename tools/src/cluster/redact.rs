//! A configuration without its secrets, for `cluster config show`, differences and dry runs.

use confdb::Handle;
use confdb::edit::Document;
use text::secrets::{HIDDEN, Secrets, hide_entities, of_attribute, redact_attribute};

use super::CONF;
use super::elements::{descendants, value};

/// Replaces a secret that the previous version does not have.
const HIDDEN_NEW: &str = "(hidden, new)";

/// An attribute that is a secret, or contains some.
#[derive(PartialEq, Eq)]
struct Secret {
    element_name: String,
    attribute: String,
    values: Vec<String>,
}

fn secrets(document: &Document) -> Vec<(Handle, Secret)> {
    let (tree, mut found) = (document.tree(), Vec::new());
    for object in descendants(tree, Handle::ROOT) {
        for key in tree.keys(object) {
            let (attribute, text) = (key.name.clone(), key.value.to_string());
            let values = of_attribute(tree.name(object), &attribute, &text);
            if !values.is_empty() {
                let element_name = value(tree, object, "name");
                found.push((object, Secret { element_name, attribute, values }));
            }
        }
    }
    found
}

/// The text with hidden secrets. Those that `before` does not have are marked as new.
pub(super) fn without_secrets(document: &Document, before: Option<&Document>) -> String {
    let old = before.map(secrets);
    let (mut hidden, mut known) = (document.clone(), Secrets::default());
    for (object, secret) in secrets(document) {
        let is_old = old.as_ref().is_none_or(|old| old.iter().any(|it| it.1 == secret));
        let (tree, name) = (document.tree(), &secret.attribute);
        let shown = redact_attribute(tree.name(object), name, &value(tree, object, name));
        let shown = if is_old { shown } else { shown.replace(HIDDEN, HIDDEN_NEW) };
        // Setting an attribute keeps the handles, and both names are valid.
        let _ = hidden.set(object, &secret.attribute, &shown);
        secret.values.iter().for_each(|it| known.add(it));
    }
    hide_in_declarations(&hide_entities(&hidden.text()), &known)
}

/// Hides secrets in comments and in the definitions of entities.
fn hide_in_declarations(text: &str, known: &Secrets) -> String {
    let (mut clean, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("<!") {
        let end = after.find(if after.starts_with("--") { "-->" } else { "<" });
        let (declaration, after) = after.split_at(end.unwrap_or(after.len()));
        clean.extend([before, &known.hide(&format!("<!{declaration}"))]);
        rest = after;
    }
    clean + rest
}

/// Like [`without_secrets`], for a text that may be no valid XML.
pub(super) fn any_text(text: &str) -> String {
    let document = Document::parse(CONF, text.as_bytes());
    document.map_or_else(|_| Secrets::default().hide(text), |it| without_secrets(&it, None))
}

/// Adds the secrets of a configuration in any format. Those of valid XML may be written with
/// entities.
pub(super) fn learn(text: &str, known: &mut Secrets) {
    known.learn(text);
    if let Ok(document) = Document::parse(CONF, text.as_bytes()) {
        secrets(&document).iter().flat_map(|it| &it.1.values).for_each(|it| known.add(it));
    }
}

/// Whether a value comes from the output of these functions.
pub(super) fn is_hidden(value: &str) -> bool {
    value.contains(HIDDEN) || value.contains(HIDDEN_NEW)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"<!DOCTYPE cluster [<!ENTITY pw "S3cret-entity">]>
<cluster name="c"><totem token="3000"/><cman keyfile="/etc/key"/><!-- passwd="S3cret-old" -->
  <fencedevice name="a" hexadecimal_kg="S3cret" token="S3cret" passwd="&pw;"/>
  <ocf name="b" test_passwd="S3cret" incoming_password="S3cret"/>
  <netfs name="c" options="ro,password=S3cret"/><run command="load --password S3cret -v"/>
  <run command="curl -H 'X-Api-Key: S3cret' a"/>
</cluster>"#;

    #[test]
    fn all_secrets_are_hidden_and_nothing_else() {
        let shown = any_text(TEXT);
        assert_eq!(shown.matches(HIDDEN).count(), 10, "{shown}");
        assert!(!shown.contains("S3cret") && shown.contains("token=\"3000\""), "{shown}");
        assert!(shown.contains("/etc/key") && shown.contains("ro,password="), "{shown}");
    }

    #[test]
    fn comments_and_entities_show_no_part_of_a_command_line() {
        let text = r#"<!DOCTYPE cluster [<!ENTITY db "S3cretA">]><cluster name="c">
            <!-- curl -u me:'S3cretB' host --><run command="mysql -p&db;"/></cluster>"#;
        let shown = any_text(text);
        assert!(!shown.contains("S3cret"), "{shown}");
        assert!(shown.contains("<!-- (hidden) -->"), "{shown}");
    }

    #[test]
    fn only_an_address_with_a_secret_is_hidden() {
        let text = r#"<cluster><witness url="http://nas/web"/><alert url="https://chat/S3cret"/>
            <check_http url="http://me:S3cret@www/up"/></cluster>"#;
        let expected = text.replace("https://chat/S3cret", HIDDEN).replace("S3cret", HIDDEN);
        assert_eq!(any_text(text), expected);
    }

    #[test]
    fn only_a_changed_secret_is_new() {
        let parse = |text: &str| Document::parse(CONF, text.as_bytes()).unwrap();
        let new = TEXT.replace("ro,", "rw,").replace("--password S3cret", "--password other");
        let shown = without_secrets(&parse(&new), Some(&parse(TEXT)));
        assert_eq!(shown.matches(HIDDEN_NEW).count(), 1, "{shown}");
        assert!(shown.contains("command=\"(hidden, new)\""), "{shown}");
    }
}
