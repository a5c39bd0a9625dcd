use std::fs;
use std::path::PathBuf;

use super::HostDefaults;
use crate::backend::Attributes;

/// Temporary root directory of a fake host.
struct Host(PathBuf);

impl Drop for Host {
    fn drop(&mut self) {
        // A leftover in the temporary directory of the system is harmless.
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Host {
    fn new(name: &str, files: &[(&str, &str)]) -> Self {
        let host = Self(std::env::temp_dir().join(format!("local-{}-{name}", std::process::id())));
        for (path, text) in files {
            let path = host.0.join(path);
            fs::create_dir_all(path.parent().expect("it has a parent")).expect("it is writable");
            fs::write(path, text).expect("the file can be written");
        }
        host
    }

    /// Completes the parameters of a resource `x` and joins them with spaces.
    fn complete(&self, kind: &str, given: &[(&str, &str)], parameters: &[(&str, &str)]) -> String {
        let owned = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let given = Attributes(owned(given));
        let parameters: Vec<(String, String)> = owned(parameters);
        let local = HostDefaults { root: &self.0, kind, name: "x", given: &given };
        let all = local.complete(&parameters);
        all.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn red_hat_paths_are_translated_unless_they_exist() {
    let file = [("configfile", "/etc/httpd/conf/httpd.conf")];
    let debian = Host::new("debian", &[("etc/apache2/apache2.conf", "")]);
    assert_eq!(debian.complete("apache", &[], &file), "configfile=/etc/apache2/apache2.conf");
    let both = [("etc/apache2/apache2.conf", ""), ("etc/httpd/conf/httpd.conf", "")];
    let both = Host::new("both", &both);
    assert_eq!(both.complete("apache", &[], &file), "configfile=/etc/httpd/conf/httpd.conf");
    let slapd = [("config", "/etc/openldap/slapd.conf")];
    assert_eq!(debian.complete("openldap", &[], &slapd), "", "the agent has its own default");
    assert_eq!(debian.complete("openldap", &[], &[("config", "/srv/x")]), "config=/srv/x");
}

#[test]
fn servers_run_as_the_user_that_the_system_has() {
    let (named, slapd) = ([("named_user", "bind")], [("user", "openldap"), ("group", "openldap")]);
    let rhel = Host::new("rhel", &[("etc/passwd", "named:x:25:25\nldap:x:55:55\n")]);
    assert_eq!(rhel.complete("named", &[], &named), "named_user=named");
    assert_eq!(rhel.complete("openldap", &[], &slapd), "user=ldap group=ldap");
    let both = Host::new("users", &[("etc/passwd", "named:x:25:25\nbind:x:99:99\n")]);
    assert_eq!(both.complete("named", &[], &named), "named_user=bind");
}

#[test]
fn a_second_server_uses_its_own_configuration_files() {
    let host = Host::new(
        "other",
        &[
            ("etc/apache2-blog/apache2.conf", ""),
            ("etc/apache2-blog/envvars", ""),
            ("etc/apache2-blog/ports.conf", "# Ports\n\nListen 192.0.2.82:80\n"),
            ("etc/shop.cnf", "[client]\nsocket=/no\n[mysqld]\ndatadir = /srv/shop # here\n"),
        ],
    );
    assert_eq!(
        host.complete("apache", &[], &[("configfile", "/etc/apache2-blog/apache2.conf")]),
        "configfile=/etc/apache2-blog/apache2.conf statusurl=http://192.0.2.82:80/server-status \
         options=-d /etc/apache2-blog envfiles=/etc/apache2-blog/envvars"
    );
    assert_eq!(
        host.complete("mysql", &[], &[("config", "/etc/shop.cnf")]),
        "config=/etc/shop.cnf pid=/run/mysqld/x.pid socket=/run/mysqld/x.sock \
         log=/var/log/mysql/x.log datadir=/srv/shop"
    );
}

#[test]
fn postgresql_paths_depend_on_the_version() {
    let conf = "data_directory = '/var/lib/postgresql/15/main'\t# as made\nport = 5433\n\
                unix_socket_directories = '/var/run/postgresql, /tmp'\n#port = 1\n";
    let host = Host::new(
        "postgres",
        &[
            ("etc/postgresql/15/main/postgresql.conf", conf),
            ("etc/postgresql/16/main/postgresql.conf", ""),
            ("var/lib/postgresql/15/main/PG_VERSION", "15\n"),
            ("srv/pg/postgresql.conf", ""),
            ("srv/pg/PG_VERSION", "14\n"),
            ("usr/lib/postgresql/9/bin/pg_ctl", ""),
            ("usr/lib/postgresql/15/bin/pg_ctl", ""),
        ],
    );
    let own = "config=/etc/postgresql/15/main/postgresql.conf pgdata=/var/lib/postgresql/15/main \
               logfile=/var/log/postgresql/postgresql-15-main.log \
               pgctl=/usr/lib/postgresql/15/bin/pg_ctl pgport=5433 socketdir=/var/run/postgresql";
    assert_eq!(host.complete("postgres-8", &[], &[]), own);
    let red_hat = "/var/lib/pgsql/data/postgresql.conf";
    let given = [("config", red_hat), ("pgdata", "/var/lib/pgsql/data")];
    assert_eq!(host.complete("postgres-8", &[], &given), own);
    let given = [("config", "/srv/pg/postgresql.conf"), ("pgdata", "/srv/pg")];
    assert_eq!(
        host.complete("postgres-8", &[], &given),
        "config=/srv/pg/postgresql.conf pgdata=/srv/pg pgctl=/usr/lib/postgresql/14/bin/pg_ctl \
         socketdir=/var/run/postgresql logfile=/var/log/postgresql/x.log"
    );
    let given = [("config", "/lost/postgresql.conf"), ("pgdata", "/lost")];
    let without_data = host.complete("postgres-8", &[], &given);
    assert!(without_data.contains("pgctl=/usr/lib/postgresql/15/bin/pg_ctl"), "{without_data}");
}

#[test]
fn virtual_machines_are_searched_in_all_folders() {
    let host = Host::new("vm", &[("srv/vms/x.xml", ""), ("etc/libvirt/qemu/x.xml", "")]);
    let given = [("path", "/mnt/gfs:/srv/vms")];
    let first = [("config", "/mnt/gfs/x.xml")];
    assert_eq!(host.complete("vm", &given, &first), "config=/srv/vms/x.xml");
    assert_eq!(host.complete("vm", &[], &first), "config=/etc/libvirt/qemu/x.xml");
}
