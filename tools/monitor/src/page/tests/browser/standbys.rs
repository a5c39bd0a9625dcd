//! Follows the readiness of the standby nodes and a stop that hangs, on an open page in Chromium.

use services::CheckOutcome;

use super::Browser;
use crate::action_service::tests::TestService;
use crate::http_server::tests::start_changeable;
use crate::state::tests::scenes::{
    apply, hang_stop, healthy, report_readiness, restart_unit, silence,
};
use crate::watcher::unix_time;

#[tokio::test]
#[ignore = "package chromium"]
async fn the_page_follows_the_standbys_and_an_action_that_hangs() {
    let service = TestService::start().await;
    let (at, watcher) = start_changeable(healthy(), &service.dir).await;
    let check = move || {
        let browser = Browser::start();
        let report = |results| report_readiness(&mut watcher.state(), results);
        browser.go(&format!("http://{at}/"));
        restart_unit(&mut watcher.state());
        report([CheckOutcome::Passes, CheckOutcome::Pending]);
        for text in ["Standby iscsi2: ready", "Standby iscsi3: no result", "Restarts: 1 in 24 h"] {
            browser.wait_for(text);
        }
        let fails = CheckOutcome::Fails("<b>no key</b>".to_owned());
        assert!(!browser.text().contains("Needs attention"), "{}", browser.text());
        report([fails.clone(), fails]);
        browser.wait_for("Standby iscsi3: not ready: <b>no key</b>");
        browser.wait_for("Needs attention");

        report([CheckOutcome::Passes, CheckOutcome::Passes]);
        apply(&mut watcher.state(), control::forecast::Change::Standby(2, true));
        browser.wait_for("iscsi2 is in standby");
        assert!(!browser.text().contains("Needs attention"), "{}", browser.text());
        browser.go(&format!("http://{at}/service?name=service:www"));
        browser.wait_for("iscsi3: ready");

        let deadline = unix_time() + 590;
        hang_stop(&mut watcher.state(), deadline.unsigned_abs());
        let time = jiff::Timestamp::from_second(deadline).unwrap();
        for page in ["service?name=service:www", ""] {
            browser.go(&format!("http://{at}/{page}"));
            browser.wait_for("\"stop\" of systemd:nginx, with a time limit of 600 s, times out in");
            browser.wait_until(&format!(
                "document.querySelector('.action time').dateTime == '{time}'"
            ));
        }

        *watcher.state() = healthy();
        report([CheckOutcome::Passes, CheckOutcome::Passes]);
        silence(&mut watcher.state());
        browser.wait_for("Standby iscsi3: no result");
        assert_eq!(browser.errors(), Vec::<String>::new());
    };
    tokio::task::spawn_blocking(check).await.expect("the page follows");
}
