//! Log-in, log-out, and the questions and forms of actions.
//!
//! These addresses exist only while `cluster-monitor actions` runs, which root enables.

use form_urlencoded::parse;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{HeaderValue, LOCATION, SET_COOKIE};
use hyper::{Method, Request, StatusCode};
use jiff::Timestamp;

use super::visit::Visit;
use super::{Reply, Server, local_user, respond, text};
use crate::action::{Action, Fields};
use crate::action_service::{self, Reply as ActionReply, Request as ActionRequest};
use crate::page::question::{EFFECT, ENCODED_FIELDS, QUESTION_ID, Question};
use crate::page::{self, Permission, forms};
use crate::watcher::unix_time;

/// Maximum size of a form in bytes.
const MAX_FORM: usize = 8 << 10;

const HTML: &str = "text/html; charset=utf-8";

/// Relative address of the status page. A proxy may add a path in front of it.
const OVERVIEW: &str = "./";

const SESSION_ENDED: &str = "Your session has ended. Nothing was done.";

const CHANGED: &str = "Nothing was done: the effect is no longer the one that was shown.";

/// Paths of this module.
pub(super) const PATHS: [&str; 3] = ["/login", "/logout", "/act"];

async fn send(server: &Server, request: &ActionRequest) -> std::io::Result<ActionReply> {
    action_service::send(&server.run_dir, request).await
}

/// Looks up the permission of a visitor by the session cookie.
pub(super) async fn access(server: &Server, visit: &Visit) -> Permission {
    let session = visit.session.clone().unwrap_or_default();
    match send(server, &ActionRequest::Session { session }).await {
        Ok(ActionReply::Session(session)) => Permission::Operator(session),
        Ok(
            ActionReply::LoggedIn(_)
            | ActionReply::NoSession
            | ActionReply::Done
            | ActionReply::Refused(_),
        ) => Permission::Visitor,
        Err(_) => Permission::Off,
    }
}

pub(super) async fn answer(server: &Server, visit: &Visit, request: Request<Incoming>) -> Reply {
    let access = access(server, visit).await;
    if access == Permission::Off {
        return text(StatusCode::NOT_FOUND, "not found; root has not enabled actions\n");
    }
    // The log-in form is the only page that a visitor gets here.
    let gets_form = request.method() != Method::POST && access == Permission::Visitor;
    if !visit.is_private || (gets_form && visit.may_be_proxied) {
        return refused("Log in over an encrypted path", &unencrypted(server, visit));
    }
    let path = request.uri().path().to_owned();
    if request.method() != Method::POST {
        let query = request.uri().query().unwrap_or_default();
        let fields = parse(query.as_bytes()).into_owned().collect();
        return match path.as_str() {
            "/login" => login_form(server, next_page(&fields), None),
            "/act" if gets_form => login_form(server, &format!("act?{query}"), None),
            "/act" => question(server, &fields).await,
            _ => redirect(OVERVIEW, None),
        };
    }
    if !visit.is_own_form() {
        let why = "The form does not come from this page. A reverse proxy has to pass the headers \
                   Host and Origin on.";
        return refused("Refused", why);
    }
    let Some(fields) = fields(request.into_body()).await else {
        return text(StatusCode::BAD_REQUEST, "the form is incomplete or too large\n");
    };
    match path.as_str() {
        "/login" => log_in(server, visit, fields).await,
        "/logout" => {
            let session = visit.session.clone().unwrap_or_default();
            match send(server, &ActionRequest::LogOut { session }).await {
                Ok(_) => redirect(OVERVIEW, Some(&visit.set_cookie(None))),
                Err(why) => refused("Not logged out", &why.to_string()),
            }
        }
        _ => act(server, visit, &access, &fields).await,
    }
}

/// How to reach the page so that nobody in the network can read the password.
fn unencrypted(server: &Server, visit: &Visit) -> String {
    let state = server.watcher.state();
    let node = state.picture().map_or("NODE", |picture| picture.status.me.name.as_str());
    format!(
        "Others in the network could read your password here. Open a tunnel to this node:\n\
         ssh -L 9664:{} {node}\n\
         Then open http://localhost:9664/ in your browser.\n\
         Or use the HTTPS address of a reverse proxy on this node. It has to set the headers \
         Host, X-Forwarded-Proto and X-Forwarded-For.",
        visit.at
    )
}

async fn fields(body: Incoming) -> Option<Fields> {
    let body = Limited::new(body, MAX_FORM).collect().await.ok()?.to_bytes();
    let mut fields: Fields = parse(&body).into_owned().collect();
    let encoded = fields.remove(ENCODED_FIELDS).unwrap_or_default();
    fields.extend(parse(encoded.as_bytes()).into_owned());
    Some(fields)
}

/// The page that follows a log-in. It is always a page of this server.
fn next_page(fields: &Fields) -> &str {
    let is_own = |next: &&str| {
        let path = next.split('?').next().unwrap_or_default();
        ["service", "fencing", "act"].contains(&path)
            && next.bytes().all(|it| it.is_ascii_graphic())
    };
    fields.get(forms::NEXT).map(String::as_str).filter(is_own).unwrap_or(OVERVIEW)
}

