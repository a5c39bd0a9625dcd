//! Handles the requests of tools and other managers to `fenced`.
//!
//! This node joins the domain only after its access to shared storage was restored (unfencing):
//! other nodes may have revoked the access when this node was lost.

use std::collections::BTreeMap;

use client::Error;
use runtime::now::{Now, unix_time};
use runtime::replica::Standing;
use runtime::service_marker;
use tokio::sync::oneshot;

use super::background_tasks::UnfenceError;
use super::control::{self, Answer, ControlRequest};
use super::{Fenced, GROUP, Part, Replica, Settings, State};
use crate::domain::{Command, Host, Proof, STILL_MEMBER};
use crate::node_agent::{Claim, Claimed, Input, NodeAgent};

/// Reason for refusing requests to the domain on a node outside of it.
const NOT_IN_DOMAIN: &str = "this node is not in the fence domain: fence_tool join";

/// Reason for refusing the result of a fencing that was not announced.
pub(super) const NOT_ANNOUNCED: &str = "the fencing was not announced";

impl Fenced {
    pub(super) async fn handle(&mut self, request: control::PendingRequest) {
        let control::PendingRequest { ask, trusted, pid, answer } = request;
        let refuse = |text: &str| Answer::Refused(text.to_owned());
        let reply = match ask {
            ControlRequest::Domain => Answer::Domain(Box::new(self.view())),
            ControlRequest::Follow => {
                self.users.add_follower(pid);
                self.views.send_replace(self.view());
                Answer::Follow(self.views.subscribe())
            }
            ControlRequest::Dump => Answer::Dump(self.journal.dump()),
            _ if !trusted => refuse("only root may change the fence domain"),
            ControlRequest::Join if self.part.is_some() => Answer::Done,
            ControlRequest::Join => return self.begin_join(answer),
            ControlRequest::Leave => match &mut self.part {
                None => {
                    self.rejoins = false;
                    Answer::Done
                }
                Some(part) => {
                    part.left.push(answer);
                    // The domain must not count this node as stopped before.
                    self.publish();
                    return self.locks.leave();
                }
            },
            ControlRequest::Restart => return self.announce_restart(answer),
            ControlRequest::Confirm { node, how, incarnation } => {
                return self.confirm(Claim { node, how, incarnation }, answer);
            }
            ControlRequest::Guard { node, boot } => self.pass_on(Command::Guard { node, boot }),
            ControlRequest::NeedsReboot { node } => self.pass_on(Command::NeedsReboot { node }),
            ControlRequest::Fencing { node } => Answer::Follow(self.begin_manual(node)),
            ControlRequest::Fenced { node, failure: Some(why) } => {
                return self.fail_manual(node, why, answer);
            }
            ControlRequest::Fenced { node, failure: None } if self.end_manual(node, Ok(())) => {
                Answer::Done
            }
            ControlRequest::Fenced { .. } => refuse(NOT_ANNOUNCED),
            ControlRequest::Checked { node, trouble } => {
                self.pass_on(Command::Checked { node, trouble })
            }
            ControlRequest::Weigh { weight } => {
                if let Some(part) = &mut self.part {
                    part.node_agent.set_weight(weight);
                }
                self.step(Input::Nothing);
                Answer::Done
            }
        };
        // The tool may have closed the connection.
        let _ = answer.send(reply);
    }

    /// Leaves the domain. No command with a cluster-wide lock runs here any more.
    pub(super) fn leave(&mut self) {
        let Some(part) = &mut self.part else { return };
        part.leaving = true;
        part.node_agent.leave();
        self.step(Input::Nothing);
        self.leave_alone();
    }

    /// Restores the access of this node to shared storage, which it needs before it joins.
    fn begin_join(&mut self, answer: oneshot::Sender<Answer>) {
        self.joining.push(answer);
        if self.joining.len() == 1 {
            self.unfence();
        }
    }

    /// Handles a report by an operator or `fence_node` that a node has stopped.
    fn confirm(&mut self, claim: Claim, answer: oneshot::Sender<Answer>) {
        let reply = match &mut self.part {
            None => Answer::Refused(NOT_IN_DOMAIN.to_owned()),
            Some(part) => {
                part.node_agent.claim(claim, Now::since(self.began));
                if claim.how == Proof::External {
                    part.claims.entry(claim.node).or_default().push(answer);
                    return self.step(Input::Nothing);
                }
                self.step(Input::Nothing);
                Answer::Done
            }
        };
        // The tool may have closed the connection.
        let _ = answer.send(reply);
    }

    /// Announces that the cluster daemon of this node restarts. The reply is sent when the domain
    /// has accepted to wait for the node.
    fn announce_restart(&mut self, answer: oneshot::Sender<Answer>) {
        let refusal = match &mut self.part {
            Some(part) if part.acts() => {
                part.node_agent.announce_restart(self.began.elapsed());
                part.restarting.push(answer);
                // Several units announce the same restart, and only the first changes the state.
                self.answer_restart();
                return self.step(Input::Nothing);
            }
            Some(Part { state: State { standing: Standing::Refusing(old), .. }, .. }) => {
                old.to_string()
            }
            Some(_) => "the cluster has no quorum".to_owned(),
            None => NOT_IN_DOMAIN.to_owned(),
        };
        // The tool may have closed the connection.
        let _ = answer.send(Answer::Refused(refusal));
    }

