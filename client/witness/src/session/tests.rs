//! Sessions in virtual time, with a register in memory.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::*;
use crate::rule::{Permit, Standing};
use crate::seal::Signed;

/// Time from a node to the store.
const LATENCY: Duration = Duration::from_millis(25);

const TOPIC: &str = "vote";

type Write = (Vec<u8>, Option<Version>);

#[derive(Default)]
struct Store {
    text: Option<Vec<u8>>,
    is_full: bool,
    /// Replies to the next writes that get lost.
    lost_replies: u32,
    /// The node whose next write stays in transit.
    delays: Option<u32>,
    delayed: Option<Write>,
    /// The node and the time of each request.
    requests: Vec<(u32, Instant)>,
}

impl Store {
    fn version(&self) -> Option<Version> {
        self.text.as_ref().map(|it| Version { etag: Some(seal::hash(it)), generation: None })
    }

    /// Applies a write, and checks that a server would accept its keys.
    fn apply(&mut self, (text, replaces): Write) -> Result<(), StoreError> {
        if self.is_full {
            return Err(StoreError::Unavailable("full".to_owned()));
        } else if replaces != self.version() {
            return Err(StoreError::Conflict);
        }
        let new = Signed::verify(&text).unwrap();
        assert_eq!(new.replaces, self.text.as_deref().map(seal::hash));
        let owner = self.text.as_deref().map(|it| Signed::verify(it).unwrap().key);
        assert!(owner.is_none_or(|it| it == new.earlier_key.unwrap_or(new.key)));
        self.text = Some(text);
        Ok(())
    }
}

/// The store and the disk, as one node reaches them.
#[derive(Clone)]
struct Host {
    id: u32,
    store: Arc<Mutex<Store>>,
    disk: Arc<Mutex<Option<Vec<u8>>>>,
}

impl Host {
    fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock().unwrap()
    }

    async fn request<T>(&self, serve: impl FnOnce(&mut Store) -> Option<T>) -> T {
        self.store().requests.push((self.id, Instant::now()));
        sleep(LATENCY).await;
        let reply = serve(&mut self.store());
        sleep(LATENCY).await;
        match reply {
            Some(reply) => reply,
            None => std::future::pending().await,
        }
    }
}

impl Register for Host {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        Ok(self.request(|store| Some(store.text.clone().zip(store.version()))).await)
    }

    async fn write(&self, text: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        self.request(|store| {
            if store.delays.take_if(|it| *it == self.id).is_some() {
                store.delayed = Some((text, replaces));
                return None;
            }
            let (result, is_lost) = (store.apply((text, replaces)), store.lost_replies > 0);
            store.lost_replies -= u32::from(is_lost);
            (!is_lost).then_some(result)
        })
        .await
    }
}

impl Environment for Host {
    fn random(&self) -> u64 {
        static NEXT: AtomicU64 = AtomicU64::new(100);
        NEXT.fetch_add(1, Ordering::Relaxed)
    }

    async fn save(&self, state: Vec<u8>) -> io::Result<()> {
        *self.disk.lock().unwrap() = Some(state);
        Ok(())
    }
}

struct Node {
    host: Host,
    session: Session,
    task: JoinHandle<Infallible>,
}

impl Node {
    fn start(host: Host, key: Key) -> Self {
        let session =
            Session::new(host.id, host.disk.lock().unwrap().as_deref(), key, host.random());
        let task = tokio::spawn(session.clone().run(host.clone(), host.clone()));
        Self { host, session, task }
    }

    fn copy(&self) -> (u32, u64) {
        (self.host.id, self.session.read(|it| it.arbiter.memory().id))
    }

    fn claim(&self, term: u64, side: &[&Self]) {
        let claim = Claim { term, copies: side.iter().map(|it| it.copy()).collect() };
        self.session.change(|it| it.claim(TOPIC, claim));
    }

    fn standing(&self) -> Standing {
        self.session.read(|it| it.arbiter.claims().next().unwrap().2.clone())
    }

    fn health(&self) -> Health {
        self.session.read(|it| it.health.clone())
    }

    fn split(&self) -> Option<u32> {
        self.session.read(|it| it.split.peer)
    }

    fn announce_to(&self, peer: &Self) {
        let found = self.session.read(|it| it.split.found).unwrap();
        peer.session.on_announcement(self.host.id, found, self.split().is_none());
    }

    /// Starts the node again, with this store.
    fn restart(&self, store: &Arc<Mutex<Store>>) -> Self {
        self.task.abort();
        Self::start(Host { store: Arc::clone(store), ..self.host.clone() }, key("old"))
    }

    /// The times of its requests since the last call on any node.
    fn take_requests(&self) -> Vec<Instant> {
        let requests = std::mem::take(&mut self.host.store().requests);
        requests.into_iter().filter(|it| it.0 == self.host.id).map(|it| it.1).collect()
    }
}

