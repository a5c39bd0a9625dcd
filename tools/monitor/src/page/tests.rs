use ::services::shell::control::ServiceView;
use client::HistoryEvent;

use super::question::Question;
use super::*;
use crate::action::Action;
use crate::action_service::Session;
use crate::operators::{ActionResult, Entry};
use crate::state::tests::{HOSTILE, domain, loss, picture, services};

const NOW: i64 = 1_795_171_200;

mod browser;
mod questions;
mod unknown;

fn shown(state: &ClusterState) -> String {
    render(state, NOW, &TimeZone::UTC, Layout::Desk, &Permission::Off)
}

fn operator() -> Permission {
    Permission::Operator(Session::default())
}

fn question(state: &ClusterState, action: &Action) -> String {
    Question::new(state, action.clone(), NOW).render(1, None)
}

/// The headline, the services, and everything below them.
fn parts(page: &str) -> [&str; 3] {
    let (headline, rest) = page.split_once("</header>").expect("every page has a headline");
    let end = rest.find("</section>").unwrap_or(0);
    let (services, below) = rest.split_at(if rest.contains("id=\"services\"") { end } else { 0 });
    [headline, services, below]
}

#[test]
fn healthy_cluster_has_a_headline_and_no_warnings() {
    let mut state = ClusterState::default();
    let _ = state.update(NOW, picture(|_, _| {}), true);
    let page = shown(&state);
    assert!(page.contains("quorate, all 3 nodes are members"), "{page}");
    assert!(page.contains("class=\"good\" id=\"headline\""), "{page}");
    assert!(page.contains("OK:</strong>") && !page.contains("id=\"attention\""), "{page}");
    assert!(page.contains("2026-11-20 10:40:00"), "in the zone that was asked for: {page}");
}

#[test]
fn names_are_escaped_everywhere() {
    let mut state = ClusterState::default();
    let hostile = |change: fn(&mut [client::proto::Node])| {
        picture(move |status, nodes| {
            status.cluster = HOSTILE.to_owned();
            status.waits = vec![HOSTILE.to_owned()];
            status.copy = HOSTILE.to_owned();
            status.phase = HOSTILE.to_owned();
            status.quorum.as_mut().expect("there is one").why = HOSTILE.to_owned();
            status.counters[0].name = HOSTILE.to_owned();
            status.me.as_mut().expect("there is one").name = HOSTILE.to_owned();
            change(nodes);
        })
    };
    let _ = state.update(NOW, hostile(|_| {}), true);
    let lost = |nodes: &mut [client::proto::Node]| {
        nodes[1].state = client::proto::NodeState::Dead.into();
    };
    let _ = state.update(NOW, hostile(lost), false);
    let _ = state.update_fencing(NOW, Some(domain(&[2])));
    let _ = state.update_services(NOW, Some(services(true)));
    let _ = state.daemon_lost(NOW, HOSTILE.to_owned());
    let page = shown(&state);
    let named = page.matches("&lt;script&gt;alert(1)&lt;/script&gt;&quot;").count();
    assert!(named >= 10, "{named} times in {page}");
    // Only the script of the page itself is left.
    assert_eq!(page.matches("<script").count(), 1, "{page}");
    assert!(page.contains("<script src=\"page.js\" defer></script>"), "{page}");
}

#[test]
fn missing_node_is_shown_with_its_reason() {
    let mut state = ClusterState::default();
    let _ = state.update(NOW, picture(loss), true);
    let _ = state.update_fencing(NOW, Some(domain(&[3])));
    let page = shown(&state);
    assert!(page.contains("missing: it stopped responding"), "{page}");
    assert!(page.contains("must be fenced"), "{page}");
    let mut fenced = domain(&[3]);
    crate::state::tests::fence(&mut fenced, true, NOW.unsigned_abs());
    let _ = state.update_fencing(NOW, Some(fenced));
    let page = shown(&state);
    assert!(
        page.contains("missing: it stopped responding") && page.contains(" proven to be off<"),
        "{page}"
    );
}

#[test]
fn members_without_a_required_program_are_reported_with_the_packages() {
    let mut state = ClusterState::default();
    let joined = |nodes: &mut [client::proto::Node]| nodes[0].joined = Some(NOW - 3600);
    let _ = state.update(NOW, picture(|_, nodes| joined(nodes)), true);
    assert!(!shown(&state).contains("id=\"attention\""), "nothing is required");
    state.set_required(health::Programs { fenced: true, rgmanager: true });
    let page = shown(&state);
    for part in ["iscsi1 cannot fence other nodes", "rgmanager does not run there", "apt install"] {
        assert!(page.contains(part), "{part}: {page}");
    }
}

