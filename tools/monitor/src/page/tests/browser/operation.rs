//! Works with a page in Chromium while the cluster changes, the monitor hangs, or the session ends.

use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Instant;

use serde_json::{Value, json};

use super::{Browser, FAINT, SCREENS, TIMEOUT, program};
use crate::action_service::tests::{PASSWORD, TestService, set_password};
use crate::http_server::tests::start_changeable;
use crate::state::tests::scenes::{healthy, lose_quorum, move_to, scenes, silence, with_clone};
use crate::summary::{OtherCluster, Summary};
use crate::watcher::{Watcher, unix_time};

const WWW: &str = "service:www";

const RESTART_WWW: &str = "a[aria-label='Restart service:www']";

const IS_OUTDATED: &str =
    "getComputedStyle(document.getElementById('outdated')).visibility === 'visible'";

/// Nginx with HTTPS and the configuration of the manual.
struct Proxy {
    nginx: Child,
    address: String,
    _dir: tempfile::TempDir,
}

impl Proxy {
    fn start(monitor: SocketAddr) -> Self {
        let nginx = kit::need_ok(program("nginx").ok_or("apt install nginx"));
        let manual = include_str!("../../../../../../docs/watching.md");
        let location = manual.split("```nginx").nth(1).and_then(|it| it.split("```").next());
        let location = location.unwrap().replace("127.0.0.1:9664", &monitor.to_string());
        let at = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary.map(|kind| format!("{kind}_temp_path {kind};")).concat();
        let conf = format!(
            "daemon off; master_process off; pid pid; events {{}} \
             http {{ access_log off; {temporary} server {{ listen {at} ssl; \
             ssl_certificate cert; ssl_certificate_key key; {location} }} }}"
        );
        let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let (cert, key) = (identity.cert.pem(), identity.signing_key.serialize_pem());
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [("conf", conf), ("cert", cert), ("key", key)] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let options = ["-e", "stderr", "-c", "conf", "-p"];
        let nginx = Command::new(nginx).args(options).arg(dir.path()).spawn().unwrap();
        let mut proxy = Self { nginx, address: format!("https://{at}/"), _dir: dir };
        while TcpStream::connect(at).is_err() {
            assert_eq!(proxy.nginx.try_wait().unwrap(), None, "nginx has exited");
        }
        proxy
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.nginx.kill();
        let _ = self.nginx.wait();
    }
}

/// A browser, and a monitor whose state the test changes.
struct Desk {
    browser: Browser,
    at: SocketAddr,
    watcher: Arc<Watcher>,
    service: TestService,
}

impl Desk {
    /// Opens a page of a healthy cluster.
    fn open(&self, page: &str) {
        *self.watcher.state() = healthy();
        self.browser.go(&format!("http://{}/{page}", self.at));
    }

    fn log_in(&self, password: &str) {
        self.browser.enter("#password", password);
        self.browser.click("form button");
    }

    fn is(&self, condition: &str) -> bool {
        self.browser.run(&format!("return {condition}")) == true
    }

    /// Waits for a text without a script of the page, which may load again in the meantime.
    fn poll_for(&self, text: &str) {
        let (begun, request) =
            (Instant::now(), json!({ "script": "return document.body.innerText", "args": [] }));
        let shown = || self.browser.try_ask("POST", "/execute/sync", &request);
        while !shown().as_str().is_some_and(|it| it.contains(text)) {
            assert!(begun.elapsed() < TIMEOUT, "{text}: {}", shown());
        }
    }

    fn keep_pictures(&self, name: &str) {
        for (width, height) in SCREENS.into_iter().rev() {
            self.browser.resize(width, height);
            self.browser.keep_picture(&format!("{name}-{width}"));
            assert!(self.is("document.documentElement.scrollWidth <= innerWidth"), "{name}");
        }
    }

