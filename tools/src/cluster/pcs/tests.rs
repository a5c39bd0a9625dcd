use crate::cluster::run;
use crate::terminal::Streams;

/// Runs `cluster` with these words, and returns the exit status and its text.
fn text_of(words: &str) -> (u8, String) {
    let arguments = std::iter::once("cluster").chain(words.split(' ')).map(Into::into).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut streams = Streams { out: &mut out, err: &mut err };
    let code = run(arguments, &mut streams);
    (code, String::from_utf8_lossy(&[out, err].concat()).into_owned())
}

#[test]
fn errors_name_the_replacement() {
    for (words, text) in [
        ("resource move www", "no command \"resource move\"; use: cluster service move NAME\n"),
        ("history", "no command \"history\"; use: cluster log\n"),
        ("stonith create x y", "no command \"stonith create\"; use: cluster fence add NAME\n"),
        ("--json fence create x", "no command \"fence create\"; use: cluster fence add NAME\n"),
        (
            "constraint colocation add app with db",
            "no command \"constraint colocation\"; use: cluster service change NAME --with OTHER\n",
        ),
        ("service cleanup", "no command \"service cleanup\"; use: cluster service show\n"),
    ] {
        assert_eq!(text_of(words), (2, format!("cluster: there is {text}")), "{words}");
    }
    for (words, text) in [("standbye node1", "'standby'"), ("fence ad x", "'add'")] {
        let (code, error) = text_of(words);
        assert!(code == 2 && error.contains(text) && error.lines().count() < 10, "{error}");
    }
}

/// Manual pages and the completion of `bash` read this list.
#[test]
fn the_help_lists_each_command_in_one_line() {
    let (code, help) = text_of("--help");
    let (_, list) = help.split_once("\nCommands:\n").expect("it has the list");
    let list: Vec<&str> = list.lines().take_while(|line| !line.is_empty()).collect();
    assert!(code == 0 && list.len() > 20, "{help}");
    assert!(list.iter().all(|line| line.starts_with("  ") && !line.starts_with("   ")), "{help}");
}