    /// Whether the domain waits for a restart of this node.
    pub(super) fn is_restarting(&self) -> bool {
        let me = self.part.as_ref().and_then(|part| part.state.shared.nodes().get(&self.me));
        me.is_some_and(|node| node.restart_grace > 0)
    }

    /// Replies to the clients that have announced a restart, if the domain has accepted it.
    pub(super) fn answer_restart(&mut self) {
        if self.is_restarting()
            && let Some(part) = &mut self.part
        {
            part.restarting.drain(..).for_each(|tool| drop(tool.send(Answer::Done)));
        }
    }

    /// Sends a command to the domain for a tool or another manager, which resends it if necessary.
    fn pass_on(&self, command: Command) -> Answer {
        let Some(part) = &self.part else { return Answer::Refused(NOT_IN_DOMAIN.to_owned()) };
        part.replica.send(command);
        Answer::Done
    }

    /// Joins the domain if unfencing succeeded, and replies to the waiting clients.
    pub(super) async fn unfenced(&mut self, result: Result<(), UnfenceError>) {
        let joined = match result {
            Ok(()) => self.join().await.map_err(|why| why.to_string()),
            Err(why) => Err(why.to_string()),
        };
        let answer = |joined: &Result<(), String>| match joined {
            Ok(()) => Answer::Done,
            Err(why) => Answer::Refused(why.clone()),
        };
        // The tool may have closed the connection.
        self.joining.drain(..).for_each(|tool| drop(tool.send(answer(&joined))));
    }

    pub(super) async fn join(&mut self) -> Result<(), Error> {
        let boot = runtime::event_loop::boot_id()?;
        let host = Host { name: self.name.clone(), boot: boot.clone(), at: unix_time() };
        let Settings { delays, plan, .. } = &self.settings;
        let mut node_agent = NodeAgent::new(self.me, host, *delays, plan.clone());
        node_agent.set_agents(self.known.clone());
        node_agent.set_wrong_ports(self.wrong_ports.get().clone());
        node_agent.set_guest(crate::is_guest());
        node_agent.set_without_locks(self.locks.free_nodes.borrow().clone());
        if !service_marker::may_have_left_services(&self.paths.run_dir, &boot) {
            node_agent.set_weight(0);
        }
        let replica = Replica::join(&self.paths.socket, GROUP, "fenced")?;
        let state = State::default();
        if std::mem::take(&mut self.rejoins) {
            node_agent.set_former_member();
        }
        self.part = Some(Part {
            replica,
            node_agent,
            leaving: false,
            left: Vec::new(),
            restarting: Vec::new(),
            state,
            claims: BTreeMap::new(),
            failed: Vec::new(),
        });
        self.update_members().await?;
        self.on_register(self.register.view()).await
    }

    /// Replies to the clients that reported that a node was stopped.
    pub(super) fn claimed(&mut self, node: u32, claimed: Claimed) {
        let Some(part) = &mut self.part else { return };
        let name = part.state.shared.nodes().get(&node).map_or("", |node| node.name.as_str());
        if claimed == Claimed::StillMember {
            let text = format!("fence_node: success, but {name} {STILL_MEMBER}");
            self.journal.log_node(node, &text);
        }
        for tool in part.claims.remove(&node).into_iter().flatten() {
            // The tool may have closed the connection.
            let _ = tool.send(match claimed {
                Claimed::StillMember => Answer::StillMember,
                Claimed::Stopped | Claimed::Undecided => Answer::Done,
            });
        }
    }

    /// Leaves the domain without its agreement if this node has no quorum, and no other node is
    /// left that could be quorate.
    pub(super) fn leave_alone(&mut self) {
        let alone = self.alone;
        let Some(part) = self.part.as_mut().filter(|part| part.leaving && !part.acts()) else {
            return;
        };
        if alone {
            self.journal.log("leaving the fence domain: all other nodes have left the cluster");
            part.left.drain(..).for_each(|left| drop(left.send(Answer::Done)));
            self.part = None;
            self.publish();
        }
    }

    pub(super) fn overridden(&mut self, name: &str) {
        let now = Now::since(self.began);
        let Some(part) = &mut self.part else { return };
        let named = |node: &&crate::domain::Node| node.name.eq_ignore_ascii_case(name);
        let nodes = part.state.shared.nodes();
        let victim = nodes.iter().find(|(_, node)| named(node) && node.victim.is_some());
        if let Some((&node, victim)) = victim {
            let name = &victim.name;
            let text = format!("fence {name} overridden by administrator intervention");
            self.journal.log_node(node, &text);
            let claim = Claim { node, how: Proof::Acknowledged, incarnation: None };
            part.node_agent.claim(claim, now);
            self.step(Input::Nothing);
        }
    }
}
