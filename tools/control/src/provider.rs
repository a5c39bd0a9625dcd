//! The problem of a service whose floating address is not known to reach its node.

use health::{Code, Problem};
use resources::Routing;

use crate::ServiceView;

/// `None` if the address is confirmed, or the service has none.
#[must_use]
pub fn provider_problem(view: &ServiceView, name: &str) -> Option<Problem> {
    let routing = view.services.routing(name)?;
    let node = view.services.policies().name(view.services.services().get(name)?.owner?);
    let remedy = || format!("to see the error, run its commands claim and claimed on {node}");
    let (code, what, remedy) = match routing {
        Routing::Confirmed => return None,
        Routing::Claiming => (Code::AddressUnconfirmed, "has not moved its address yet", None),
        Routing::Unconfirmed(_) => {
            (Code::AddressUnconfirmed, "does not confirm its address", Some(remedy()))
        }
        Routing::Missing(_) => {
            (Code::AddressMissing, "has not moved its address there", Some(remedy()))
        }
    };
    let what = format!("{name} runs on {node}, but the provider {what}");
    let texts = [what, routing.to_string(), remedy.unwrap_or_default()];
    Some(Problem::new(code, vec![name.to_owned()], texts))
}
