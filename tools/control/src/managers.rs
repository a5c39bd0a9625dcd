//! Blocking requests to `fenced` and `rgmanager`. Every request has a timeout.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use postgresql::Instance;
use postgresql::control::{Reply as KeeperReply, Request as KeeperRequest};
use runtime::control::{Asker, Question};
use runtime::files;

use crate::{
    Code, FenceReply, FenceRequest, FenceView, Operation, Proof, ServiceReply, ServiceRequest,
    ServiceView,
};

/// Timeout of queries, which a manager answers from memory.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Why there is no reply of a manager. `Display` prints a text that follows its name.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Unknown {
    /// Nothing listens at its socket.
    NotRunning,
    /// The timeout has expired. The manager may hang, and may still execute the request.
    NoReply,
    /// The manager has refused the request, for this reason.
    Refused(String),
    /// The connection broke, or the reply was invalid.
    Broken(String),
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotRunning => f.write_str("does not run on this node"),
            Self::NoReply => f.write_str("does not answer on this node"),
            Self::Refused(why) => write!(f, "refuses: {why}"),
            Self::Broken(why) => write!(f, "gives no valid answer on this node: {why}"),
        }
    }
}

impl std::error::Error for Unknown {}

impl From<io::Error> for Unknown {
    fn from(why: io::Error) -> Self {
        let kind = why.kind();
        if matches!(kind, ErrorKind::NotFound | ErrorKind::ConnectionRefused) {
            Self::NotRunning
        } else if matches!(kind, ErrorKind::WouldBlock | ErrorKind::TimedOut) {
            Self::NoReply
        } else {
            Self::Broken(why.to_string())
        }
    }
}

/// The managers of one node. Each request uses a new connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Managers {
    run_dir: PathBuf,
    pub(crate) query_timeout: Duration,
}

impl Managers {
    /// The managers whose sockets are in the same directory as that of the cluster daemon.
    #[must_use]
    pub fn beside(socket: &Path) -> Self {
        Self::in_dir(socket.parent().unwrap_or(Path::new("/")))
    }

    pub(crate) fn in_dir(run_dir: &Path) -> Self {
        Self { run_dir: run_dir.to_owned(), query_timeout: QUERY_TIMEOUT }
    }

    /// Replaces the timeout of queries, which is 5 s.
    #[must_use]
    pub fn with_timeout(self, query_timeout: Duration) -> Self {
        Self { query_timeout, ..self }
    }

    /// The state of the services.
    ///
    /// # Errors
    /// `rgmanager` does not reply.
    pub fn services(&self) -> Result<ServiceView, Unknown> {
        match self.send(&ServiceRequest::Services, self.query_timeout)? {
            ServiceReply::Services(view) => Ok(*view),
            ServiceReply::Refused(why) => Err(Unknown::Refused(why)),
            ServiceReply::Done { .. } | ServiceReply::Follow(_) => Err(wrong_reply()),
        }
    }

    /// The problems that `cluster-files` reports for all nodes. None if it does not run here.
    #[must_use]
    pub fn files(&self) -> Vec<health::Problem> {
        crate::files::judge(self.send(&files::Request::Follow, self.query_timeout))
    }

    /// The version of each group of files that a consent would keep.
    ///
    /// # Errors
    /// `cluster-files` does not reply.
    pub fn kept_files(&self) -> Result<Vec<files::Kept>, Unknown> {
        match self.send(&files::Request::Kept, self.query_timeout)? {
            files::Reply::Kept(kept) => Ok(kept),
            files::Reply::Refused(why) => Err(Unknown::Refused(why)),
            files::Reply::Summary(_) | files::Reply::Done => Err(wrong_reply()),
        }
    }

    /// Gives each group of files that waits the version that [`Managers::kept_files`] has `shown`.
    ///
    /// # Errors
    /// `cluster-files` does not reply, the register waits, or the nodes have other versions.
    pub fn accept_file_loss(&self, shown: Vec<files::Kept>) -> Result<(), Unknown> {
        match self.send(&files::Request::AcceptLoss(shown), 2 * files::CONSENT_TIMEOUT)? {
            files::Reply::Done => Ok(()),
            files::Reply::Refused(why) => Err(Unknown::Refused(why)),
            files::Reply::Summary(_) | files::Reply::Kept(_) => Err(wrong_reply()),
        }
    }

