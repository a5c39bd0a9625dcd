//! The secret that other nodes need for a connection. It is replaced when the key of the cluster
//! changes, because a former node may have it. A connection begins with the generation of its
//! secret, as one byte.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use os::channel::Token;

/// The previous secret stays valid this long, until all nodes have the new one.
pub(crate) const GRACE: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct Secrets(Arc<Mutex<Generations>>);

#[derive(Debug)]
struct Generations {
    generation: u8,
    current: Token,
    /// With the end of its grace time.
    previous: Option<(Token, Instant)>,
}

impl Secrets {
    pub(crate) fn new() -> io::Result<Self> {
        let first = Generations { generation: 0, current: Token::random()?, previous: None };
        Ok(Self(Arc::new(Mutex::new(first))))
    }

    fn lock(&self) -> MutexGuard<'_, Generations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The generation and the text of the present secret.
    pub(crate) fn current(&self) -> (u8, String) {
        let secrets = self.lock();
        (secrets.generation, secrets.current.to_string())
    }

    pub(crate) fn renew(&self) -> io::Result<()> {
        let (next, mut secrets) = (Token::random()?, self.lock());
        let previous = std::mem::replace(&mut secrets.current, next);
        secrets.previous = Some((previous, Instant::now() + GRACE));
        secrets.generation = secrets.generation.wrapping_add(1);
        Ok(())
    }

    /// The secret of a generation, while it is valid.
    pub(super) fn valid(&self, generation: u8) -> Option<Token> {
        let secrets = self.lock();
        if generation == secrets.generation {
            return Some(secrets.current.clone());
        }
        let (token, end) = secrets.previous.as_ref()?;
        let is_previous = generation.wrapping_add(1) == secrets.generation;
        (is_previous && Instant::now() < *end).then(|| token.clone())
    }
}
