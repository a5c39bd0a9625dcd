use super::*;

/// Every secret contains "S3cret".
#[test]
fn secrets_of_all_sources_are_hidden() {
    for text in [
        r#"<fencedevice name="apc" agent="fence_apc" login="root" passwd="S3cret a,b"/>"#,
        r#"<fencedevice snmp_priv_passwd='S3cret' community="S3cret" secret_key="S3cret"/>"#,
        r#"<netfs name="a" options="user=x,password=S3cret,ro"/>"#,
        r#"<!-- old: passwd="S3cret" --><totem token="3000" key="S3cret"/>"#,
        r#"<run command="reload --password S3cret --fast"/><run command="mysql -pS3cret a"/>"#,
        r#"<run command="a --api-key 'b S3cret' -passwd &quot;c S3cret&quot;"/>"#,
        "<fencedevice passwd=\n  \"S3cret\" community\r\n= 'a\nS3cret'/>",
        "<!-- old: curl -u me:'S3cret' host -->",
        "<!-- old:\n curl -ume:S3cret host\n curl --user=me:S3cret host -->",
        "<!-- don't use: mysql --password=a,S3cret -->",
        r#"<check_command command="redis-cli -a S3cret ping"/><heuristic program="a S3cret"/>"#,
        r#"<alert user="a" url="https://chat.example/hooks/S3cret"/>"#,
        "failed: load --password S3cret\n",
        "fence_apc_snmp[7]: Cannot run command /usr/bin/snmpget -m '' -A 'S3cret' pdu\n",
        "<!-- key: -----BEGIN PRIVATE KEY-----\nS3cret\n-----END PRIVATE KEY-----\n-->",
        r#"<!DOCTYPE a [<!ENTITY db "S3cret"><!ENTITY % b 'a">S3cret'>]><a b="mysql -p&db;"/>"#,
        "totem {\n  key: S3cret\n}\n",
        "heuristics {\n  exec_db: redis-cli -a S3cret ping\n}\n",
        "COROSYNC_LDAP_BINDPWD=\"S3cret\"\nexport PASSWORD=S3cret\n",
        "nodes { \"apiToken\": \"S3cret\" }",
        "hook http://monitor:S3cret@192.0.2.1:80/x failed\n",
        "a\n-----BEGIN PRIVATE KEY-----\nS3cret\nS3cret\n-----END PRIVATE KEY-----\nb\n",
    ] {
        let hidden = Secrets::default().hide(text);
        assert!(!hidden.contains("S3cret") && hidden.contains(HIDDEN), "{hidden}");
    }
}

#[test]
fn everything_else_is_kept() {
    for text in [
        r#"<cman keyfile="/etc/cluster/key" two_node="1"/><totem token="3000" consensus="1"/>"#,
        "Nov 20 10:40:00 rgmanager service:www is started on http://192.0.2.1:80/\n",
        "a: b = c\n\n",
        r#"<alert path="/a"/><witness url="http://nas/web"/><run command="/usr/bin/reload"/>"#,
        "<!-- Don't change:\n <totem token=\"3000\"/> --><a/>",
        "mkdir -p /srv/a; b --keyfile /etc/key --token 3000 --password --next -",
    ] {
        assert_eq!(Secrets::default().hide(text), text);
    }
}