    /// Sends a request without a result to the keeper of a database.
    ///
    /// # Errors
    /// `cluster-postgresql` does not reply, or refuses.
    pub fn tell_keeper(&self, database: &Instance, request: &KeeperRequest) -> Result<(), Unknown> {
        let keeper = Self::in_dir(&database.directory(&self.run_dir));
        match keeper.send(request, self.query_timeout)? {
            KeeperReply::Done => Ok(()),
            KeeperReply::Refused(why) => Err(Unknown::Refused(why)),
            KeeperReply::Status(_) | KeeperReply::View(_) | KeeperReply::Follow(_) => {
                Err(wrong_reply())
            }
        }
    }

    /// The state of the fence domain.
    ///
    /// # Errors
    /// `fenced` does not reply.
    pub fn fencing(&self) -> Result<FenceView, Unknown> {
        match self.send(&FenceRequest::Domain, self.query_timeout)? {
            FenceReply::Domain(view) => Ok(*view),
            other @ (FenceReply::Dump(_)
            | FenceReply::Done
            | FenceReply::Refused(_)
            | FenceReply::StillMember
            | FenceReply::Follow(_)) => Err(refusal(other)),
        }
    }

    /// Changes a service, given by its full name, and waits for the result.
    ///
    /// # Errors
    /// `rgmanager` does not reply within `timeout`.
    pub fn operate(
        &self,
        service: &str,
        operation: Operation,
        timeout: Duration,
    ) -> Result<Code, Unknown> {
        let request = ServiceRequest::Do { service: service.to_owned(), wish: operation };
        match self.send(&request, timeout)? {
            ServiceReply::Done { code, .. } => Ok(code),
            ServiceReply::Refused(why) => Err(Unknown::Refused(why)),
            ServiceReply::Services(_) | ServiceReply::Follow(_) => Err(wrong_reply()),
        }
    }

    /// Reports that an operator has made sure that a lost node is off.
    ///
    /// # Errors
    /// `fenced` refuses, or does not reply within `timeout`.
    pub fn confirm(&self, node: u32, timeout: Duration) -> Result<(), Unknown> {
        let request = FenceRequest::Confirm { node, how: Proof::Acknowledged, incarnation: None };
        let reply = self.send(&request, timeout)?;
        if matches!(reply, FenceReply::Done) { Ok(()) } else { Err(refusal(reply)) }
    }

    /// Whether a manager listens at its socket. Does not wait for one that hangs.
    #[must_use]
    pub fn is_running<Q: Question>(&self) -> bool {
        // The queue of a program that hangs is full.
        let opened = Asker::<Q>::open_now(&self.run_dir);
        opened.err().is_none_or(|why| why.kind() == ErrorKind::WouldBlock)
    }

    pub(crate) fn send<Q: Question>(
        &self,
        request: &Q,
        timeout: Duration,
    ) -> Result<Q::Answer, Unknown> {
        let mut connection = Asker::<Q>::open_now(&self.run_dir)?;
        connection.set_reply_timeout(Some(timeout.max(Duration::from_millis(1))))?;
        Ok(connection.ask(request)?)
    }
}

fn refusal(reply: FenceReply) -> Unknown {
    if let FenceReply::Refused(why) = reply { Unknown::Refused(why) } else { wrong_reply() }
}

pub(crate) fn wrong_reply() -> Unknown {
    Unknown::Broken("it belongs to another request".to_owned())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Queries a manager that replies with this line.
    fn query(managers: &Managers, listener: &UnixListener, reply: &str) -> Result<(), Unknown> {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for mut stream in listener.incoming().flatten() {
                    if BufReader::new(&stream).read_line(&mut String::new()).unwrap() > 0 {
                        return writeln!(stream, "{reply}").unwrap();
                    }
                }
            });
            managers.services().map(drop)
        })
    }

    #[test]
    fn an_absent_hung_or_broken_manager_is_not_an_empty_state() {
        let dir = tempfile::tempdir().unwrap();
        let managers = Managers::beside(&dir.path().join("clusterd.sock"));
        assert_eq!(managers.services(), Err(Unknown::NotRunning));
        let listener = UnixListener::bind(dir.path().join("rgmanager.sock")).unwrap();
        let valid = serde_json::to_string(&ServiceReply::Services(Box::default())).unwrap();
        assert_eq!(query(&managers, &listener, &valid), Ok(()));
        assert!(matches!(query(&managers, &listener, "{"), Err(Unknown::Broken(_))));
        let refused = query(&managers, &listener, r#"{"refused":"no"}"#);
        assert_eq!(refused, Err(Unknown::Refused("no".to_owned())));
        let impatient = managers.with_timeout(Duration::from_millis(20));
        assert_eq!(impatient.services(), Err(Unknown::NoReply));
        assert!(impatient.is_running::<ServiceRequest>());
        // A manager that has ended leaves the file of its socket.
        drop(listener);
        assert_eq!(impatient.services(), Err(Unknown::NotRunning));
    }
}
