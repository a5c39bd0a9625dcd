use super::*;

fn chosen(abilities: &[&str]) -> Option<String> {
    let abilities: Vec<String> = abilities.iter().map(ToString::to_string).collect();
    let control = control(&abilities)?;
    assert!(control.crit, "a server without support must refuse the search");
    Some(control.ctype)
}

#[test]
fn the_search_uses_a_control_that_the_server_supports() {
    assert_eq!(chosen(&["1.2.840.113556.1.4.319", SYNC]).as_deref(), Some(SYNC));
    assert_eq!(chosen(&[PERSISTENT]).as_deref(), Some(PERSISTENT));
    assert_eq!(chosen(&[PERSISTENT, SYNC]).as_deref(), Some(SYNC));
    assert_eq!(chosen(&["1.2.840.113556.1.4.319"]), None);
}

#[test]
fn the_persistent_search_control_has_a_valid_length() {
    assert_eq!(usize::from(ALL_CHANGES[1]), ALL_CHANGES.len() - 2);
}
