//! A fake daemon on a Unix socket that speaks the client protocol and returns the values of the
//! test.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use client::frame::{self, Decoder};
use client::map::Value;
use client::proto::{self, NodeState, Reason, from_daemon, notice, reply, request};

/// State that the fake daemon reports, and the requests that it has received.
#[derive(Clone, Debug)]
pub(crate) struct FakeCluster {
    pub(crate) status: proto::Status,
    pub(crate) nodes: Vec<proto::Node>,
    /// Later states. Each request for the status moves on to the next one and sends a notice.
    pub(crate) changes: VecDeque<proto::Status>,
    pub(crate) history: Vec<proto::HistoryEvent>,
    pub(crate) link_history: Vec<proto::LinkEvent>,
    /// Warnings about links that share an interface or subnet.
    pub(crate) link_warnings: Vec<String>,
    pub(crate) links: Vec<proto::NodeLinks>,
    pub(crate) device: Option<proto::Device>,
    /// Refusal of requests that set votes.
    pub(crate) refuses: Option<Reason>,
    /// Received votes: node id, or 0 for expected votes, and the number.
    pub(crate) set: Vec<(u32, u32)>,
    /// Reply to `what-if`.
    pub(crate) trial: proto::Trial,
    /// Steps received by `what-if`.
    pub(crate) steps: Vec<proto::Step>,
    /// Number of refusals before `leave` succeeds.
    pub(crate) busy: u32,
    /// Number of connections that are closed at their first request for the status.
    pub(crate) restarts: u32,
    /// Reply to `Reload`.
    pub(crate) reloaded: Option<reply::What>,
    /// The last `Reload` received.
    pub(crate) asked: Option<proto::Reload>,
    /// The running configuration; `None` refuses it for lack of permission.
    pub(crate) text: Option<String>,
    /// Options of the last `leave`: remove, force.
    pub(crate) left: Option<(bool, bool)>,
    /// Ids of killed nodes.
    pub(crate) killed: Vec<u32>,
    pub(crate) debug: Option<bool>,
    /// Value of the key `fenced.warning`.
    pub(crate) warning: Option<&'static str>,
}

impl FakeCluster {
    pub(crate) fn new(me: &str) -> Self {
        let me = node(1, me, Some((4, 0)));
        let quorum = proto::Quorum {
            quorate: true,
            present: 1,
            needed: 1,
            expected: 1,
            why: "two-node".to_owned(),
            device: 0,
        };
        Self {
            status: proto::Status {
                cluster: "iscsicluster".to_owned(),
                cluster_id: 46516,
                config_version: 5,
                me: Some(me.clone()),
                generation: 4,
                ring_members: vec![1],
                phase: "operational".to_owned(),
                synchronized: true,
                members: 1,
                quorum: Some(quorum),
                two_node: true,
                subsystems: 1,
                multicast_addresses: vec!["239.192.181.106".to_owned()],
                counters: vec![],
                shutdown: false,
                disallowed: false,
                disallowed_nodes: vec![],
                has_state: false,
                ports: Vec::new(),
                copy: String::new(),
                origins: vec![],
                waits: vec![],
                ways: vec![],
                links: vec![],
                releases: vec![],
                key: None,
            },
            nodes: vec![me],
            changes: VecDeque::new(),
            history: Vec::new(),
            link_history: Vec::new(),
            link_warnings: Vec::new(),
            links: Vec::new(),
            device: None,
            refuses: None,
            set: Vec::new(),
            trial: proto::Trial::default(),
            steps: Vec::new(),
            busy: 0,
            restarts: 0,
            reloaded: None,
            asked: None,
            text: None,
            left: None,
            killed: Vec::new(),
            debug: None,
            warning: None,
        }
    }
}

impl FakeCluster {
    fn nodes(&self) -> reply::What {
        reply::What::Nodes(proto::Nodes { nodes: self.nodes.clone() })
    }

    fn links(&self) -> reply::What {
        reply::What::Links(proto::Links {
            nodes: self.links.clone(),
            warnings: self.link_warnings.clone(),
        })
    }

    /// Every node has reported that it has no faults.
    fn faults(&self) -> reply::What {
        let programs = vec![proto::ProgramFaults::default()];
        let row = |it: &proto::Node| proto::NodeFaults {
            node: it.id,
            able: true,
            programs: programs.clone(),
        };
        reply::What::Faults(proto::Faults { nodes: self.nodes.iter().map(row).collect() })
    }

    fn history(&self) -> reply::What {
        reply::What::History(proto::History {
            events: self.history.clone(),
            links: self.link_history.clone(),
        })
    }

    fn reload(&mut self, asked: proto::Reload) -> reply::What {
        self.asked = Some(asked);
        self.reloaded.clone().expect("the test says how")
    }