    fn details_follow_the_cluster_and_keep_their_place_at_a_log_in(&self) {
        self.open("service?name=service:www");
        self.browser.click("#access a");
        self.log_in(PASSWORD);
        self.browser.wait_for("iscsi1: has it now");
        move_to(&mut self.watcher.state(), WWW, 2);
        self.browser.wait_for("iscsi2: has it now");
        lose_quorum(&mut self.watcher.state());
        self.browser.wait_for("iscsi3: missing");
        self.keep_pictures("details-without-quorum");
        let _ = self.watcher.state().update_services(0, None);
        self.browser.wait_for("its state is unknown");
        assert!(!self.is(IS_OUTDATED));
    }

    fn a_changed_effect_is_shown_again(&self) {
        self.open("");
        self.browser.click("a[aria-label='Move service:www']");
        self.browser.wait_for("moves from iscsi1 to iscsi2");
        move_to(&mut self.watcher.state(), WWW, 3);
        self.browser.click("form button");
        self.browser.wait_for("Nothing was done");
        self.browser.wait_for("moves from iscsi3 to iscsi2");
        self.keep_pictures("changed-effect");
        self.browser.click("#alternatives a");
        self.browser.click("form button");
        self.browser.wait_for("<move><--><service:www><iscsi1>");
    }

    fn the_focus_stays_on_its_button(&self) {
        self.open("");
        let _ = self.browser.run(&format!("document.querySelector({RESTART_WWW:?}).focus()"));
        // The first change alters a text, and the second one replaces the list of tiles.
        move_to(&mut self.watcher.state(), WWW, 2);
        self.browser.wait_until(r"/\bwww\s+\S+ started\s+on iscsi2/.test(document.body.innerText)");
        *self.watcher.state() = with_clone();
        self.browser.wait_for("2 of 3 run");
        let enter = ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": "\u{e007}" }));
        let keys = json!({ "actions": [{ "type": "key", "id": "keys", "actions": enter }] });
        let _ = self.browser.ask("POST", "/actions", &keys);
        self.browser.wait_for("Restart service:www?");
    }

    fn a_double_click_restarts_a_clone_once(&self) {
        self.open("");
        *self.watcher.state() = with_clone();
        self.browser.wait_for("2 of 3 run");
        self.browser.click("a[aria-label='Restart clone:cache']");
        self.browser.wait_for("clone:cache@iscsi2 restarts on iscsi2");
        // The browser drops the reply to the first click.
        let _ = self.browser.run(
            "const body = new URLSearchParams(new FormData(document.forms[0])); \
             return fetch('act', { method: 'POST', body }).then((reply) => reply.status)",
        );
        self.browser.click("form button");
        self.browser.wait_for("<restart><--><clone:cache>");
        assert!(self.is("document.body.textContent.split('Restart clone:cache').length === 2"));
    }

    fn a_silent_node_takes_the_buttons_away(&self) {
        self.open("");
        silence(&mut self.watcher.state());
        self.browser.wait_for("No action is possible");
        assert!(self.is("document.querySelector('a[href^=act]') === null"));
        self.keep_pictures("operator-silent-node");
    }

    fn a_node_that_has_returned_is_not_confirmed_to_be_off(&self) {
        self.open("");
        let lost = scenes().into_iter().find(|it| it.name == "failed-fencing").unwrap();
        *self.watcher.state() = lost.state;
        self.browser.wait_for("Confirm that iscsi3 is off");
        self.browser.click("#operator a");
        self.browser.click("input[name=sure]");
        *self.watcher.state() = healthy();
        self.browser.click("form button");
        self.browser.wait_for("Nothing was done");
        assert!(self.is("document.forms.length === 0"));
    }

    fn another_cluster_comes_first_once_it_does_not_answer(&self) {
        self.open("");
        let show = |summary: Result<Summary, String>| {
            let address = format!("http://{}/", self.at);
            self.watcher.state().set_other_cluster(0, OtherCluster { address, summary });
        };
        show(Ok(Summary::of(&healthy(), unix_time())));
        self.browser.wait_for("Other clusters");
        assert!(self.is("document.getElementById('elsewhere') === null"));
        show(Err("no answer in 3 s".to_owned()));
        self.browser.wait_until("document.getElementById('elsewhere') !== null");
        assert!(self.is("document.title.includes('no answer, its state is unknown')"));
    }

