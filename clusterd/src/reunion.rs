//! Brings the latest list of voters to embedded nodes that have a quorum under an older one.
//!
//! The membership protocol prefers the configuration of a quorate cluster, and refuses a node with
//! a higher version, which an operator may have edited. But embedded nodes get a higher version
//! only from a change of the voters. If founders that have lost their directories start first,
//! they would exclude the real cluster forever. So a refused node sends its configuration to a
//! group, and the members switch to it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::configuration;
use crate::host::{Event, Host, Link};

/// Interval at which a refused node repeats its configuration.
const RESEND_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the node has left. `changing` is held during each change of the voters.
pub(crate) async fn run(
    host: Weak<dyn Host>,
    node: u32,
    group: String,
    changing: Arc<tokio::sync::Mutex<()>>,
) -> Option<()> {
    let (mut views, mut link) = (host.upgrade()?.views().subscribe(), None::<Link>);
    let (mut is_member, mut has_peers, mut tick) = (false, false, interval(RESEND_INTERVAL));
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last_failure = None;
    loop {
        let Link { messages, events } = match &mut link {
            Some(link) => link,
            None => {
                tick.tick().await;
                link.insert(host.upgrade()?.join(&group))
            }
        };
        tokio::select! {
            biased;
            view = views.next() => is_member = view?.members.iter().any(|it| it.id == node),
            event = events.recv() => match event {
                Some(Event::Members(members)) => has_peers = members.len() > 1,
                Some(Event::Message { payload, .. }) if is_member => {
                    let _changing = changing.lock().await;
                    let failure = adopt(&*host.upgrade()?, &payload).await.err();
                    if let Some(why) = failure.as_ref().filter(|_| failure != last_failure) {
                        warn!("cannot switch to the later voters of a refused node: {why}");
                    }
                    last_failure = failure;
                }
                Some(Event::Message { .. } | Event::Interrupted) => {}
                Some(Event::Closed(..)) | None => link = None,
            },
            _ = tick.tick(), if has_peers && !is_member => {
                if let Ok(text) = host.upgrade()?.configuration().await {
                    // The next tick repeats a message that is lost.
                    let _ = messages.try_send(text.into());
                }
            }
        }
    }
}

async fn adopt(host: &dyn Host, text: &[u8]) -> Result<(), crate::Error> {
    if let Some(proposal) = configuration::with_later_voters(&host.configuration().await?, text) {
        host.reconfigure(proposal).await?;
        info!("switched to the later voters of a node that was refused");
    }
    Ok(())
}
