use serde_json::{json, to_value};

use super::*;

/// Replicas of the last release read the state and the commands by these names.
#[test]
fn serialized_names_do_not_follow_the_code() {
    let services = running();
    let state = to_value(&services).unwrap();
    assert_eq!(state["book"]["version"], 1);
    let service = &state["services"][WWW];
    assert_eq!(service["turn"], services.services()[WWW].generation);
    assert_eq!(service["places"], json!({ "1": "runs", "2": "clean" }));
    let (name, generation) = (WWW.to_owned(), 7);
    let again = Command::Again { service: name.clone(), generation, at: 1 };
    assert_eq!(
        to_value(again).unwrap(),
        json!({ "again": { "service": WWW, "turn": 7, "at": 1 } })
    );
    let (service, words, stopped, at) = (name.clone(), words(), false, 1);
    let unanswered = Command::Unanswered { service, generation, words, stopped, at };
    assert_eq!(to_value(unanswered).unwrap()["unanswered"]["turn"], 7);
    let done = Command::Done(Done { service: name, generation, result: Outcome::Started, at: 1 });
    assert_eq!(to_value(done).unwrap()["done"]["turn"], 7);
}
