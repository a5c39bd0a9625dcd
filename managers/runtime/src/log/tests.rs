use super::*;

#[test]
fn a_file_gets_the_messages_of_one_crate_without_their_fields() {
    let dir = std::env::temp_dir().join(format!("manager-log-{}", std::process::id()));
    let path = dir.join("cluster/fenced.log");
    start("runtime", Some(LogFile { path: path.clone(), daemon: "fenced" })).unwrap();
    tracing::info!(node = 3, "fencing node {}", "iscsi3\x1b[2J\r\nforged");
    tracing::debug!("detail");
    tracing::warn!(target: "hyper", "of another crate");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::remove_dir_all(&dir).unwrap();
    let (time, line) = text.split_at("Dec 21 12:00:00".len());
    assert_eq!(line, " fenced fencing node iscsi3\\x1b[2J\\r\\nforged\n", "{time}");
    assert!(start("runtime", None).is_err(), "a process has one log");
}