    /// The status, and the quorum notice if a later state follows.
    fn show(&mut self) -> (reply::What, Option<proto::Quorum>) {
        let shown = reply::What::Status(Box::new(self.status.clone()));
        let Some(next) = self.changes.pop_front() else { return (shown, None) };
        self.status = next;
        (shown, self.status.quorum.clone())
    }

    /// Whether the daemon closes the connection instead of answering this request.
    fn restarts_at(&mut self, what: &request::What) -> bool {
        let restarts = self.restarts > 0 && matches!(what, request::What::Status(_));
        self.restarts -= u32::from(restarts);
        restarts
    }

    fn leave(&mut self, leave: &proto::Leave) -> reply::What {
        if self.busy > 0 {
            self.busy -= 1;
            let reason = Reason::Busy.into();
            return reply::What::Refused(proto::Refused { reason, text: "busy".to_owned() });
        }
        self.left = Some((leave.remove, leave.force));
        reply::What::Done(proto::Done {})
    }

    fn set_debug(&mut self, on: bool) -> reply::What {
        self.debug = Some(on);
        reply::What::Done(proto::Done {})
    }

    fn key(&self) -> reply::What {
        match self.warning {
            Some(text) => reply::What::MapValue(Value::text(text).into()),
            None => {
                let (reason, text) = (Reason::Absent.into(), "no such key".to_owned());
                reply::What::Refused(proto::Refused { reason, text })
            }
        }
    }

    fn configuration(&self) -> reply::What {
        let Some(text) = &self.text else {
            let (reason, text) = (Reason::Permission.into(), "only root may".to_owned());
            return reply::What::Refused(proto::Refused { reason, text });
        };
        reply::What::Running(proto::Running {
            version: self.status.config_version,
            text: text.clone().into(),
            node: self.status.me.as_ref().unwrap().name.clone(),
            cluster_id: self.status.cluster_id,
        })
    }

    fn kill(&mut self, node: u32) -> reply::What {
        let row = self.nodes.iter().find(|row| row.id == node).unwrap();
        if row.state() == NodeState::Member {
            self.killed.push(node);
            return reply::What::Done(proto::Done {});
        }
        let reason = Reason::NotThere.into();
        reply::What::Refused(proto::Refused { reason, text: "gone".to_owned() })
    }

    fn device(&self) -> reply::What {
        reply::What::Devices(proto::Devices { device: self.device.clone() })
    }

    fn what_if(&mut self, steps: &[proto::Step]) -> reply::What {
        self.steps = steps.to_vec();
        reply::What::Trial(self.trial.clone())
    }

    fn set(&mut self, node: u32, votes: u32, force: bool) -> reply::What {
        if let Some(reason) = self.refuses.filter(|_| !force) {
            let (reason, text) = (reason.into(), "cannot be".to_owned());
            return reply::What::Refused(proto::Refused { reason, text });
        }
        self.set.push((node, votes));
        reply::What::Done(proto::Done {})
    }
}

/// A node. `member` is its incarnation and join time; `None` makes it dead.
pub(crate) fn node(id: u32, name: &str, member: Option<(u64, i64)>) -> proto::Node {
    let state = if member.is_some() { NodeState::Member } else { NodeState::Dead };
    proto::Node {
        id,
        name: name.to_owned(),
        state: state.into(),
        incarnation: member.map_or(0, |(incarnation, _)| incarnation),
        joined: member.map(|(_, joined)| joined),
        votes: 1,
        expected: 1,
        addresses: vec![format!("192.168.10.{}", 10 + id)],
        departure: None,
    }
}

/// Removes its socket when dropped.
pub(crate) struct FakeDaemon {
    socket: PathBuf,
    world: Arc<Mutex<FakeCluster>>,
    _dir: tempfile::TempDir,
}

impl FakeDaemon {
    pub(crate) fn start(world: FakeCluster) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("clusterd.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let world = Arc::new(Mutex::new(world));
        let shown = Arc::clone(&world);
        thread::spawn(move || {
            for stream in listener.incoming() {
                if Session::new(stream.unwrap(), &shown).run() {
                    break;
                }
            }
        });
        Self { socket, world, _dir: dir }
    }

    pub(crate) fn socket(&self) -> &Path {
        &self.socket
    }

    pub(crate) fn world(&self) -> MutexGuard<'_, FakeCluster> {
        self.world.lock().unwrap()
    }
}

struct Session<'a> {
    stream: UnixStream,
    world: &'a Mutex<FakeCluster>,
}

impl<'a> Session<'a> {
    fn new(stream: UnixStream, world: &'a Mutex<FakeCluster>) -> Self {
        Self { stream, world }
    }

