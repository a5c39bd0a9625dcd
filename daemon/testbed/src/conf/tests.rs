use confdb::load;

use super::*;

fn names(count: usize) -> Vec<String> {
    (1..=count).map(|n| format!("iscsi{n}")).collect()
}

#[test]
fn generated_configurations_have_no_warnings() {
    for count in 1..=16 {
        let loaded =
            load::configuration("made up", text("demo", &names(count), "port=\"6000\"").as_bytes());
        let loaded = loaded.expect("the generated configuration is valid");
        assert_eq!(loaded.warnings, []);
        assert_eq!(loaded.cluster.nodes.len(), count);
    }
}

#[test]
fn two_node_mode_is_set_for_two_nodes_only() {
    for count in 1..=16 {
        assert_eq!(text("demo", &names(count), "").contains("two_node"), count == 2);
    }
}
