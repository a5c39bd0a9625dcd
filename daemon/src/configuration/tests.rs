use confdb::Cluster;

use super::*;

const DEFAULTS: &str = r#"<cluster name="shop" config_version="1">
  <cman transport="udpu" port="5405"/>
  <totem token="300" join="30" consensus="150"/>
  <clusternodes>
    <clusternode name="shop-0.shop" nodeid="1"/>
    <clusternode name="2001:db8::7001" nodeid="2"/>
  </clusternodes>
</cluster>
"#;

const CHANGED: &str = r#"<cluster name="&lt;é&gt; &quot;&amp;'" config_version="7">
  <cman transport="udpu" port="7000"/>
  <totem token="1001" join="60" consensus="500"/>
  <clusternodes>
    <clusternode name="a&quot;/&gt;" nodeid="1"/>
  </clusternodes>
</cluster>
"#;

fn listing(voters: &[&str]) -> Configuration {
    let voters = (1..).zip(voters.iter().map(|it| (*it).to_owned())).collect();
    Configuration { voters, ..Configuration::new("shop") }
}

/// Configurations with the documents that release 0.4 wrote for them.
fn released() -> [(Configuration, &'static str); 2] {
    let changed = Configuration {
        cluster: "<é> \"&'".to_owned(),
        version: 7,
        port: 7000,
        failure_timeout: Duration::from_millis(1001),
        ..listing(&["a\"/>"])
    };
    [(listing(&["shop-0.shop", "2001:db8::7001"]), DEFAULTS), (changed, CHANGED)]
}

#[test]
fn the_document_is_that_of_release_0_4() {
    for (configuration, text) in released() {
        assert_eq!(configuration.text().unwrap(), text);
        assert_eq!(InUse::read(text.as_bytes()), InUse::Embedded(configuration));
    }
}

#[test]
fn a_node_starts_with_the_values_that_its_peers_read_from_the_document() {
    for (configuration, text) in released() {
        let own = Cluster::read(&configuration.tree().unwrap()).unwrap().cluster;
        assert_eq!(own, confdb::load::configuration(SOURCE, text.as_bytes()).unwrap().cluster);
    }
}

#[test]
fn ports_survive_the_document() {
    let own = listing(&["a", "a:5403", "a:5407", "[::1]:7001", "::1", "[fe80::1%eth0]:2"]);
    assert_eq!(Configuration::parse(own.text().unwrap().as_bytes()), Some(own));
}

#[test]
fn any_other_document_belongs_to_daemons() {
    let file = DEFAULTS.replace("  ", "\t");
    assert_eq!(InUse::read(file.as_bytes()), InUse::Daemons(Some(DEFAULT_FAILURE_TIMEOUT)));
    assert_eq!(InUse::read(b""), InUse::Daemons(None));
}