    fn a_page_is_outdated_while_the_monitor_hangs(&self) {
        self.open("");
        let _ = self.browser.run("scrollTo(0, 900)");
        // The server needs this lock for each page.
        let hang = self.watcher.state();
        self.browser.wait_until(IS_OUTDATED);
        assert!(self.is("document.title.includes('OUTDATED')"));
        let top = "document.querySelector('#outdated p').getBoundingClientRect().top";
        assert!(self.is(&format!("scrollY > 0 && {top} === 0")), "a scrolled phone shows it");
        self.browser.keep_picture("outdated-scrolled");
        let _ = self.browser.run("scrollTo(0, 0)");
        self.keep_pictures("outdated");
        assert_eq!(self.browser.run(FAINT), json!([]));
        drop(hang);
        self.browser.wait_until(&format!("!({IS_OUTDATED}) && document.title.includes('all 6')"));
    }

    fn a_page_without_its_script_becomes_outdated(&self) {
        let block = |urls: Value| {
            self.browser.devtools("Network.setBlockedURLs", &json!({ "urls": urls }));
        };
        self.browser.devtools("Network.enable", &json!({}));
        block(json!(["*page.js"]));
        self.open("?wall");
        assert!(!self.is(IS_OUTDATED));
        self.browser.wait_until(IS_OUTDATED);
        self.keep_pictures("outdated-wall");
        block(json!([]));
    }

    fn the_end_of_a_session_leads_back_to_the_question(&self) {
        self.open("act?do=stop&service=service:www");
        set_password(&self.service.dir, PASSWORD);
        self.browser.click("form button");
        self.browser.wait_for("Your session has ended");
        self.log_in(PASSWORD);
        self.browser.wait_for("Stop service:www?");
        self.open("");
        assert!(!self.browser.text().contains("Stop service:www"), "nothing was stopped");
        set_password(&self.service.dir, PASSWORD);
        self.browser.wait_for("Log in");
        assert!(self.is("document.querySelector('a[href^=act]') === null"));
    }

    fn actions_work_behind_a_proxy(&self) {
        let proxy = Proxy::start(self.at);
        self.browser.go(&format!("{}act?do=standby&node=iscsi3", proxy.address));
        self.log_in(PASSWORD);
        self.browser.wait_for("Put iscsi3 in standby?");
        self.browser.click("form button");
        self.browser.wait_for("<standby><--><iscsi3>");
        assert!(self.is("location.protocol === 'https:'"));
        drop(proxy);
        self.browser.wait_until(IS_OUTDATED);
    }

    fn everything_works_without_javascript(&self) {
        self.browser.devtools("Emulation.setScriptExecutionDisabled", &json!({ "value": true }));
        self.open("act?do=maintenance&on=true");
        self.log_in(PASSWORD);
        self.poll_for("Turn maintenance mode on?");
        self.browser.click("form button");
        self.poll_for("<maintenance><on>");
        assert!(self.is("document.documentElement.dataset.state === undefined"), "no script ran");
        silence(&mut self.watcher.state());
        self.poll_for("iscsi3 does not respond");
    }
}

#[tokio::test]
#[ignore = "package chromium"]
async fn the_page_stays_true_while_an_operator_works() {
    let service = TestService::start().await;
    let (at, watcher) = start_changeable(healthy(), &service.dir).await;
    let work = move || {
        let desk = Desk { browser: Browser::start(), at, watcher, service };
        desk.details_follow_the_cluster_and_keep_their_place_at_a_log_in();
        desk.a_changed_effect_is_shown_again();
        desk.the_focus_stays_on_its_button();
        desk.a_double_click_restarts_a_clone_once();
        desk.a_silent_node_takes_the_buttons_away();
        desk.a_node_that_has_returned_is_not_confirmed_to_be_off();
        desk.another_cluster_comes_first_once_it_does_not_answer();
        desk.a_page_is_outdated_while_the_monitor_hangs();
        desk.a_page_without_its_script_becomes_outdated();
        desk.the_end_of_a_session_leads_back_to_the_question();
        desk.actions_work_behind_a_proxy();
        desk.everything_works_without_javascript();
    };
    tokio::task::spawn_blocking(work).await.expect("all steps succeed");
}
