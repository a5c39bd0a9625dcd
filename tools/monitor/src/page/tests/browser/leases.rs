//! Follows the lease of a service on an open page in Chromium.

use services::LeaseStatus;

use super::Browser;
use crate::action_service::tests::TestService;
use crate::http_server::tests::start_changeable;
use crate::state::tests::scenes::{healthy, set_lease};

#[tokio::test]
#[ignore = "package chromium"]
async fn the_page_follows_a_lease() {
    let service = TestService::start().await;
    let (at, watcher) = start_changeable(healthy(), &service.dir).await;
    let check = move || {
        let browser = Browser::start();
        for page in ["", "service?name=service:www"] {
            browser.go(&format!("http://{at}/{page}"));
            set_lease(&mut watcher.state(), LeaseStatus::Renewed(7));
            browser.wait_for("Lease: renewed, 7 s left");
            assert!(!browser.text().contains("Needs attention"), "{}", browser.text());
            set_lease(&mut watcher.state(), LeaseStatus::Lapses(4));
            browser.wait_for("Lease: not renewed, takeover in 4 s");
        }
        assert_eq!(browser.errors(), Vec::<String>::new());
    };
    tokio::task::spawn_blocking(check).await.expect("the page follows");
}
