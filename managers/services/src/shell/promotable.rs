//! Orders the jobs of a promotable clone on this node. Its instance and its primary are two
//! services, and both run the agent of the same resource.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use resources::Service;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// One lock for each clone that has jobs.
#[derive(Default)]
pub(super) struct CloneLocks(BTreeMap<String, Arc<Mutex<()>>>);

impl CloneLocks {
    /// Queues a job for the lock of its clone; other services need none. Jobs get the lock in the
    /// order of these calls, whichever task runs first.
    pub(super) fn queue(
        &mut self,
        service: &Service,
    ) -> impl Future<Output = Option<OwnedMutexGuard<()>>> + Send + use<> {
        self.0.retain(|_, lock| Arc::strong_count(lock) > 1);
        let clone = service.is_clone().then(|| service.root.id());
        let clone = clone.or_else(|| service.promotes().map(str::to_owned));
        let lock = clone.map(|clone| Arc::clone(self.0.entry(clone).or_default()));
        let locked = async move { Some(lock?.lock_owned().await) };
        let mut locked = Box::pin(tokio::task::unconstrained(locked));
        // The first poll takes the place in the queue.
        let first = locked.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        async move {
            match first {
                Poll::Ready(guard) => guard,
                Poll::Pending => locked.await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use resources::{Plan, Types};

    use super::*;

    #[test]
    fn jobs_of_one_clone_run_in_the_order_of_their_requests() {
        let text = "<cluster><rm><clone name=\"db\" promotable=\"1\"><ocf type=\"x\"/></clone>\
                    <service name=\"other\"/></rm></cluster>";
        let tree = confdb::load::xml::load("cluster.conf", text.as_bytes()).tree;
        let services = Plan::read(&tree, &Types::new()).services;
        let (mut locks, mut context) = (CloneLocks::default(), Context::from_waker(Waker::noop()));
        let running = locks.queue(&services[0]);
        let (mut first, mut second) =
            (pin!(locks.queue(&services[0])), pin!(locks.queue(&services[1])));
        assert!(pin!(locks.queue(&services[2])).poll(&mut context).is_ready());
        assert!(second.as_mut().poll(&mut context).is_pending());
        drop(running);
        assert!(second.as_mut().poll(&mut context).is_pending());
        assert!(first.as_mut().poll(&mut context).is_ready());
        assert!(second.as_mut().poll(&mut context).is_ready());
    }
}
