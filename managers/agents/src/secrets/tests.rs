use crate::{Call, run};

async fn output(script: &str, input: &str, variables: &[(&str, &str)], keep: usize) -> String {
    let call = Call {
        arguments: vec!["-c".into(), script.into()],
        input: input.into(),
        variables: variables.iter().map(|(name, it)| ((*name).into(), (*it).into())).collect(),
        keep,
        ..Call::new("/bin/bash")
    };
    run(&call).await.full_output()
}

#[tokio::test]
async fn secrets_in_the_input_of_a_fence_agent_are_hidden() {
    let input = "ipaddr=10.0.0.9\ncommunity=s3cret\npasswd=ab\npasswd_script=/root/ask\n\
                 url=https://admin:hunter2@bmc/\nssh_options=-v --password swordfish\n";
    let expected = "table (hidden)\nipaddr=10.0.0.9\ncommunity=(hidden)\npasswd=(hidden)\n\
                    passwd_script=/root/ask\nurl=https://admin:(hidden)@bmc/\n\
                    ssh_options=(hidden)";
    assert_eq!(output("echo table ab >&2; cat >&2", input, &[], 4096).await, expected);
}

#[tokio::test]
async fn a_command_that_cannot_run_shows_no_password_from_a_script() {
    for words in ["Unable to run", "Cannot run command"] {
        let script = format!("echo \"ERROR: {words} /bin/tool -U me -A 'hunter2'\" >&2");
        let expected = format!("ERROR: {words} /bin/tool (hidden)");
        assert_eq!(output(&script, "passwd_script=/root/ask\n", &[], 4096).await, expected);
    }
    let prose = "Unable to run the test now";
    assert_eq!(output(&format!("echo {prose} >&2"), "", &[], 4096).await, prose);
}

#[tokio::test]
async fn secrets_of_a_resource_agent_are_hidden_in_the_trace_of_its_shell() {
    let variables = [
        ("OCF_RESKEY_db_passwd", "it's $ecret"),
        ("OCF_RESKEY_options", "ro,password=hunter2"),
        ("OCF_RESKEY_user", "app"),
    ];
    let script = r#"set -x; : "$OCF_RESKEY_db_passwd" $OCF_RESKEY_options $OCF_RESKEY_user"#;
    let expected = "+ : '(hidden)' ro,password=(hidden) app";
    assert_eq!(output(script, "", &variables, 4096).await, expected);
}

#[tokio::test]
async fn secrets_with_markup_and_secret_addresses_are_hidden() {
    let input = "options=ro,password=ab>cdef\ntoken_url=https://bmc/abcd\n";
    let expected = "options=ro,password=(hidden)\ntoken_url=(hidden)";
    assert_eq!(output("cat >&2", input, &[], 4096).await, expected);
}

#[tokio::test]
async fn no_part_of_a_secret_remains_where_long_output_is_cut() {
    for keep in 2..40 {
        let output = output("echo -n 1 XYZWXYZQ 2 XYZWXYZQ 3", "passwd=XYZWXYZQ", &[], keep).await;
        assert!(!output.contains(['X', 'Y', 'Z', 'W', 'Q']), "{keep}: {output}");
    }
}

#[tokio::test]
async fn control_characters_are_escaped() {
    let output = output(r"printf 'one\r\n\e[2Jtwo\rthree'", "", &[], 4096).await;
    assert_eq!(output, "one\n\\x1b[2Jtwo\\rthree");
}
