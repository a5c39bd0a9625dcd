//! Generates the inventory of secrets in `docs/security.md`.

use super::{read, root};
use crate::cluster::access::inventory::table;

const BEGIN: &str = "<!-- Generated from the inventory of `cluster`: tests/regenerate -->\n\n";

#[test]
fn page_lists_every_secret() {
    let path = root().join("docs/security.md");
    let page = read(&path);
    let (before, rest) = page.split_once(BEGIN).expect("the page marks the table");
    let after = rest.split_once("\n\n").expect("a paragraph follows it").1;
    let made = format!("{before}{BEGIN}{}\n{after}", table());
    if std::env::var_os("REGENERATE").is_some() {
        std::fs::write(&path, made).expect("it can be written");
        return;
    }
    assert!(page == made, "{} is out of date: run tests/regenerate", path.display());
}
