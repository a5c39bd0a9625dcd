use super::*;

fn rules(patterns: &[&str]) -> Rules {
    let prefix = |name: &str, host: &str, path: &str| Prefix {
        name: name.to_owned(),
        host: host.to_owned(),
        path: path.to_owned(),
    };
    let prefixes = [prefix("home", "host[12]", "/export/users"), prefix("home", "*", "/home/")];
    let patterns = patterns.iter().map(|text| Pattern {
        path: text.trim_start_matches(['+', '-']).to_owned(),
        include: text.starts_with('+'),
    });
    let group = Group { patterns: patterns.collect(), ..Group::default() };
    Rules::new(&group, &prefixes, "host3")
}

#[test]
fn the_last_match_of_each_kind_decides() {
    // The example of csync2's manual.
    let rules = rules(&["+/etc/apache", "+%home%/bob", "-%home%/bob/temp", "-*~", "-.*"]);
    let included = ["/etc/apache", "/etc/apache/a/b.conf", "/home/bob/x"];
    let excluded = [
        "/etc/apache2",
        "/etc/apache/a.conf~",
        "/etc/apache/.git/config",
        "/home/bob/temp/x",
        "/home/alice",
        "/home/bob/.cluster-files-1-2",
    ];
    for path in included {
        assert!(rules.includes(path.as_bytes()), "{path}");
    }
    for path in excluded {
        assert!(!rules.includes(path.as_bytes()), "{path}");
    }
    assert_eq!(rules.roots(), [b"/etc/apache".to_vec(), b"/home/bob".to_vec()]);
}

#[test]
fn a_later_pattern_includes_something_in_an_excluded_directory() {
    let rules = rules(&["+/etc", "-/etc/network", "+/etc/network/if-up.d", "-/etc/%host%"]);
    assert!(rules.includes(b"/etc/network/if-up.d/route"));
    assert!(!rules.includes(b"/etc/network/interfaces"));
    assert!(!rules.includes(b"/etc/host3/x") && rules.includes(b"/etc/host4/x"));
    assert_eq!(rules.roots(), [b"/etc".to_vec()]);
}

#[test]
fn wildcards_match_within_a_directory_or_across() {
    let rules = rules(&["+/srv/*/conf", "+/opt/**/*.ini", "-!important"]);
    assert!(rules.includes(b"/srv/www/conf/a") && !rules.includes(b"/srv/a/b/conf"));
    assert!(rules.includes(b"/opt/a/b/c.ini") && !rules.includes(b"/opt/a/b/c.txt"));
    assert!(!rules.includes(b"/srv/www/conf/!important"));
    assert_eq!(rules.roots(), [b"/opt".to_vec(), b"/srv".to_vec()]);
}

#[test]
fn the_root_directory_includes_everything_below() {
    let rules = rules(&["+/", "-/proc", "-*.swp", "+/proc/keep"]);
    assert!(rules.includes(b"/etc/hosts") && rules.includes(b"/vmlinuz"));
    assert!(!rules.includes(b"/proc/1/stat") && rules.includes(b"/proc/keep/a"));
    assert!(!rules.includes(b"/etc/.hosts.swp"));
    assert_eq!(rules.roots(), [b"/".to_vec()]);
}

#[test]
fn a_wildcard_can_be_in_the_first_directory() {
    let rules = rules(&["+/e*/hosts"]);
    assert!(rules.decide(LastMatch::default(), b"/").descend && rules.includes(b"/etc/hosts"));
    assert!(!rules.includes(b"/srv/hosts"));
}

#[test]
fn names_need_not_be_text() {
    let rules = rules(&["+/srv", "-*\u{fc}"]);
    assert!(rules.includes(b"/srv/\xfc\xff"));
    assert!(!rules.includes("/srv/\u{fc}".as_bytes()));
}

#[test]
fn a_prefix_has_another_path_on_each_host() {
    let rules = rules(&["+%home%/bob"]);
    assert_eq!(rules.prefixes().to_local(b"%home%/bob/a"), b"/home/bob/a");
    assert_eq!(rules.prefixes().to_common(b"/home/bob/a"), b"%home%/bob/a");
    assert_eq!(rules.prefixes().to_common(b"/homes/bob"), b"/homes/bob");
    assert_eq!(rules.prefixes().to_local(b"%other%/bob"), b"%other%/bob");
}

/// These patterns have another meaning in csync2. An upgrade must not distribute more files.
#[test]
fn patterns_without_the_marker_keep_the_meaning_of_earlier_releases() {
    for (patterns, path) in [
        (["+/srv", "-/srv/{a,b}"], "/srv/a"),
        (["+/srv", "-/srv/**/tmp"], "/srv/tmp"),
        (["+/srv/**.conf", "-x"], "/srv/a/b.conf"),
        (["+/srv/!*/f", "-x"], "/srv/!a/f"),
        (["+/root/.ssh/config", "-.*"], "/root/.ssh/config"),
    ] {
        assert!(!rules(&patterns).includes(path.as_bytes()), "{patterns:?}");
    }
    for pattern in ["+%csync2%/srv/!*/f", "+/srv/\\!*/f"] {
        assert!(rules(&[pattern]).includes(b"/srv/!a/f"), "{pattern}");
    }
    assert!(rules(&["+%csync2%/root/.ssh/config", "-.*"]).includes(b"/root/.ssh/config"));
    let prefix = Prefix { name: "csync2".into(), host: "*".into(), path: "/srv".into() };
    let patterns = vec![Pattern { path: "%csync2%/etc".into(), include: true }];
    let rules = Rules::new(&Group { patterns, ..Group::default() }, &[prefix], "host");
    assert!(rules.includes(b"/srv/etc") && !rules.includes(b"/etc"));
}

#[test]
fn many_stars_take_little_time() {
    let rules = rules(&[&format!("+%csync2%/{}b", "**a".repeat(200))]);
    assert!(!rules.includes(format!("/{}", "a".repeat(2000)).as_bytes()));
}
