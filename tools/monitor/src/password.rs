//! The password of the operators, stored as a salted slow hash (PBKDF2 with SHA-256) in a file that
//! only root can read. `cluster-monitor password` writes it.

use std::fs;
use std::io::{self, IsTerminal};
use std::num::NonZeroU32;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use os::file::{PRIVATE, replace};
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use ring::rand::{SecureRandom, SystemRandom};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// Default path of the file.
pub const FILE: &str = "/etc/cluster/monitor-password";

/// Rounds of a new hash, as OWASP recommends for this algorithm. Without optimisation, they would
/// take several seconds.
const ROUNDS: NonZeroU32 =
    NonZeroU32::new(if cfg!(debug_assertions) { 30_000 } else { 600_000 }).expect("it is not zero");

/// Limit for the rounds in a file, so that a damaged one does not occupy a processor for hours.
const MAX_ROUNDS: u32 = 10_000_000;

/// Name of the algorithm in the file.
const ALGORITHM: &str = "pbkdf2-sha256";

/// Minimum length in characters.
pub const MIN_LENGTH: usize = 12;

/// Maximum length in bytes.
pub const MAX_LENGTH: usize = 1024;

/// Why a password was not read or set.
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    #[error("{}: {source}; set one: cluster-monitor password", file.display())]
    Unreadable { file: PathBuf, source: io::Error },
    #[error(
        "{}: other users may read it; run: chmod 600 {}",
        .0.display(),
        text::quote(&.0.to_string_lossy())
    )]
    Exposed(PathBuf),
    #[error("{}: damaged; set a new one: cluster-monitor password", .0.display())]
    Damaged(PathBuf),
    #[error("cannot write {}: {source}", file.display())]
    Unwritable { file: PathBuf, source: io::Error },
    #[error("cannot read the password: {0}")]
    Input(io::Error),
    #[error("the two passwords differ; nothing was changed")]
    Mismatch,
    #[error(
        "a password has {MIN_LENGTH} characters at least, and {MAX_LENGTH} bytes at most; nothing \
         was changed"
    )]
    Length,
    #[error("no random numbers")]
    NoRandomNumbers,
}

/// A hashed password. The text is `pbkdf2-sha256 ROUNDS SALT HASH`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HashedPassword {
    rounds: NonZeroU32,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

impl HashedPassword {
    /// # Errors
    /// The system has no random numbers.
    pub fn new(password: &str) -> Result<Self, PasswordError> {
        Self::with_rounds(password, ROUNDS)
    }

    pub(crate) fn with_rounds(password: &str, rounds: NonZeroU32) -> Result<Self, PasswordError> {
        let salt = random::<16>()?.to_vec();
        let mut hash = vec![0; 32];
        pbkdf2::derive(PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut hash);
        Ok(Self { rounds, salt, hash })
    }

    /// Whether this is the password. Takes a noticeable time, on purpose.
    #[must_use]
    pub fn matches(&self, password: &str) -> bool {
        let Self { rounds, salt, hash } = self;
        pbkdf2::verify(PBKDF2_HMAC_SHA256, *rounds, salt, password.as_bytes(), hash).is_ok()
    }

    /// Reads the file.
    ///
    /// # Errors
    /// The file is missing or damaged, or other users can read it.
    pub fn read(file: &Path) -> Result<Self, PasswordError> {
        let failed = |source| PasswordError::Unreadable { file: file.to_owned(), source };
        if fs::metadata(file).map_err(failed)?.mode() & 0o077 != 0 {
            return Err(PasswordError::Exposed(file.to_owned()));
        }
        let text = fs::read_to_string(file).map_err(failed)?;
        Self::parse(&text).ok_or_else(|| PasswordError::Damaged(file.to_owned()))
    }

    fn parse(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let [ALGORITHM, rounds, salt, hash] = words[..] else { return None };
        let rounds =
            rounds.parse().ok().filter(|rounds: &NonZeroU32| rounds.get() <= MAX_ROUNDS)?;
        let (salt, hash) = (STANDARD.decode(salt).ok()?, STANDARD.decode(hash).ok()?);
        (salt.len() >= 16 && hash.len() == 32).then_some(Self { rounds, salt, hash })
    }

    /// Replaces the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        let Self { rounds, salt, hash } = self;
        let (salt, hash) = (STANDARD.encode(salt), STANDARD.encode(hash));
        replace(file, PRIVATE, format!("{ALGORITHM} {rounds} {salt} {hash}\n").as_bytes())
    }
}

/// # Errors
/// The system has no random numbers.
pub(crate) fn random<const N: usize>() -> Result<[u8; N], PasswordError> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.map(|()| bytes).map_err(|_| PasswordError::NoRandomNumbers)
}

/// `cluster-monitor password`: reads a new password, twice from a terminal, and writes the file.
///
/// # Errors
/// The password is refused, or the file cannot be written.
pub fn set(file: &Path) -> Result<(), PasswordError> {
    let password = if io::stdin().is_terminal() {
        let _echo = EchoOff::new().map_err(PasswordError::Input)?;
        let first = ask(&format!("New password (at least {MIN_LENGTH} characters): "))?;
        if ask("The same again: ")? != first {
            return Err(PasswordError::Mismatch);
        }
        first
    } else {
        read_line()?
    };
    if password.chars().count() < MIN_LENGTH || password.len() > MAX_LENGTH {
        return Err(PasswordError::Length);
    }
    HashedPassword::new(&password)?
        .write(file)
        .map_err(|source| PasswordError::Unwritable { file: file.to_owned(), source })
}

fn ask(prompt: &str) -> Result<String, PasswordError> {
    eprint!("{prompt}");
    let line = read_line();
    eprintln!();
    line
}

fn read_line() -> Result<String, PasswordError> {
    match text::password::read(io::stdin().lock()) {
        Err(why) if why.kind() == io::ErrorKind::UnexpectedEof => Ok(String::new()),
        read => read.map_err(PasswordError::Input),
    }
}

/// Hides typed characters until it is dropped. Like `getpass`, it also disables Ctrl-C, which would
/// leave the terminal without echo.
struct EchoOff(Termios);

impl EchoOff {
    fn new() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut quiet = before.clone();
        quiet.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
        tcsetattr(io::stdin(), OptionalActions::Flush, &quiet)?;
        Ok(Self(before))
    }
}

impl Drop for EchoOff {
    fn drop(&mut self) {
        // The terminal may be closed.
        let _ = tcsetattr(io::stdin(), OptionalActions::Flush, &self.0);
    }
}

#[cfg(test)]
mod tests;