    /// Serves one connection. Returns true if the client requested the daemon to leave.
    fn run(mut self) -> bool {
        let mut decoder = Decoder::new(frame::MAX_FRAME);
        let mut chunk = [0; 4096];
        loop {
            while let Some(content) = decoder.take().unwrap() {
                let request: proto::Request = frame::decode(content).unwrap();
                let what = request.what.unwrap();
                if self.world.lock().unwrap().restarts_at(&what) {
                    return false;
                }
                self.answer(request.id, &what);
                if self.world.lock().unwrap().left.is_some() {
                    return true;
                }
            }
            match self.stream.read(&mut chunk) {
                Ok(0) | Err(_) => return false,
                Ok(size) => decoder.push(&chunk[..size]),
            }
        }
    }

    fn answer(&mut self, id: u64, what: &request::What) {
        let mut world = self.world.lock().unwrap();
        let mut change = None;
        let what = match what {
            request::What::Hello(_) => welcome(),
            request::What::Status(_) => {
                let (shown, news) = world.show();
                change = news;
                shown
            }
            request::What::Nodes(_) => world.nodes(),
            request::What::Reload(asked) => world.reload(*asked),
            request::What::Configuration(_) => world.configuration(),
            request::What::Watch(_) => reply::What::Done(proto::Done {}),
            request::What::Leave(leave) => world.leave(leave),
            request::What::Kill(proto::Kill { node }) => world.kill(*node),
            request::What::SetDebug(proto::SetDebug { on }) => world.set_debug(*on),
            request::What::SetExpected(asked) => world.set(0, asked.votes, asked.force),
            request::What::SetVotes(asked) => world.set(asked.node, asked.votes, asked.force),
            request::What::GroupMembers(_) => no_members(),
            request::What::History(_) => world.history(),
            request::What::Links(_) => world.links(),
            request::What::Faults(_) => world.faults(),
            request::What::Register(_) => current_register(),
            request::What::Device(_) => world.device(),
            request::What::WhatIf(proto::WhatIf { steps }) => world.what_if(steps),
            request::What::Map(_) => world.key(),
            request::What::RegisterDevice(_)
            | request::What::PollDevice(_)
            | request::What::UpdateDevice(_)
            | request::What::UnregisterDevice(_)
            | request::What::SetDeviceVotes(_)
            | request::What::Ping(_)
            | request::What::ReportFaults(_)
            | request::What::ShutdownReply(_)
            | request::What::SetDirty(_)
            | request::What::AdmitHost(_)
            | request::What::Attach(_)
            | request::What::Multicast(_)
            | request::What::Listen(_)
            | request::What::JoinGroup(_)
            | request::What::LeaveGroup(_)
            | request::What::GroupMulticast(_)
            | request::What::Groups(_)
            | request::What::WatchRing(_)
            | request::What::Tree(_)
            | request::What::OpenPort(_)
            | request::What::ClosePort(_)
            | request::What::SendData(_)
            | request::What::IsListening(_)
            | request::What::Barrier(_)
            | request::What::Track(_)
            | request::What::Question(_)
            | request::What::Counting(_)
            | request::What::Stop(_)
            | request::What::ReopenLogs(_)
            | request::What::Subsystems(_) => panic!("no tool asks {what:?}"),
        };
        drop(world);
        self.reply(id, what, change);
    }

    /// Sends a reply, and then the notice of the change that it has caused.
    fn reply(&mut self, id: u64, what: reply::What, change: Option<proto::Quorum>) {
        self.send(from_daemon::What::Reply(proto::Reply { id, what: Some(what) }));
        if let Some(quorum) = change {
            let what = Some(notice::What::Quorum(quorum));
            self.send(from_daemon::What::Notice(proto::Notice { what }));
        }
    }

    fn send(&mut self, what: from_daemon::What) {
        let message = proto::FromDaemon { what: Some(what) };
        let frame = frame::encode(&message, frame::MAX_FRAME).unwrap();
        // The tool may have exited already.
        let _ = self.stream.write_all(&frame);
    }
}

fn welcome() -> reply::What {
    let frame = u32::try_from(frame::MAX_FRAME).unwrap();
    reply::What::Welcome(proto::Welcome {
        version: 1,
        daemon: "fake".to_owned(),
        max_frame: frame,
        max_reply: frame,
        permitted: true,
        key: vec![7; 16].into(),
    })
}

fn current_register() -> reply::What {
    let view = proto::RegisterView { current: true, ..proto::RegisterView::default() };
    reply::What::RegisterView(Box::new(view))
}

fn no_members() -> reply::What {
    reply::What::GroupMembers(proto::GroupMembers::default())
}
