//! Log-in, log-out, and the questions and forms of actions.
//!
//! These addresses exist only while `cluster-monitor actions` runs, which root enables.

use form_urlencoded::parse;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{HeaderValue, LOCATION, SET_COOKIE};
use hyper::{Method, Request, StatusCode};

use super::visit::Visit;
use super::{Reply, Server, local_user, respond, text};
use crate::action::{Action, Fields};
use crate::action_service::{self, Reply as ActionReply, Request as ActionRequest};
use crate::page::{Permission, forms};

/// Maximum size of a form in bytes.
const MAX_FORM: usize = 8 << 10;

const HTML: &str = "text/html; charset=utf-8";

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
        return match path.as_str() {
            "/login" => login_form(server, None),
            "/act" => question(server, &access, request.uri().query().unwrap_or_default()),
            _ => to_page(None),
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
                Ok(_) => to_page(Some(&visit.set_cookie(None))),
                Err(why) => refused("Not logged out", &why.to_string()),
            }
        }
        _ => act(server, visit, &fields).await,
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
    let encoded = fields.remove(forms::ENCODED_FIELDS).unwrap_or_default();
    fields.extend(parse(encoded.as_bytes()).into_owned());
    Some(fields)
}

fn login_form(server: &Server, refusal: Option<&str>) -> Reply {
    let state = server.watcher.state();
    let cluster = state.picture().map_or("the cluster", |it| it.status.cluster.as_str());
    let status = if refusal.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
    respond(status, HTML, forms::login(cluster, refusal))
}

async fn log_in(server: &Server, visit: &Visit, mut fields: Fields) -> Reply {
    let password = fields.remove("password").unwrap_or_default();
    let (peer, at) = (visit.peer, visit.at);
    let user = tokio::task::spawn_blocking(move || local_user::find(peer, at)).await;
    let client = crate::operators::client_of_user(&visit.client, user.ok().flatten());
    let request = ActionRequest::LogIn { password, client };
    match send(server, &request).await {
        Ok(ActionReply::LoggedIn(token)) => to_page(Some(&visit.set_cookie(Some(&token)))),
        Ok(ActionReply::Refused(why)) => login_form(server, Some(&why)),
        Ok(answer @ (ActionReply::NoSession | ActionReply::Session(_) | ActionReply::Done)) => {
            login_form(server, Some(&format!("unexpected answer: {answer:?}")))
        }
        Err(why) => login_form(server, Some(&format!("cluster-monitor actions: {why}"))),
    }
}

fn question(server: &Server, access: &Permission, query: &str) -> Reply {
    if !matches!(access, Permission::Operator(_)) {
        return login_form(server, None);
    }
    let fields = parse(query.as_bytes()).into_owned().collect();
    let Some(action) = Action::from_fields(&fields) else {
        return text(StatusCode::BAD_REQUEST, "unknown action\n");
    };
    let state = server.watcher.state();
    if !action.is_offered(&state) {
        return refused(&action.sentence(), CHANGED);
    }
    respond(StatusCode::OK, HTML, forms::question(&state, &action))
}

const CHANGED: &str = "This is not possible now: the state of the cluster has changed.";

async fn act(server: &Server, visit: &Visit, fields: &Fields) -> Reply {
    let Some(action) = Action::from_fields(fields) else {
        return text(StatusCode::BAD_REQUEST, "unknown action\n");
    };
    let is_confirmation = matches!(action, Action::Confirm { .. });
    if is_confirmation && !fields.contains_key("sure") {
        return refused(&action.sentence(), "You have not confirmed that the machine is off.");
    }
    if is_confirmation || matches!(action, Action::Stop { .. }) {
        // Since the question, the node may have returned and failed again, or the service may have
        // failed to stop.
        server.watcher.refresh().await;
        if !action.is_offered(&server.watcher.state()) {
            return refused(&action.sentence(), CHANGED);
        }
    }
    let title = action.sentence();
    let (session, client) = (visit.session.clone().unwrap_or_default(), visit.client.clone());
    match send(server, &ActionRequest::Act { session, client, action }).await {
        Ok(ActionReply::Done) => to_page(None),
        Ok(ActionReply::NoSession) => login_form(server, Some("Your session has ended.")),
        Ok(ActionReply::Refused(why)) => refused(&title, &why),
        Ok(answer @ (ActionReply::LoggedIn(_) | ActionReply::Session(_))) => {
            refused(&title, &format!("unexpected answer: {answer:?}"))
        }
        Err(why) => refused(&title, &format!("cluster-monitor actions: {why}")),
    }
}

fn refused(title: &str, why: &str) -> Reply {
    respond(StatusCode::FORBIDDEN, HTML, forms::message(title, why))
}

/// Redirects to the status page. The address is relative, for a proxy that adds a path.
fn to_page(cookie: Option<&str>) -> Reply {
    let mut reply = text(StatusCode::SEE_OTHER, "see the status page\n");
    reply.headers_mut().insert(LOCATION, HeaderValue::from_static("./"));
    if let Some(cookie) = cookie.and_then(|it| HeaderValue::from_str(it).ok()) {
        reply.headers_mut().insert(SET_COOKIE, cookie);
    }
    reply
}