#[test]
fn headline_names_the_most_serious_problem_and_its_duration() {
    let mut state = ClusterState::default();
    let (left, joined, members) = (vec![(3, None)], Vec::new(), vec![1, 2]);
    state.set_history(vec![HistoryEvent { at: NOW - 600, members, joined, left, quorate: true }]);
    let _ = state.update(NOW, picture(loss), true);
    let page = shown(&state);
    let [headline, ..] = parts(&page);
    for part in ["class=\"warning\"", "WARNING", "iscsi3 is missing", "for 10 min", "To do: "] {
        assert!(headline.contains(part), "{part}: {headline}");
    }
    // A service that does not run is worse than the lost node that causes it.
    let _ = state.update_services(NOW, Some(services(true)));
    let page = shown(&state);
    let [headline, _, below] = parts(&page);
    for part in ["class=\"critical\"", "PROBLEM", "is not running", "for 10 s"] {
        assert!(headline.contains(part), "{part}: {headline}");
    }
    assert!(below.contains("WARNING") || below.contains("iscsi3 is missing"), "{below}");
}

#[test]
fn other_clusters_are_shown_even_if_unreachable() {
    use crate::clusters::OtherCluster;
    use crate::judgement::Summary;
    let mut state = ClusterState::default();
    let summary = Summary {
        cluster: HOSTILE.to_owned(),
        severity: Severity::Good,
        headline: "all runs".to_owned(),
        since: None,
        remedy: String::new(),
    };
    let address = "http://192.0.2.7:9664/".to_owned();
    let seen = |summary| OtherCluster { address: address.clone(), summary };
    state.set_other_cluster(1, seen(Err("no answer in 3 s".to_owned())));
    state.set_other_cluster(0, seen(Ok(summary)));
    let page = shown(&state);
    let (_, section) = page.split_once("id=\"clusters\"").expect("it is there");
    assert!(section.contains("&lt;script&gt;") && section.contains("all runs"), "{section}");
    assert!(section.contains("its state is unknown"), "{section}");
    assert_eq!(section.matches("href=\"http://192.0.2.7:9664/\"").count(), 2, "{section}");
    // Its problem is worse than that of this cluster.
    let (above, _) = page.split_once("id=\"headline\"").expect("it has a headline");
    assert!(above.contains("id=\"elsewhere\"") && above.contains("no answer"), "{above}");
    assert!(above.contains("<title>\u{2716}\u{fe0e} 192.0.2.7: no answer"), "{above}");
}

#[test]
fn the_query_selects_the_layout() {
    for query in ["wall", "a=1&wall", "wall=1"] {
        assert_eq!(Layout::of_query(Some(query)), Layout::Wall, "{query}");
    }
    assert_eq!([None, Some("walls")].map(Layout::of_query), [Layout::Desk; 2]);
    let state = ClusterState::default();
    let page = render(&state, NOW, &TimeZone::UTC, Layout::Wall, &Permission::Visitor);
    assert!(!page.contains("id=\"operator\""), "nobody operates a wall: {page}");
    assert!(page.contains("class=\"wall\""), "{page}");
}

#[test]
fn operators_see_results_and_buttons_with_escaped_names() {
    let mut state = ClusterState::default();
    let _ = state.update(NOW, picture(loss), true);
    let _ = state.update_fencing(NOW, Some(crate::state::tests::failed_fencing()));
    let _ = state.update_services(NOW, Some(services(false)));
    let text = HOSTILE.to_owned();
    let record = Entry {
        number: 1,
        question: 1,
        at: NOW,
        client: text.clone(),
        action: Action::Restart { service: text.clone() },
        result: Some(ActionResult { success: false, text }),
    };
    let access = Permission::Operator(Session { ends: NOW + 60, records: vec![record] });
    let page = render(&state, NOW, &TimeZone::UTC, Layout::Desk, &access);
    let (headline, rest) = page.split_once("</header>").expect("it has a headline");
    let (problem, _) = headline.split_once("Log out").expect("it has a log-out");
    assert!(problem.contains("could not be fenced"), "the most serious problem comes first");
    assert!(problem.contains("Session ends 2026-11-20 10:41:00"), "{problem}");
    let (own, _) = rest.split_once("</section>").expect("it has a section for the operator");
    for part in ["FAILED", ">Confirm that iscsi3 is off</a>"] {
        assert!(own.contains(part), "{part}: {own}");
    }
    let link = "act?do=restart&amp;service=service%3A%3Cscript%3Ealert%281%29%3C%2Fscript%3E%22";
    assert!(page.contains(link), "{page}");
    assert_eq!(page.matches("<script").count(), 1, "{page}");
    let question = question(&state, &Action::Start { service: HOSTILE.to_owned() });
    assert!(!question.contains("<script"), "{question}");
}

