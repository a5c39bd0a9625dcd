use super::*;

fn complete(line: &[&str], variables: &[(&str, &str)]) -> Result<Options, String> {
    let words = ["cluster-monitor"].iter().chain(line);
    let options = Options::try_parse_from(words).map_err(|why| why.to_string())?;
    let completed = options.complete(|name| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| (*value).to_owned())
    });
    completed.map_err(|why| why.to_string())
}

#[test]
fn default_address_is_loopback() {
    let empty = complete(&[], &[("CLUSTER_MONITOR_LISTEN", ""), ("CLUSTER_MONITOR_HOOKS", " ")]);
    let options = empty.expect("empty variables are none");
    assert_eq!((options.listen, options.hook), (vec!["127.0.0.1:9664".parse().unwrap()], vec![]));
    let variable = [("CLUSTER_MONITOR_LISTEN", "192.0.2.1:80  [::1]:81")];
    assert_eq!(complete(&[], &variable).unwrap().listen.len(), 2);
    let options = complete(&["--listen", "127.0.0.1:1"], &variable).unwrap();
    assert_eq!(options.listen, ["127.0.0.1:1".parse().unwrap()]);
}

#[test]
fn invalid_values_are_errors() {
    let refused = complete(&[], &[("CLUSTER_MONITOR_HOOKS", "ftp://h/")]).unwrap_err();
    assert!(refused.starts_with("CLUSTER_MONITOR_HOOKS: a hook is the full path"), "{refused}");
    for wrong in [["--listen", "nowhere"], ["--hook", "notify.sh"], ["--hook-limit", "0"]] {
        assert!(complete(&wrong, &[]).is_err(), "{wrong:?}");
    }
    assert!(complete(&["--hook", "/bin/true", "--hook", "HTTPS://h:1/x?y"], &[]).is_ok());
}
