use confdb::resources::{Effect, ResourceType};

use super::{Attributes, ResourceBackend, find, ocf};
use crate::types::Types;

fn means(kind: &str, name: &str, given: &[(&str, &str)]) -> String {
    let types = Types::new();
    let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let found = find(types.get(kind).expect("the type exists"), name, &Attributes(given.collect()));
    match found {
        ResourceBackend::Ocf { agent, parameters } => {
            let pairs = parameters.iter().map(|(name, value)| format!(" {name}={value}"));
            agent + &pairs.collect::<String>()
        }
        ResourceBackend::Unit(name) => name,
        ResourceBackend::Database(it) => it.to_string(),
        ResourceBackend::Missing(why) => why,
        ResourceBackend::Script(file) => file.display().to_string(),
        ResourceBackend::Nothing | ResourceBackend::Own(_) => String::new(),
    }
}

/// Every rgmanager type has a backend, and uses only parameters that the agent supports.
#[test]
fn every_type_has_a_backend_that_supports_its_parameters() {
    for kind in Types::new().all() {
        let given = kind.attributes.iter().map(|it| (it.name.clone(), "1".to_owned()));
        let given = Attributes(given.collect());
        let name = if kind.name == "postgresql" { "15/main" } else { "x" };
        match find(kind, name, &given) {
            ResourceBackend::Missing(why) => assert_eq!(kind.name, "oradg", "{why}"),
            ResourceBackend::Ocf { agent, parameters } => {
                let program = ocf::program("/usr/lib/ocf".as_ref(), &agent);
                let Ok(text) = std::fs::read_to_string(program) else { continue };
                for (name, _) in parameters {
                    let knows = text.contains(&format!("name=\"{name}\""));
                    // These agents include their metadata from other files.
                    let elsewhere = ["heartbeat:mysql", "heartbeat:SAPInstance"];
                    assert!(knows || elsewhere.contains(&agent.as_str()), "{agent}: {name}");
                }
            }
            ResourceBackend::Nothing
            | ResourceBackend::Database(_)
            | ResourceBackend::Script(_)
            | ResourceBackend::Unit(_)
            | ResourceBackend::Own(_) => {}
        }
    }
}

/// No attribute of a server is ignored silently: it reaches the agent, changes a timeout, or causes
/// a warning.
#[test]
fn every_attribute_of_a_server_has_an_effect_or_is_reported() {
    let types = Types::new();
    let mut count = 0;
    // The server of the other types is an init script or a unit, and its name the attribute itself.
    let has_name = |kind: &&ResourceType| kind.server.is_some_and(|it| !it.name.is_empty());
    for kind in confdb::resources::types().filter(has_name) {
        let known = types.get(kind.name).expect("the type exists");
        let found = |given: &[(&str, &str)]| {
            let given = given.iter().map(|(name, value)| ((*name).into(), (*value).into()));
            find(known, "x", &Attributes(given.collect()))
        };
        for it in kind.attributes.iter().filter(|it| !["name", "service_name"].contains(&it.name)) {
            count += 1;
            match it.effect {
                Effect::Parameter(_) | Effect::Manager => {
                    assert_ne!(found(&[(it.name, "/7")]), found(&[]), "{}: {}", kind.name, it.name);
                }
                Effect::Timeout(action) => assert!(["start", "stop", "status"].contains(&action)),
                Effect::Ignored { .. } => assert!(it.why_ignored("/7").is_some(), "{}", it.name),
            }
        }
    }
    assert!(count > 60, "{count}");
}

#[test]
fn attributes_of_sap_and_oracle_reach_their_agents() {
    let profile = ("START_PROFILE", "/srv/profile/START");
    assert_eq!(
        means("SAPInstance", "i", &[profile]),
        "heartbeat:SAPInstance START_PROFILE=/srv/profile/START"
    );
    let listener = [("name", "LSN_SHOP"), ("sid", "SHOP")];
    assert_eq!(
        means("oralistener", "LSN_SHOP", &listener),
        "heartbeat:oralsnr sid=SHOP listener=LSN_SHOP"
    );
    assert_eq!(
        means("mysql", "m", &[("listen_address", "192.0.2.44"), ("mysqld_options", "--ssl")]),
        "heartbeat:mysql additional_parameters=--bind-address=192.0.2.44 --ssl \
         binary=/usr/sbin/mysqld"
    );
    assert_eq!(means("tomcat-6", "t", &[("shutdown_wait", "30")]), "/etc/init.d/tomcat6");
}

#[test]
fn configuration_paths_of_red_hat_and_debian_are_mapped() {
    let apache = [("server_root", "/etc/httpd"), ("config_file", "conf/own.conf")];
    assert_eq!(
        means("apache", "a", &apache),
        "heartbeat:apache configfile=/etc/httpd/conf/own.conf"
    );
    assert_eq!(means("apache", "a", &[]), "heartbeat:apache");
    assert_eq!(
        means("postgres-8", "p", &[("config_file", "/etc/postgresql/15/main/postgresql.conf")]),
        "heartbeat:pgsql config=/etc/postgresql/15/main/postgresql.conf \
         pgdata=/var/lib/postgresql/15/main pgctl=/usr/lib/postgresql/15/bin/pg_ctl \
         logfile=/var/log/postgresql/postgresql-15-main.log"
    );
    assert_eq!(
        means("postgres-8", "p", &[("config_file", "/var/lib/pgsql/data/postgresql.conf")]),
        "heartbeat:pgsql config=/var/lib/pgsql/data/postgresql.conf pgdata=/var/lib/pgsql/data"
    );
    let share = [("host", "nas"), ("export", "/www"), ("mountpoint", "/w"), ("fstype", "cifs")];
    assert_eq!(
        means("netfs", "n", &share),
        "heartbeat:Filesystem device=//nas/www force_unmount=false directory=/w fstype=cifs"
    );
    assert_eq!(means("oracledb", "ORCL", &[("home", "/o")]), "heartbeat:oracle sid=ORCL home=/o");
    assert_eq!(means("systemd", "nginx", &[]), "nginx.service");
    assert_eq!(means("systemd", "backup.timer", &[]), "backup.timer");
}

#[test]
fn duplicate_address_detection_can_be_disabled() {
    let address = ("address", "10.0.0.1/24");
    let looks = "heartbeat:IPaddr2 ip=10.0.0.1 cidr_netmask=24 run_arping=true";
    assert_eq!(means("ip", "10.0.0.1/24", &[address]), looks);
    let quick = "heartbeat:IPaddr2 ip=10.0.0.1 cidr_netmask=24";
    assert_eq!(means("ip", "10.0.0.1/24", &[address, ("run_arping", "No")]), quick);
}

#[test]
fn agent_names_may_omit_the_class_and_provider() {
    for text in ["ocf:heartbeat:pgsql", "heartbeat:pgsql", " pgsql "] {
        assert_eq!(ocf::name(text).as_deref(), Some("heartbeat:pgsql"), "{text}");
    }
    assert_eq!(ocf::name("linbit:drbd").as_deref(), Some("linbit:drbd"));
    for hostile in ["", "heartbeat:", "../../bin:sh", "a:b:c", "heartbeat:../x", "-x"] {
        assert_eq!(ocf::name(hostile), None, "{hostile}");
    }
}