#[test]
fn services_are_shown_with_node_state_and_reason() {
    let mut state = ClusterState::default();
    let _ = state.update(NOW, picture(|_, _| {}), true);
    let mut view = services(true);
    let _ = state.update_services(NOW, Some(view.clone()));
    let page = shown(&state);
    let (_, section) = page.split_once("id=\"services\"").expect("it is there");
    for part in ["started", "<bdi>iscsi3</bdi>", "iscsi1 was lost: fenced", "2026-11-20 10:39:50"] {
        assert!(section.contains(part), "{part}: {section}");
    }
    view.acting = false;
    let _ = state.update_services(NOW, Some(view));
    assert!(shown(&state).contains("does not know what runs elsewhere"));
}

/// Fencing fails, so the service cannot be recovered. The page shows that with and without quorum
/// of `rgmanager`.
#[test]
fn service_on_a_lost_node_is_shown_as_recovering() {
    for acting in [true, false] {
        let mut state = ClusterState::default();
        let _ = state.update_services(NOW, Some(ServiceView { acting, ..services(true) }));
        let _ = state.update(NOW, picture(loss), true);
        let page = shown(&state);
        let [headline, section, _] = parts(&page);
        assert!(headline.contains("iscsi3 is lost; it waits for proof that iscsi3"), "{headline}");
        assert!(headline.contains("cluster fence confirm iscsi3"), "{acting}: {headline}");
        assert!(section.contains(" recovering<"), "{section}");
        assert!(!section.contains("Why: "), "the headline explains it: {section}");
        assert!(!section.contains(" started<"), "{section}");
    }
}

#[test]
fn page_shows_when_the_daemon_was_lost() {
    let mut state = ClusterState::default();
    assert!(shown(&state).contains("connecting to the cluster daemon"));
    let _ = state.update(NOW - 60, picture(|_, _| {}), true);
    let _ = state.daemon_lost(NOW - 30, "the daemon closed the connection".to_owned());
    let page = shown(&state);
    assert!(
        page.contains("does not answer") && page.contains("the daemon closed the connection"),
        "{page}"
    );
    assert!(page.contains("10:39:30"), "{page}");
    assert!(page.contains("iscsi3"), "what was known stays: {page}");
}

