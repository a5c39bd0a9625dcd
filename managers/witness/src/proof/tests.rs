//! The proof against stores that each have one defect.

use std::sync::Mutex;

use tokio::time::Instant;

use super::*;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Defect {
    None,
    IgnoresCreation,
    ChecksWithoutLock,
    /// Has a lock against simultaneous writes, and accepts any version.
    OnlyLocks,
    WritesWhatItRefuses,
    CachesReads,
    FailsInsteadOfRefusing,
    RefusesAll,
    Hangs,
}

struct Fake {
    defect: Defect,
    history: Mutex<Vec<Vec<u8>>>,
}

fn version(content: &[u8]) -> Version {
    Version { etag: Some(witness::seal::hash(content)), generation: None }
}

impl Fake {
    fn version(&self) -> Option<Version> {
        self.history.lock().unwrap().last().map(|it| version(it))
    }
}

impl Register for Fake {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        let history = self.history.lock().unwrap();
        let found =
            if self.defect == Defect::CachesReads { history.first() } else { history.last() };
        Ok(found.map(|it| (it.clone(), version(it))))
    }

    async fn write(&self, content: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        let before = self.version();
        sleep(Duration::from_secs(if self.defect == Defect::Hangs { 99 } else { 1 })).await;
        let now = self.version();
        let is_accepted = match self.defect {
            Defect::IgnoresCreation => replaces.is_none() || replaces == now,
            Defect::ChecksWithoutLock => replaces == before,
            Defect::OnlyLocks if replaces.is_some() => before == now,
            Defect::RefusesAll => false,
            Defect::None
            | Defect::OnlyLocks
            | Defect::WritesWhatItRefuses
            | Defect::CachesReads
            | Defect::FailsInsteadOfRefusing
            | Defect::Hangs => replaces == now,
        };
        let mut history = self.history.lock().unwrap();
        assert!(!history.contains(&content), "a content has repeated");
        if is_accepted || self.defect == Defect::WritesWhatItRefuses {
            history.push(content);
        }
        match (is_accepted, self.defect == Defect::FailsInsteadOfRefusing) {
            (true, _) => Ok(()),
            (false, true) => Err(StoreError::Unavailable("500".to_owned())),
            (false, false) => Err(StoreError::Conflict),
        }
    }
}

fn proof(defect: Defect) -> Proof<Fake> {
    let store = Arc::new(Fake { defect, history: Mutex::new(vec![b"earlier".to_vec()]) });
    Proof { writers: vec![store; WRITERS] }
}

#[tokio::test(start_paused = true)]
async fn each_defect_of_a_store_fails_the_proof() {
    let unavailable = |why: &str| Fault::Store(StoreError::Unavailable(why.to_owned()));
    for (defect, fault) in [
        (Defect::IgnoresCreation, Fault::Accepted("the creation of an existing object")),
        (
            Defect::ChecksWithoutLock,
            Fault::Accepted("several writes that replace the same version"),
        ),
        (Defect::OnlyLocks, Fault::Accepted("a stale write")),
        (Defect::WritesWhatItRefuses, Fault::StaleRead),
        (Defect::CachesReads, Fault::StaleRead),
        (Defect::FailsInsteadOfRefusing, unavailable("500")),
        (Defect::RefusesAll, Fault::NoWinner),
        (Defect::Hangs, unavailable("no reply within 60 s")),
    ] {
        assert_eq!(proof(defect).run(None).await, Err(fault), "{defect:?}");
    }
}

/// A store that throttles all requests to write for a second after each write.
struct Throttling(Fake, tokio::sync::Mutex<Instant>);

impl Register for Throttling {
    async fn read(&self) -> Result<Option<(Vec<u8>, Version)>, StoreError> {
        self.0.read().await
    }

    async fn write(&self, content: Vec<u8>, replaces: Option<Version>) -> Result<(), StoreError> {
        let mut allowed_at = self.1.lock().await;
        if Instant::now() < *allowed_at {
            return Err(StoreError::Throttled);
        }
        self.0.write(content, replaces).await?;
        *allowed_at = Instant::now() + Duration::from_secs(1);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_throttled_write_is_repeated_and_is_no_refusal() {
    for (defect, fault) in [
        (Defect::None, None),
        (Defect::IgnoresCreation, Some(Fault::Accepted("the creation of an existing object"))),
    ] {
        let fake = Fake { defect, history: Mutex::new(vec![b"earlier".to_vec()]) };
        let store = Arc::new(Throttling(fake, Instant::now().into()));
        assert_eq!(Proof { writers: vec![store; WRITERS] }.run(None).await.err(), fault);
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_last_token_of_the_same_store_is_accepted() {
    let (one, other) = (proof(Defect::None), proof(Defect::None));
    let token = one.run(None).await.unwrap();
    assert_eq!(other.run(Some(&token)).await, Err(Fault::OtherStore));
    one.run(Some(&token)).await.unwrap();
    assert_eq!(one.run(Some(&token)).await, Err(Fault::OtherStore));
}

#[tokio::test(start_paused = true)]
async fn only_an_address_without_a_record_is_unused() {
    let record = Fake { defect: Defect::None, history: Mutex::default() };
    assert_eq!(check_unused(&record).await, Ok(()));
    record.write(b"former".to_vec(), None).await.unwrap();
    assert_eq!(check_unused(&record).await, Err(Fault::Used));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_replaces_a_missing_object_fails_the_proof() {
    let empty = |defect| Arc::new(Fake { defect, history: Mutex::default() });
    let proof = proof(Defect::None);
    assert_eq!(proof.check_missing(empty(Defect::None)).await, Ok(()));
    for defect in [Defect::OnlyLocks, Defect::WritesWhatItRefuses] {
        assert_eq!(proof.check_missing(empty(defect)).await, Err(Fault::ReplacesMissing));
    }
}