#[test]
fn known_secrets_are_removed_from_logs() {
    let mut secrets = Secrets::default();
    secrets.learn(r#"<fencedevice passwd="red&amp;hat"/><fencedevice passwd="red&amp;hat123"/>"#);
    secrets.learn("community=\"abc\"");
    let log = "fence_apc -a 192.0.2.1 -l root -p red&hat123 -x: abc, or red&hat, or red&amp;hat";
    let clean = "fence_apc -a 192.0.2.1 -l root -p (hidden) -x: abc, or (hidden), or (hidden)";
    assert_eq!(secrets.hide(log), clean);
}

#[test]
fn a_value_keeps_everything_except_its_secrets() {
    for (name, value, shown) in [
        ("hexadecimal_kg", "0a1b", HIDDEN),
        ("token", "123456789", HIDDEN),
        ("token", "3000", "3000"),
        ("incoming_password", "a", HIDDEN),
        ("passwd_script", "echo a", HIDDEN),
        ("passwd_script", "/etc/get", "/etc/get"),
        ("next_keyfile", "/etc/key", "/etc/key"),
        ("options", "ro,password=a,soft", "ro,password=(hidden),soft"),
        ("options", "--password a -v", HIDDEN),
        ("source", "smb://me:a@b@host/c", "smb://me:(hidden)@host/c"),
        ("options", "ro,password=a>b,soft", "ro,password=(hidden),soft"),
        ("command", "curl -H 'X-Api-Key: a' b", HIDDEN),
        ("source", "a password='b c' d", "a password='(hidden)' d"),
        ("address", "keycloak:8080", "keycloak:8080"),
        ("url", "http://nas:5406/web?full=1", "http://nas:5406/web?full=1"),
        ("url", "https://me:a@host/", "https://me:(hidden)@host/"),
        ("url", "https://me@mail:a@host/", "https://me@mail:(hidden)@host/"),
        ("url", "https://abcd@host:8443/", "https://(hidden)@host:8443/"),
        (
            "url",
            "https://host/?a=1&sig=b&api_key=c",
            "https://host/?a=1&sig=(hidden)&api_key=(hidden)",
        ),
        ("text", "Welcome - home", "Welcome - home"),
        ("name", "-a", "-a"),
        ("image", "valkey:latest", "valkey:latest"),
    ] {
        assert_eq!(redact(name, value), shown);
        assert_eq!(of_attribute("", name, value).is_empty(), shown == value);
    }
}

/// These must not appear in the output of agents.
#[test]
fn an_option_is_secret_as_a_whole_whatever_its_value_is() {
    for (value, secret) in [
        ("ro,password=ab>cdef", "ab>cdef"),
        ("password=<abc", "<abc"),
        ("password=ab'cd", "ab'cd"),
        ("password='ab'cd", "ab'cd"),
        ("curl -d 'password=abcd' a", "abcd"),
        ("a?auth[password]=abcd&b=c", "abcd"),
        ("load --password -abc", "-abc"),
        ("load --password ab<cd;true", "ab<cd"),
        ("load --ask-pass --password abcd", "abcd"),
        ("token=123456", "123456"),
        (r#"{"password":"1234"}"#, "1234"),
        (r#"curl -d "{\"password\":\"abcd\"}" a"#, "abcd"),
        ("{'password':'abcd'}", "abcd"),
        ("redis-cli -u redis://me:abcd@host ping", "abcd"),
        (r#"curl -d '{"password":"abcd"}'|grep ok"#, "abcd"),
        ("X-Api-Key:7f3a", "7f3a"),
        ("X-AuthToken:abcd", "abcd"),
        ("ro,user=me%abcd", "abcd"),
        ("load --token 123456", "123456"),
        ("http://me:ab<cd@host/", "ab<cd"),
    ] {
        assert!(inside(value).iter().any(|it| it == secret), "{value}");
        assert!(!redact("options", value).contains(secret), "{value}");
    }
}

#[test]
fn no_part_of_a_command_line_is_shown() {
    for (name, line) in [
        ("command", "redis-cli -a S3cret ping"),
        ("command", "PGPASSWORD=S3cret"),
        ("command", "login\tS3cret"),
        ("program", "echo S3cret|login"),
        ("exec_ping", "login S3cret"),
        ("claim", "login S3cret"),
        ("claimed", "login S3cret"),
        ("ready", "login S3cret"),
        ("monitor_script", "login S3cret"),
        ("mysqld_options", "-NBpS3cret"),
    ] {
        assert_eq!(redact(name, line), HIDDEN);
        let mut secrets = Secrets::default();
        secrets.learn(&format!("<a {name}='{line}'/>"));
        assert_eq!(
            secrets.hide(&format!("cannot run [{line}]")).replace(HIDDEN, "").find("S3"),
            None
        );
    }
}
