//! Serves each request of a user in a task of its own.

use std::sync::Arc;

use runtime::control::PendingRequest;

use super::context::Context;
use super::error::RequestError;
use super::worker::Job;
use super::{Manager, history, loss, push, save, status};
use crate::control::{Reply, Request};
use crate::entry::parse;
use crate::hosts;

impl Manager {
    /// Replies are dropped if the user has given up.
    pub(super) fn on_request(&self, request: PendingRequest<Request>) {
        let PendingRequest { ask: request, trusted, answer, .. } = request;
        let (mut context, summaries) = (self.context(), self.summaries.subscribe());
        tokio::spawn(async move {
            let reply = match request {
                Request::Follow => Ok(Reply::Follow(summaries)),
                _ if !trusted => Err(RequestError::NotRoot),
                Request::Status => Ok(status::compare(&context, None).await),
                Request::Search { file } => {
                    let work = async |it: &mut Context| status::compare(it, file.as_deref()).await;
                    return context.follow(answer, work).await;
                }
                Request::Kept => Ok(Reply::Kept(loss::kept(&context))),
                Request::AcceptLoss(shown) => loss::accept(&mut context, &shown).await,
                Request::Inventory => save::inventory(&mut context).await,
                Request::Adopt { keep, files } => save::adopt(&mut context, keep, &files).await,
                Request::Show { file, node } => {
                    status::show(&context, &file, node.as_deref()).await
                }
                Request::Log { scope, count } => history::log(&context, &scope, count).await,
                Request::Compare { scope, from, to } => {
                    history::compare(&context, &scope, from, to).await
                }
                Request::Content { group, file } => history::stored(&context, group, &file).await,
                Request::Refill { file } => context
                    .worker
                    .call(|to| Job::Refill(parse(&file), to))
                    .await
                    .map(|()| Reply::Done),
                Request::Push(push) => {
                    let work = async |it: &mut Context| {
                        let result = push::push(it, &push).await;
                        result.map_or_else(|it| it, |it| Reply::Pushed(Box::new(it)))
                    };
                    return context.follow(answer, work).await;
                }
            };
            drop(answer.send(reply.unwrap_or_else(Reply::from)));
        });
    }

    pub(super) fn context(&self) -> Context {
        let groups = self.settings.iter().flat_map(|files| &files.groups);
        let groups: Vec<_> = groups.filter(|group| group.has_node(&self.name)).cloned().collect();
        let has_host = self.settings.as_ref().is_some_and(|files| files.host.is_some());
        let names = groups.iter().map(|group| group.name.clone());
        let owner = self.upkeep.owner.as_ref();
        Context {
            has_foreign_state: owner.is_some_and(|it| !it.is_same_cluster(&self.cluster)),
            configured: names.chain(has_host.then(|| hosts::group_of(&self.name))).collect(),
            me: self.me,
            names: Arc::clone(&self.names),
            groups,
            worker: self.worker.clone(),
            states: self.states.subscribe(),
            proposals: self.proposals.0.clone(),
            push_lock: Arc::clone(&self.push_lock),
            progress: None,
            layout: Arc::clone(&self.layout),
            layouts: self.layouts.subscribe(),
            registers: self.registers.subscribe(),
            events: self.events.0.clone(),
        }
    }
}
