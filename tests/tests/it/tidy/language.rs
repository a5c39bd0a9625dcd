//! Rules for names and comments, so that an engineer of this field finds code by searching for its
//! terms: constants begin with `MAX_` and `MIN_`, parameters have names, and some vague phrases are
//! not used.

use super::{nothing, sources};

/// Vague phrases in comments, with the words to use instead.
const PHRASES: [(&str, &str); 8] = [
    ("Must never", "a sentence with a subject"),
    ("hoever ", "the node, client or caller"),
    (" goes on", "continues"),
    (" go on ", "continue"),
    (" anew", "again"),
    ("eanwhile", "in the meantime"),
    ("for ever ", "forever"),
    (" all the same", "anyway"),
];

/// Prefixes of constants, with the usual ones.
const PREFIXES: [(&str, &str); 4] =
    [("MOST_", "MAX_"), ("LONGEST_", "MAX_"), ("LEAST_", "MIN_"), ("SHORTEST_", "MIN_")];

/// Functions of the promised modules of `client`, which must stay as they are.
const RELEASED: [&str; 1] = ["client/src/connection.rs: post"];

#[test]
fn comments_use_the_terms_of_the_field() {
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| !source.path.ends_with("tidy/language.rs")) {
        for (index, line) in source.text.lines().enumerate() {
            let Some((_, comment)) = line.split_once("//") else { continue };
            let vague = PHRASES.iter().filter(|(phrase, _)| comment.contains(phrase));
            found.extend(vague.map(|(phrase, better)| {
                format!("{}:{}: {phrase:?}: use {better}", source.path, index + 1)
            }));
        }
    }
    nothing(&found, "rephrase these comments");
}

#[test]
fn limits_begin_with_max_or_min() {
    let mut found = Vec::new();
    for source in sources() {
        for (number, line) in source.code() {
            let old = PREFIXES.iter().filter(|(old, _)| line.contains(&format!("const {old}")));
            found.extend(old.map(|(old, new)| format!("{}:{number}: {old} -> {new}", source.path)));
        }
    }
    nothing(&found, "rename these constants");
}

/// Parameters of the functions in a source text: function name and parameter list.
fn signatures(text: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    for (start, _) in text.match_indices("fn ") {
        let rest = &text[start + 3..];
        let Some(open) = rest.find('(') else { continue };
        let name = rest[..open].split('<').next().unwrap_or_default();
        if name.is_empty() || !name.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
        {
            continue;
        }
        let mut depth = 0;
        let end = rest[open..].find(|letter| {
            depth += i32::from(letter == '(') - i32::from(letter == ')');
            depth == 0
        });
        found.extend(end.map(|end| (name, &rest[open + 1..open + end])));
    }
    found
}

#[test]
fn parameters_are_not_tuples() {
    let mut found = Vec::new();
    for source in sources() {
        let code: Vec<&str> = source.code().map(|(_, line)| line).collect();
        for (name, parameters) in signatures(&code.join("\n")) {
            let words = parameters.split_whitespace().collect::<Vec<_>>().join(" ");
            let is_tuple = [": (", ": &(", ": &mut ("].iter().any(|start| {
                words.match_indices(start).any(|(at, _)| {
                    let rest = &words[at + start.len()..];
                    ![")", "dyn ", "impl "].iter().any(|other| rest.starts_with(other))
                })
            });
            let text = format!("{}: {name}", source.path);
            if is_tuple && !RELEASED.contains(&text.as_str()) {
                found.push(text);
            }
        }
    }
    nothing(&found, "give each value a parameter or a field of its own");
}