#[test]
fn a_manager_that_hangs_is_unknown_and_problems_of_files_are_shown() {
    let mut state = ClusterState::default();
    let _ = state.update_services(NOW, Some(services(false)));
    let mut facts = control::Facts::new(picture(|_, _| {}));
    (facts.required.rgmanager, facts.services) = (true, Err(control::Unknown::NoReply));
    let what = "the files of the group web need attention".to_owned();
    let texts = [what, String::new(), String::new()];
    facts.files = vec![Problem::new(Code::FilesFailed, Vec::new(), texts)];
    let _ = state.update_facts(NOW, facts.clone(), true);
    assert_eq!(Judgement::of(&state, NOW).problems, facts.assess(NOW).problems);
    let page = shown(&state);
    for part in ["the state of the services is unknown", "rgmanager does not answer", "group web"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(!page.contains(" started<"), "the old state is not shown: {page}");
    let _ = state.update_services(NOW, Some(services(false)));
    assert!(shown(&state).contains(" started<"));
}

#[test]
fn a_clone_has_one_tile_and_questions_name_the_other_services() {
    let state = crate::state::tests::scenes::with_clone();
    let now = Timestamp::now().as_second();
    let page = render(&state, now, &TimeZone::UTC, Layout::Desk, &Permission::Visitor);
    let [_, tiles, nodes] = parts(&page);
    assert_eq!(tiles.matches("<bdi>clone:cache").count(), 1, "{tiles}");
    assert!(tiles.contains("2 of 3 run") && tiles.find(">www<") < tiles.find(">clone:cache<"));
    assert!(nodes.contains("in standby") && nodes.matches("<bdi>clone:cache<").count() == 2);

    let name = |text: &str| text.to_owned();
    let stop = |service| Action::Stop { service: name(service) };
    for (action, expected) in [
        (Action::Move { service: name("service:www"), to: None }, "vm:build moves from"),
        (stop("service:www"), "vm:build would stop, because it needs service:www"),
        (stop("clone:cache"), "clone:cache@iscsi2 stops on iscsi2"),
        (Action::Unstandby { node: name("iscsi3") }, "clone:cache@iscsi3 starts on iscsi3"),
        (Action::Maintenance { on: true }, "none is restarted"),
    ] {
        let fields = action.fields().into_iter().map(|(key, value)| (key.to_owned(), value));
        assert_eq!(Action::from_fields(&fields.collect()).as_ref(), Some(&action));
        let question = question(&state, &action);
        assert!(action.is_offered(&state) && question.contains(expected), "{question}");
    }
    assert!(!Action::Maintenance { on: false }.is_offered(&state));

    let details = |name| details::render(&state, name, None, &Permission::Off, now);
    let page = details("vm:build").unwrap();
    for part in ["Runs with <a href=\"service?name=service%3Awww\">", "has it now", "Prefers"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(details("clone:cache").unwrap().contains("clone:cache@iscsi3"));
    assert!(details("service:none").unwrap_err().contains("no such service"));
    let page = details::render(&state, "vm:build", None, &operator(), now).unwrap();
    assert!(page.contains("Unknown: the configuration cannot be read"), "{page}");
}

#[test]
fn a_promotable_clone_has_one_tile_with_its_roles() {
    use ::services::clones::ClonePolicy;
    use ::services::policy::Policy;
    use control::forecast::{Change, forecast};
    let mut state = crate::state::tests::scenes::with_clone();
    let mut change = |change: &dyn Fn(&ServiceView) -> Change| {
        let view = state.services().unwrap();
        let after = forecast(view, &[change(view)]).after;
        let events = state.update_services(NOW, Some(after));
        let page = shown(&state);
        let tile = parts(&page)[1].split("<li").find(|it| it.contains("<bdi>db<")).unwrap();
        assert!(!parts(&page)[1].contains("<h3><a href=\"service?name=clone%3Adb"), "{page}");
        (tile.to_owned(), Vec::from_iter(events.into_iter().map(|it| it.text)))
    };
    let (tile, events) = change(&|view| {
        let mut policy = view.services.policies().clone();
        let primary = Policy { with: Some("clone:db".to_owned()), ..Policy::default() };
        let primary = Some(("service:db".to_owned(), primary));
        policy.clones.insert("clone:db".to_owned(), ClonePolicy { primary, ..Default::default() });
        Change::Configure(Box::new(policy))
    });
    assert!(tile.contains("tile good") && tile.contains("primary: <bdi>iscsi"), "{tile}");
    assert!(tile.contains("secondary: <bdi>iscsi"), "{tile}");
    assert!(events.iter().any(|it| it.starts_with("service:db started")), "{events:?}");
    assert!(!events.iter().any(|it| it.contains("stopped: it starts by itself")), "{events:?}");
    let (tile, _) = change(&|_| Change::Standby(2, true));
    assert!(tile.contains("tile warning") && tile.contains("no secondary"), "{tile}");
}

#[test]
fn a_result_leaves_the_top_of_the_page() {
    let below_headline = |success: Option<bool>, age: i64| {
        let record = Entry {
            number: 1,
            question: 1,
            at: NOW - age,
            client: String::new(),
            action: Action::Restart { service: "x".to_owned() },
            result: success.map(|success| ActionResult { success, text: String::new() }),
        };
        let access = Permission::Operator(Session { ends: NOW, records: vec![record] });
        let mut state = ClusterState::default();
        let _ = state.update(NOW, picture(|_, _| {}), true);
        let page = render(&state, NOW, &TimeZone::UTC, Layout::Desk, &access);
        assert_eq!(page.matches("Restart x").count(), 1, "it is listed once: {page}");
        page.find("Restart x") < page.find("id=\"nodes\"")
    };
    assert!(below_headline(Some(true), 5) && !below_headline(Some(true), 60));
    assert!(below_headline(Some(false), 60) && !below_headline(Some(false), 600));
    assert!(below_headline(None, 600), "it still runs");
}

#[test]
fn a_first_start_needs_no_explanation() {
    let mut state = ClusterState::default();
    let _ = state.update(NOW, picture(|_, _| {}), true);
    let _ = state.update_services(NOW, Some(services(false)));
    let page = shown(&state);
    assert!(page.contains(" started<") && !page.contains("starts by itself"), "{page}");
}

#[test]
fn older_events_are_folded_and_older_versions_left_out() {
    let mut state = ClusterState::default();
    for version in 1..30 {
        let seen = picture(|status, nodes| {
            status.config_version = version;
            if version % 2 == 0 {
                loss(status, nodes);
            }
        });
        let _ = state.update(NOW, seen, version == 1);
    }
    let page = shown(&state);
    let (open, folded) =
        page.split_once("id=\"events\"").unwrap().1.split_once("<details").unwrap();
    assert_eq!(open.matches("<li").count(), OPEN_EVENTS, "{open}");
    assert!(open.contains("version 29 ") && !page.contains("version 28 "), "{page}");
    assert!(folded.contains("earlier events"), "{folded}");
}
