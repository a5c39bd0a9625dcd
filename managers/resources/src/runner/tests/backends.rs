//! Custom rgmanager agents, init scripts and systemd units.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::{Lab, THING, failed};
use crate::runner::{Outcome, Runner, script};

/// Agent in the format of rgmanager: `status` action, inherited attributes, and a minimal
/// environment.
const SHELF: &str = r#"#!/bin/bash
case $1 in
meta-data) cat <<E
<resource-agent version="rgmanager 2.0" name="shelf"><parameters>
<parameter name="name" primary="1"><content type="string"/></parameter>
<parameter name="file" required="1"><content type="string"/></parameter>
<parameter name="owner" inherit="service%name"><content type="string"/></parameter></parameters>
<actions><action name="start" timeout="5"/><action name="stop" timeout="5"/>
<action name="status" interval="1us" timeout="5"/><action name="recover" timeout="5"/></actions>
</resource-agent>
E
;;
start) PATH=/bin; env | grep -E '^(OCF|HOME|CARGO)' | LC_ALL=C sort > $OCF_RESKEY_file;;
stop) PATH=/bin; rm -f $OCF_RESKEY_file;;
status) [ -e $OCF_RESKEY_file ];;
recover) echo again > $OCF_RESKEY_file;;
esac
"#;

#[tokio::test]
async fn rgmanager_agents_get_their_environment() {
    let lab = Lab::new("own");
    lab.program("own/shelf.sh", SHELF);
    // Other programs in the same directory must not be executed.
    let trap = lab.dir.join("sprung");
    lab.program("own/fence_check_hardreboot", &format!("#!/bin/sh\ntouch {}", trap.display()));
    let file = lab.dir.join("books");
    let element = format!("<shelf name=\"a\" file=\"{}\"/>", file.display());
    let service = lab.service(&element).await;
    assert!(!trap.exists());
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    let found = fs::read_to_string(&file).unwrap();
    let expected = format!(
        "OCF_RA_VERSION_MAJOR=1\nOCF_RA_VERSION_MINOR=0\nOCF_RESKEY_RGMANAGER_meta_refcnt=0\n\
         OCF_RESKEY_file={}\nOCF_RESKEY_name=a\nOCF_RESKEY_owner=s\n\
         OCF_RESOURCE_INSTANCE=shelf:a\nOCF_RESOURCE_TYPE=shelf\nOCF_ROOT={}\n",
        file.display(),
        lab.dir.join("own").display()
    );
    assert_eq!(found, expected);
    fs::remove_file(&file).unwrap();
    let checked = lab.runner.check(&service).await;
    assert_eq!((checked.outcome, checked.repaired), (Outcome::Done, vec![]), "recovered");
    assert_eq!(fs::read_to_string(&file).unwrap(), "again\n");
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    assert!(!file.exists());
}

const SCRIPT: &str = "#!/bin/sh\ncase $1 in start) touch DIR/on;; stop) rm -f DIR/on;;\n\
                      status) [ -e DIR/on ] || exit 3;; esac\n";

#[tokio::test]
async fn an_init_script_runs_without_an_agent() {
    let lab = Lab::new("script");
    let dir = lab.dir.display().to_string();
    lab.program("httpd", &SCRIPT.replace("DIR", &dir));
    let service = lab.service(&format!("<script name=\"httpd\" file=\"{dir}/httpd\"/>")).await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    assert!(lab.runner.probe(&service).await.is_up);
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    fs::remove_file(lab.dir.join("httpd")).unwrap();
    let outcome = lab.runner.start(&service).await;
    assert_eq!(failed(&outcome).1, format!("there is no {dir}/httpd"));
    assert_eq!(lab.runner.stop(&service).await, Outcome::Done, "a missing script is stopped");
}

#[test]
fn red_hat_scripts_are_translated() {
    let lab = Lab::new("names");
    let find = |file: &str| script::find(Path::new(file), &lab.host).map_err(|why| why.to_string());
    let missing = "there is no /etc/init.d/no-such, nor a unit no-such.service";
    assert_eq!(find("/etc/init.d/no-such"), Err(missing.to_owned()));
    let missing = "there is no /etc/init.d/ntpsec, nor a unit ntpsec.service";
    assert_eq!(find("/etc/init.d/ntpd"), Err(missing.to_owned()), "the name on Debian");
    lab.program("systemd/no-such.service", "[Service]\n");
    lab.program("systemd/apache2.service", "[Service]\n");
    let unit = |name: &str| Ok(script::Found::Unit(name.to_owned()));
    assert_eq!(find("/etc/init.d/no-such"), unit("no-such.service"));
    assert_eq!(find("/etc/rc.d/init.d/httpd"), unit("apache2.service"));
    // Only paths of init scripts are translated.
    assert_eq!(find("/opt/no-such"), Err("there is no /opt/no-such".to_owned()));
}

/// Otherwise a host without the package would be fenced for failing to stop a service that never
/// ran.
#[tokio::test]
#[ignore = "slow"]
async fn a_resource_without_its_package_counts_as_stopped() {
    let lab = Lab::new("absent");
    let metadata = "[ $1 = meta-data ] && echo '<resource-agent name=\"bare\"/>' && exit";
    let bare = format!("#!/bin/sh\n{metadata}\necho no server here >&2; exit 5\n");
    lab.program("ocf/resource.d/test/bare", &bare);
    let two = "<thing name=\"disk\"/><ocf type=\"test:bare\"/>";
    let address = "<ip address=\"192.0.2.1\"/>";
    for (content, why) in [(two, "no server here"), (address, "install resource-agents")] {
        let service = lab.service(content).await;
        assert!(lab.runner.probe(&service).await.is_stopped());
        let outcome = lab.runner.start(&service).await;
        assert!(failed(&outcome).1.ends_with(why), "{outcome:?}");
        assert_eq!(lab.runner.stop(&service).await, Outcome::Done);
    }
    // A service that was started and has lost its agent may still be running.
    let service = lab.service("<thing name=\"db\"/>").await;
    assert_eq!(lab.runner.start(&service).await, Outcome::Done);
    fs::remove_file(lab.dir.join("ocf/resource.d/test/thing")).unwrap();
    assert_eq!(failed(&lab.runner.stop(&service).await).0, "ocf:db");
    let restarted = Runner::new(lab.host.clone(), Arc::new(|_: &str| ()));
    let found = restarted.probe(&service).await;
    assert!(!found.is_stopped() && found.unanswered.len() == 1, "{found:?}");
    assert_eq!(failed(&restarted.stop(&service).await).0, "ocf:db");
    lab.program("ocf/resource.d/test/thing", THING);
    assert_eq!(restarted.stop(&service).await, Outcome::Done);
    fs::remove_file(lab.dir.join("ocf/resource.d/test/thing")).unwrap();
    let restarted = Runner::new(lab.host.clone(), Arc::new(|_: &str| ()));
    assert!(restarted.probe(&service).await.is_stopped());
}
