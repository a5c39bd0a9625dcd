//! All that a witness has to offer: a few bytes with compare-and-swap.

/// Maximum size of a signed record in bytes.
pub const MAX_RECORD: usize = 64 << 10;

/// The name that a store has given to one content.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Version {
    pub etag: Option<String>,
    /// Google Cloud Storage compares this number instead.
    pub generation: Option<String>,
}

/// Why a request has failed. After a write, only a conflict proves that nothing was written.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    #[error("another write came first")]
    Conflict,
    #[error("it refuses the credentials: {0}")]
    Denied(String),
    #[error("its record is of another cluster, signed with another key, or damaged")]
    Foreign,
    #[error("the record is larger than the limit of {MAX_RECORD} bytes")]
    TooLarge,
    #[error("it limits the rate of requests")]
    Throttled,
    #[error("it does not implement conditional writes")]
    NoConditions,
    #[error("it is {0}, which replies before it has synced a write")]
    Unsynced(&'static str),
    /// A session refuses to write. No register returns this.
    #[error("node {0} has found another record at the same address")]
    Split(u32),
    #[error("{0}")]
    Unavailable(String),
}

/// A register with compare-and-swap. The caller limits the time of each request.
pub trait Register: Send + Sync + 'static {
    /// Returns the content, or `None` if there is none.
    fn read(&self) -> impl Future<Output = Result<Option<(Vec<u8>, Version)>, StoreError>> + Send;

    /// Replaces this version. With `None`, writes only if there is no content.
    fn write(
        &self,
        content: Vec<u8>,
        replaces: Option<Version>,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// The public key that has signed the reply to the last read, if the store signs its replies.
    fn server_key(&self) -> Option<String> {
        None
    }
}
