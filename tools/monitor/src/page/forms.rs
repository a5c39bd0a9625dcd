//! The log-in, and other pages that do not refresh themselves while somebody reads them. They need
//! no script.

use maud::{DOCTYPE, Markup, html};

/// The field of the log-in with the relative address of the page that follows it.
pub(crate) const NEXT: &str = "next";

/// A page with this title and content.
pub(super) fn form_page(title: &str, content: &Markup) -> String {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                link rel="stylesheet" href="page.css";
            }
            body.question { main { h1 { bdi { (title) } } (content) } }
        }
    };
    markup.into_string()
}

/// The log-in. `refusal` is the reason why the last attempt failed.
#[must_use]
pub(crate) fn login(cluster: &str, next: &str, refusal: Option<&str>) -> String {
    let content = html! {
        @if let Some(refusal) = refusal { p.refusal role="alert" { (refusal) } }
        form method="post" action="login" {
            // For password managers, which store a name with each password.
            input type="text" name="username" autocomplete="username" value="operator" hidden;
            input type="hidden" name=(NEXT) value=(next);
            label for="password" { "Password" }
            input #password type="password" name="password" autocomplete="current-password"
                required autofocus;
            button { "Log in" }
            a href="./" { "Cancel" }
        }
        p { small { "Root sets it with: cluster-monitor password" } }
    };
    form_page(&format!("Log in to {cluster}"), &content)
}

/// A text instead of a form, for example the reason of a refusal.
#[must_use]
pub(crate) fn message(title: &str, text: &str) -> String {
    let content = html! {
        p.output role="alert" { (text) }
        (back_button())
    };
    form_page(title, &content)
}

pub(super) fn back_button() -> Markup {
    html! { p { a.button href="./" { "Back to the cluster" } } }
}
