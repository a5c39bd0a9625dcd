use std::time::Duration;

use super::*;

fn listing(voters: &[&str]) -> Configuration {
    let voters = (1..).zip(voters.iter().map(|it| (*it).to_owned())).collect();
    Configuration { voters, ..Configuration::new("shop") }
}

#[test]
fn ports_and_zones_are_accepted() {
    check(&listing(&["a", "a:5403", "a:5407", "[::1]:7001", "::1", "[fe80::1%eth0]:2"])).unwrap();
}

#[test]
fn invalid_addresses_are_refused() {
    let error = |voters: &[&str]| check(&listing(voters)).unwrap_err().to_string();
    for name in ["", "a b", "a:", ":7", "a:1", "a:65536", "a:b", "[::1]", "[::1:7", "[]:7"] {
        assert!(error(&[name]).contains("give HOST, HOST:PORT"), "{name}");
    }
    for pair in [["a", "a"], ["a", "a:5404"], ["a:8", "a:7"], ["::1", "[::1]:5405"]] {
        assert!(error(&pair).starts_with("voters 1 and 2 are both"), "{pair:?}");
    }
}

/// The oracle is the parser of the node. Its errors would name lines and elements of the text.
#[test]
fn the_parser_accepts_each_limit_and_the_check_refuses_the_next_value() {
    let with = |change: &dyn Fn(&mut Configuration)| {
        let mut configuration = listing(&["a"]);
        change(&mut configuration);
        check(&configuration).ok()?;
        Some(Configuration::parse(configuration.text().unwrap().as_bytes()).is_some())
    };
    for (excess, expected) in [(0_u8, Some(true)), (1, None)] {
        let (more, millis) = (usize::from(excess), Duration::from_millis);
        let many = || (1..=128 + u32::from(excess)).map(|id| (id, format!("n{id}"))).collect();
        let last = ['\u{fffd}', '\u{fffe}'][more];
        let results = [
            with(&|it| it.cluster = "x".repeat(15 + more)),
            with(&|it| it.cluster = "x".repeat(1 - more)),
            with(&|it| it.failure_timeout = millis(30 - u64::from(excess))),
            with(&|it| it.failure_timeout = millis(86_400_000 + u64::from(excess))),
            with(&|it| it.port = 2 - u16::from(excess)),
            with(&|it| it.voters = many()),
            with(&|it| it.voters = [(1 - u32::from(excess), "a".to_owned())].into()),
            with(&|it| it.voters = [(1, "x".repeat(254 + more))].into()),
            with(&|it| it.cluster = last.to_string()),
            with(&|it| it.voters = [(1, last.to_string())].into()),
        ];
        assert_eq!(results, [expected; 10]);
    }
}