fn key(secret: &str) -> Key {
    Key::derive("web", secret.as_bytes())
}

async fn seconds(count: u64) {
    sleep(Duration::from_secs(count)).await;
}

/// Two nodes that are both current.
async fn cluster() -> [Node; 2] {
    let store = Arc::<Mutex<Store>>::default();
    let host = |id| Host { id, store: Arc::clone(&store), disk: Arc::default() };
    let [a, b] = [1, 2].map(|id| Node::start(host(id), key("old")));
    for node in [&a, &b] {
        node.claim(1, &[&a, &b]);
        node.session.change(|it| it.permit(TOPIC, Some(Permit::Create)));
    }
    seconds(1).await;
    assert_eq!([a.standing(), b.standing()], [Standing::Granted, Standing::Granted]);
    a.take_requests();
    [a, b]
}

#[tokio::test(start_paused = true)]
async fn a_healthy_node_sends_two_requests_per_minute() {
    let nodes = cluster().await;
    for node in &nodes {
        for _ in 0..600 {
            node.claim(1, &[&nodes[0], &nodes[1]]);
            node.session.set_keys(key("old"), Vec::new());
            seconds(1).await;
        }
        let requests = node.take_requests();
        assert!(requests.len() >= 18);
        assert!(requests.windows(3).all(|it| it[2] - it[0] >= Duration::from_secs(60)));
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_sides_one_wins_in_two_round_trips() {
    let [a, b] = cluster().await;
    a.claim(2, &[&a]);
    sleep(LATENCY).await;
    b.claim(2, &[&b]);
    sleep(3 * LATENCY + Duration::from_millis(1)).await;
    assert_eq!([a.standing(), b.standing()], [Standing::Granted, Standing::Pending]);
    seconds(1).await;
    assert_eq!(b.standing(), Standing::Outdated([a.copy()].into()));
    assert_eq!([a.health(), b.health()], [Health::Working, Health::Working]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_node_finds_a_returned_record_within_seconds() {
    let [a, _b] = cluster().await;
    let text = a.host.store().text.take();
    a.claim(2, &[&a]);
    seconds(1).await;
    assert_eq!(a.standing(), Standing::Missing);
    a.host.store().text = text;
    seconds(6).await;
    assert_eq!(a.standing(), Standing::Granted);
}

#[tokio::test(start_paused = true)]
async fn a_lost_reply_grants_nothing_until_the_next_write() {
    let [a, b] = cluster().await;
    a.host.store().lost_replies = 2;
    a.claim(2, &[&a]);
    seconds(1).await;
    b.claim(2, &[&b]);
    seconds(8).await;
    assert_eq!(a.health(), Health::Failing(StoreError::Unavailable("no reply within 5 s".into())));
    assert_eq!(a.standing(), Standing::Pending);
    seconds(2).await;
    assert_eq!((a.standing(), a.health()), (Standing::Granted, Health::Working));
    assert_eq!(b.standing(), Standing::Outdated([a.copy()].into()));
}

#[tokio::test(start_paused = true)]
async fn a_full_store_stays_failing_and_is_asked_with_backoff() {
    let [a, _b] = cluster().await;
    a.host.store().is_full = true;
    a.session.probe();
    seconds(1).await;
    let mut changes = a.session.subscribe();
    let watch = async {
        while changes.changed().await.is_ok() {
            assert_eq!(a.health(), Health::Failing(StoreError::Unavailable("full".to_owned())));
            assert_eq!(a.standing(), Standing::Granted);
        }
    };
    timeout(Duration::from_secs(100), watch).await.unwrap_err();
    let requests = a.take_requests();
    let pauses = requests.windows(2).skip(1).step_by(2).map(|it| it[1] - it[0] - 2 * LATENCY);
    let pauses: Vec<_> = pauses.map(|it| it.as_millis()).collect();
    assert_eq!(pauses[..9], [50, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
    // A new claim does not wait for the backoff.
    a.host.store().is_full = false;
    a.claim(2, &[&a]);
    sleep(9 * LATENCY).await;
    assert_eq!((a.standing(), a.health()), (Standing::Granted, Health::Working));
}

#[tokio::test(start_paused = true)]
async fn a_record_with_another_key_is_never_replaced() {
    let [a, b] = cluster().await;
    b.task.abort();
    let stranger = Node::start(Host { disk: Arc::default(), ..b.host }, key("other"));
    let before = a.host.store().text.clone();
    stranger.claim(9, &[&stranger]);
    stranger.session.change(|it| it.permit(TOPIC, Some(Permit::AcceptLoss)));
    seconds(1).await;
    assert_eq!(stranger.health(), Health::Failing(StoreError::Foreign));
    assert_eq!(a.host.store().text, before);
}

#[tokio::test(start_paused = true)]
async fn the_state_and_the_record_of_another_cluster_are_not_believed() {
    let [a, b] = cluster().await;
    b.task.abort();
    let saved = b.host.disk.lock().unwrap().clone();
    let session = Session::of_cluster(Some(u128::MAX), 2, saved.as_deref(), key("old"), 7);
    assert_eq!(session.read(|it| it.arbiter.memory()), Memory { id: 7, generation: 0 });
    let task = tokio::spawn(session.clone().run(b.host.clone(), b.host.clone()));
    let other = Node { host: b.host, session, task };
    seconds(1).await;
    assert_eq!(other.health(), Health::Failing(StoreError::Foreign));
    a.host.store().text = None;
    other.claim(9, &[&other]);
    other.session.change(|it| it.permit(TOPIC, Some(Permit::Create)));
    seconds(1).await;
    a.session.probe();
    seconds(1).await;
    assert_eq!(
        [a.health(), other.health()],
        [Health::Failing(StoreError::Foreign), Health::Working]
    );
    let saved = Saved::parse(other.host.disk.lock().unwrap().as_ref().unwrap()).unwrap();
    assert_eq!(saved.cluster, Some(u128::MAX));
}

#[tokio::test(start_paused = true)]
async fn a_lone_node_repairs_a_store_that_has_gone_back_within_seconds() {
    let [a, b] = cluster().await;
    let earlier = a.host.store().text.clone();
    b.session.change(|it| it.set_anchor(TOPIC));
    b.session.set_watched(true);
    b.claim(2, &[&b]);
    seconds(10).await;
    a.host.store().text = earlier;
    seconds(3).await;
    a.claim(2, &[&a]);
    seconds(1).await;
    assert_eq!(
        [a.standing(), b.standing()],
        [Standing::Outdated([b.copy()].into()), Standing::Granted]
    );
}

#[tokio::test(start_paused = true)]
async fn the_key_of_the_record_outlasts_many_rotations_without_the_store() {
    let [a, _b] = cluster().await;
    a.host.store().is_full = true;
    for number in 0..3 * MAX_KEYS {
        a.session.set_keys(key(&number.to_string()), Vec::new());
        seconds(1).await;
    }
    a.host.store().is_full = false;
    seconds(10).await;
    assert!(a.health() == Health::Working && a.session.read(State::is_key_current));
}

#[tokio::test(start_paused = true)]
async fn each_damage_of_the_state_makes_a_new_copy() {
    let [a, _b] = cluster().await;
    let saved = a.host.disk.lock().unwrap().clone().unwrap();
    let memory =
        |text: &[u8]| Session::new(1, Some(text), key("old"), 7).read(|it| it.arbiter.memory());
    assert_eq!(memory(&saved), a.session.read(|it| it.arbiter.memory()));
    for at in 0..saved.len() {
        let mut changed = saved.clone();
        changed[at] ^= 1;
        assert_eq!([memory(&changed), memory(&saved[..at])], [Memory { id: 7, generation: 0 }; 2]);
    }
}

/// Two nodes that have started together, the second one on a copy of the record. It has noticed.
async fn split_cluster() -> [Node; 2] {
    let [a, b] = cluster().await;
    let copy = Store { text: a.host.store().text.clone(), ..Store::default() };
    let [a, b] = [a.restart(&a.host.store), b.restart(&Arc::new(Mutex::new(copy)))];
    a.claim(2, &[&a, &b]);
    b.claim(2, &[&a, &b]);
    seconds(1).await;
    let [first, second] = [&a, &b].map(|node| node.session.read(|it| it.arbiter.memory()));
    assert_eq!(first.generation, second.generation);
    a.announce_to(&b);
    seconds(1).await;
    assert_eq!(b.health(), Health::Failing(StoreError::Split(1)));
    [a, b]
}

#[tokio::test(start_paused = true)]
async fn a_split_survives_a_restart_and_ends_in_the_store_of_the_peer() {
    let [a, b] = split_cluster().await;
    let (before, b) = (b.host.store().text.clone(), b.restart(&b.host.store));
    b.claim(3, &[&b]);
    a.announce_to(&b);
    seconds(100).await;
    assert_eq!((b.split(), b.standing()), (Some(1), Standing::Pending));
    assert_eq!(b.host.store().text, before);
    let b = b.restart(&a.host.store);
    b.claim(4, &[&a, &b]);
    a.announce_to(&b);
    seconds(1).await;
    assert_eq!((b.split(), b.standing()), (None, Standing::Granted));
    assert_eq!(b.restart(&a.host.store).split(), None);
}

#[tokio::test(start_paused = true)]
async fn a_consent_ends_a_split_only_by_a_write_of_its_claim() {
    let [_a, b] = split_cluster().await;
    let consent = |term| Some(Claim { term, copies: [b.copy()].into() });
    b.claim(4, &[&b]);
    for (term, is_full, split) in [(3, false, Some(1)), (4, true, Some(1)), (4, false, None)] {
        b.host.store().is_full = is_full;
        b.session.override_split(consent(term));
        seconds(10).await;
        assert_eq!(b.split(), split, "{term} {is_full}");
    }
    assert_eq!(b.standing(), Standing::Granted);
}

#[tokio::test(start_paused = true)]
async fn no_fault_of_a_single_store_is_a_split() {
    let faults: [fn(&Node); 4] = [
        |it| it.host.store().lost_replies = 1,
        |it| it.host.store().delays = Some(1),
        |it| it.session.set_keys(key("new"), vec![key("old")]),
        |it| {
            it.host.store().text = None;
            it.session.change(|it| it.permit(TOPIC, Some(Permit::AcceptLoss)));
        },
    ];
    for fault in faults {
        let [a, b] = cluster().await;
        b.session.set_keys(key("old"), vec![key("new")]);
        seconds(1).await;
        fault(&a);
        for node in [&a, &a, &b, &a, &b] {
            b.announce_to(&a);
            node.session.probe();
            seconds(6).await;
            let late = a.host.store().delayed.take();
            assert!(late.is_none_or(|it| a.host.store().apply(it).is_err()));
            a.announce_to(&b);
            assert_eq!([a.split(), b.split()], [None, None]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_follows_the_record_does_not_lock_out_a_peer_with_only_the_new_key() {
    let [a, b] = cluster().await;
    a.session.follow_key_of_record();
    a.session.set_keys(key("old"), vec![key("new")]);
    seconds(1).await;
    b.session.set_keys(key("new"), Vec::new());
    seconds(1).await;
    a.session.probe();
    seconds(1).await;
    a.task.abort();
    b.claim(2, &[&b]);
    seconds(1).await;
    assert_eq!(b.standing(), Standing::Granted);
}

/// Rotates the key in six steps: both nodes accept the new key, sign with it, and drop the old one.
/// The bits of `order` select the first node of each phase. Before step `late`, a write of node 2
/// stays in transit; it arrives after the last step. Node 1 restarts after step `restart`.
async fn rotate(order: usize, late: usize, restart: usize) {
    let mut nodes = cluster().await;
    let phases = [("old", Some("new")), ("new", Some("old")), ("new", None)];
    let mut keys = [("old", None); 2];
    for step in 0..6 {
        if step == late {
            // A write of node 1 that is still due would overtake the late one, and so void it.
            seconds(1).await;
            nodes[0].host.store().delays = Some(2);
            nodes[1].session.probe();
            seconds(1).await;
            // No other write succeeds before it arrives.
            nodes[0].host.store().is_full = true;
        }
        keys[(order >> (step / 2) ^ step) & 1] = phases[step / 2];
        for (node, (signing, other)) in nodes.iter().zip(keys) {
            node.session.set_keys(key(signing), other.map(key).into_iter().collect());
        }
        sleep(10 * LATENCY).await;
        if step == restart {
            nodes[0].task.abort();
            nodes[0] = Node::start(nodes[0].host.clone(), key(keys[0].0));
            nodes[0].session.set_keys(key(keys[0].0), keys[0].1.map(key).into_iter().collect());
            nodes[0].claim(1, &[&nodes[0], &nodes[1]]);
        }
    }
    let [a, b] = nodes;
    b.task.abort();
    {
        let mut store = a.host.store();
        store.is_full = false;
        store.delayed.take().inspect(|it| store.apply(it.clone()).unwrap());
    }
    a.claim(2, &[&a]);
    seconds(1).await;
    assert_eq!(a.standing(), Standing::Granted, "{order} {late} {restart}");
    assert!(a.session.read(State::is_key_current));
    seal::open(a.host.store().text.as_ref().unwrap(), &[key("new")]).unwrap();
    let saved = Saved::parse(a.host.disk.lock().unwrap().as_ref().unwrap()).unwrap();
    assert_eq!(saved.keys, [key("new")]);
    a.task.abort();
}

#[tokio::test(start_paused = true)]
async fn a_rotation_survives_a_late_write_and_a_restart() {
    for order in 0..8 {
        rotate(order, order % 7, 5).await;
    }
}

mod long {
    #[tokio::test(start_paused = true)]
    #[ignore = "slow"]
    async fn a_rotation_survives_them_at_each_step_of_each_order() {
        for case in 0..8 * 7 * 7 {
            super::rotate(case % 8, case / 8 % 7, case / 56).await;
        }
    }
}