fn login_form(server: &Server, next: &str, refusal: Option<&str>) -> Reply {
    let state = server.watcher.state();
    let cluster = state.picture().map_or("the cluster", |it| it.status.cluster.as_str());
    let status = if refusal.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
    respond(status, HTML, forms::login(cluster, next, refusal))
}

async fn log_in(server: &Server, visit: &Visit, mut fields: Fields) -> Reply {
    let password = fields.remove("password").unwrap_or_default();
    let (peer, at) = (visit.peer, visit.at);
    let user = tokio::task::spawn_blocking(move || local_user::find(peer, at)).await;
    let client = crate::operators::client_of_user(&visit.client, user.ok().flatten());
    let request = ActionRequest::LogIn { password, client };
    let next = next_page(&fields);
    let why = match send(server, &request).await {
        Ok(ActionReply::LoggedIn(token)) => {
            return redirect(next, Some(&visit.set_cookie(Some(&token))));
        }
        Ok(ActionReply::Refused(why)) => why,
        Ok(answer @ (ActionReply::NoSession | ActionReply::Session(_) | ActionReply::Done)) => {
            format!("unexpected answer: {answer:?}")
        }
        Err(why) => format!("cluster-monitor actions: {why}"),
    };
    login_form(server, next, Some(&why))
}

/// The question about an action, for the present state of the cluster.
async fn current_question(server: &Server, action: Action) -> Question {
    server.watcher.refresh().await;
    Question::new(&server.watcher.state(), action, unix_time())
}

fn new_question_id() -> i64 {
    Timestamp::now().as_microsecond()
}

async fn question(server: &Server, fields: &Fields) -> Reply {
    let Some(action) = Action::from_fields(fields) else {
        return text(StatusCode::BAD_REQUEST, "unknown action\n");
    };
    let question = current_question(server, action).await;
    respond(StatusCode::OK, HTML, question.render(new_question_id(), None))
}

/// Runs an action if it still has the effect that its question has shown. Otherwise asks again.
async fn act(server: &Server, visit: &Visit, permission: &Permission, fields: &Fields) -> Reply {
    let Some(action) = Action::from_fields(fields) else {
        return text(StatusCode::BAD_REQUEST, "unknown action\n");
    };
    let (title, address) = (action.sentence(), page::address(&action));
    if *permission == Permission::Visitor {
        return login_form(server, &address, Some(SESSION_ENDED));
    }
    if matches!(action, Action::Confirm { .. }) && !fields.contains_key("sure") {
        return refused(&title, "You have not confirmed that the machine is off.");
    }
    let current = current_question(server, action).await;
    let is_unchanged = fields.get(EFFECT).is_some_and(|shown| current.has_effect(shown));
    let id = fields.get(QUESTION_ID).and_then(|id| id.parse::<i64>().ok());
    let Some(question) = id.filter(|_| is_unchanged) else {
        // After a double click, the first form is the cause of the change.
        if is_answered(server, visit, id).await {
            return redirect(OVERVIEW, None);
        }
        let page = current.render(new_question_id(), Some(CHANGED));
        return respond(StatusCode::FORBIDDEN, HTML, page);
    };
    let (session, client) = (visit.session.clone().unwrap_or_default(), visit.client.clone());
    let request = ActionRequest::Act { session, client, action: current.action, question };
    match send(server, &request).await {
        Ok(ActionReply::Done) => redirect(OVERVIEW, None),
        Ok(ActionReply::NoSession) => login_form(server, &address, Some(SESSION_ENDED)),
        Ok(ActionReply::Refused(why)) => refused(&title, &why),
        Ok(answer @ (ActionReply::LoggedIn(_) | ActionReply::Session(_))) => {
            refused(&title, &format!("unexpected answer: {answer:?}"))
        }
        Err(why) => refused(&title, &format!("cluster-monitor actions: {why}")),
    }
}

/// Whether the action of this question has begun.
async fn is_answered(server: &Server, visit: &Visit, question: Option<i64>) -> bool {
    let Permission::Operator(session) = access(server, visit).await else { return false };
    session.records.iter().any(|record| Some(record.question) == question)
}

fn refused(title: &str, why: &str) -> Reply {
    respond(StatusCode::FORBIDDEN, HTML, forms::message(title, why))
}

/// Redirects to a relative address.
fn redirect(address: &str, cookie: Option<&str>) -> Reply {
    let mut reply = text(StatusCode::SEE_OTHER, "see the next page\n");
    let address = HeaderValue::from_str(address).unwrap_or(HeaderValue::from_static(OVERVIEW));
    reply.headers_mut().insert(LOCATION, address);
    if let Some(cookie) = cookie.and_then(|it| HeaderValue::from_str(it).ok()) {
        reply.headers_mut().insert(SET_COOKIE, cookie);
    }
    reply
}
