use super::*;
use crate::cluster::edit::tests::{editor, with, words};

fn www() -> Parts {
    Parts { ip: words("10.0.0.1/24"), systemd: words("nginx"), ..Parts::default() }
}

const ADDED: &str = "  <rm>
    <service name=\"www\">
      <ip address=\"10.0.0.1/24\"/>
      <systemd unit=\"nginx\"/>
    </service>
  </rm>
</cluster>";

fn with_service() -> Editor {
    let mut editor = editor();
    add(&mut editor, "www", &www()).expect("valid");
    editor
}

#[test]
fn smallest_service_has_an_address_and_a_unit() {
    assert_eq!(with_service().text(), with("</cluster>", ADDED));
}

#[test]
fn a_ready_command_needs_a_standby() {
    let (mut editor, ready) = (editor(), Some("nginx -t".to_owned()));
    let parts = Parts { systemd: words("nginx"), ready, ..Parts::default() };
    add(&mut editor, "www", &parts).expect("valid");
    assert!(editor.text().contains("<service name=\"www\" ready=\"nginx -t\">"));
    let parts = Parts { systemd: words("cache"), ..parts };
    let refused = add_clone(&mut editor, "web", &parts, false).expect_err("it would never run");
    assert!(refused.what.contains("has no standby"), "{refused:?}");
}

#[test]
fn preferred_nodes_become_a_failover_domain_of_the_service() {
    let mut editor = with_service();
    let only = Parts { only: words("b a"), recovery: Some("relocate".into()), ..Parts::default() };
    let service = change(&mut editor, "www", &only, false, &[]).expect("valid");
    let domain =
        "      <failoverdomain name=\"www\" ordered=\"1\" restricted=\"1\" nofailback=\"1\">
        <failoverdomainnode name=\"b\" priority=\"1\"/>
        <failoverdomainnode name=\"a\" priority=\"2\"/>
      </failoverdomain>\n";
    assert!(editor.text().contains(domain), "{}", editor.text());
    let policy = "<service name=\"www\" recovery=\"relocate\" domain=\"www\">";
    assert!(editor.text().contains(policy), "{}", editor.text());
    assert_eq!(
        restricted_to(editor.tree(), service.require(editor.tree()).unwrap()),
        Some(words("b a"))
    );
    assert_eq!(editor.new_problems().iter().find(|it| it.path.contains("rm")), None);
    remove(&mut editor, &service).expect("it exists");
    assert!(!editor.text().contains("www"), "{}", editor.text());
}

#[test]
fn an_empty_list_of_nodes_removes_the_preference() {
    let mut editor = with_service();
    for nodes in ["a", ""] {
        let parts = Parts { prefer: vec![nodes.to_owned()], ..Parts::default() };
        change(&mut editor, "www", &parts, false, &[]).expect("valid");
    }
    let after = editor.text();
    assert!(!after.contains("domain=") && !after.contains("<failoverdomain "), "{after}");
    assert!(after.contains("<service name=\"www\">"), "{after}");
}

#[test]
fn an_agent_without_a_name_is_listed_by_its_type() {
    let mut editor = editor();
    let dummy = words("ocf:type=heartbeat:Dummy,state=/run/db.state");
    let service = add(&mut editor, "db", &Parts { resource: dummy, ..Parts::default() });
    let object = service.expect("valid").require(editor.tree()).expect("it exists");
    let [agent] = editor.tree().children(object) else { panic!("{}", editor.text()) };
    assert_eq!(identity(editor.tree(), *agent), "heartbeat:Dummy");
}

#[test]
fn change_updates_adds_and_removes_resources() {
    let mut editor = with_service();
    let edit = |editor: &mut Editor, parts: Parts, also: bool, without: &str| {
        change(editor, "service:www", &parts, also, &words(without)).map(drop)
    };
    let ip = |text: &str| Parts { ip: words(text), ..Parts::default() };
    edit(&mut editor, ip("10.0.0.2/24"), false, "").expect("valid");
    assert_eq!(editor.text(), with("</cluster>", &ADDED.replace("0.1/", "0.2/")));
    edit(&mut editor, ip("10.0.0.3/24"), true, "").expect("valid");
    let Finding { what, .. } =
        edit(&mut editor, ip("10.0.0.4"), false, "").expect_err("which one?");
    assert_eq!(what, "the service has ip:10.0.0.2/24 and ip:10.0.0.3/24");
    let Finding { what, .. } =
        edit(&mut editor, Parts::default(), false, "ip").expect_err("which one?");
    assert_eq!(what, "the service has 2 resources that match ip");
    edit(&mut editor, ip("10.0.0.1/24"), false, "ip:10.0.0.2").expect("valid");
    edit(&mut editor, Parts::default(), false, "ip:10.0.0.3 systemd").expect("valid");
    let link = Parts { resource: words("ip:monitor_link=0"), ..Parts::default() };
    edit(&mut editor, link, false, "").expect("valid");
    let left =
        "<service name=\"www\">\n      <ip address=\"10.0.0.1/24\" monitor_link=\"0\"/>\n    </";
    assert!(editor.text().contains(left), "{}", editor.text());
}

#[test]
fn names_are_made_up_and_unique() {
    let mut editor = with_service();
    let disks = "/dev/vdb1:/srv/www:ext4 /dev/vdc1:/srv-www";
    let parts = Parts { fs: words(disks), script: words("/etc/init.d/named"), ..Parts::default() };
    add(&mut editor, "files", &parts).expect("valid");
    for name in ["fs name=\"srv-www\"", "fs name=\"srv-www-2\"", "script name=\"named\""] {
        assert!(editor.text().contains(name), "{name}: {}", editor.text());
    }
}

#[test]
fn virtual_machine_is_a_service_itself() {
    let mut editor = editor();
    let parts = Parts { resource: words("vm:xmlfile=/srv/guest.xml"), ..Parts::default() };
    let service = add(&mut editor, "guest", &parts).expect("valid");
    assert_eq!(service.id(), "vm:guest");
    let machine = "\n    <vm name=\"guest\" xmlfile=\"/srv/guest.xml\"/>\n";
    assert!(editor.text().contains(machine), "{}", editor.text());
}

#[test]
fn mistakes_are_refused_with_cause_and_remedy() {
    let none = Parts::default;
    let same = || Parts { ip: words("10.0.0.1"), ..none() };
    let unit = || Parts { systemd: words("nginx.service"), ..none() };
    let nowhere = || Parts { prefer: words("c"), ..www() };
    for (name, parts, what, remedy) in [
        ("www", www(), "there is already a service www", "cluster service change www"),
        ("x", none(), "x has no resources", "--ip, --fs, --systemd"),
        ("x", same(), "ip 10.0.0.1 is already used by service:www", "choose another one"),
        ("x", unit(), "systemd nginx.service is already used by service:www", "another"),
        ("x", nowhere(), "there is no node c", "the nodes are a and b"),
    ] {
        let Finding { what: cause, remedy: hint, .. } =
            add(&mut with_service(), name, &parts).expect_err(what);
        assert!(cause == what && hint.contains(remedy), "{cause}: {hint}");
    }
    let Finding { what: cause, remedy: hint, .. } =
        change(&mut with_service(), "wwww", &none(), false, &[]).expect_err("typo");
    assert_eq!((cause.as_str(), hint.as_str()), ("there is no service wwww", "did you mean www?"));
    let mut editor = with_service();
    let depends = Parts { attributes: words("depend=service:www"), script: words("/x"), ..none() };
    add(&mut editor, "app", &depends).expect("valid");
    let Finding { what: cause, remedy: hint, .. } =
        remove(&mut editor, &Service::parse("www")).expect_err("it is needed");
    assert_eq!(cause, "app depends on service:www");
    assert!(hint.contains("cluster service change app depend="), "{hint}");
    let again = Parts { attributes: words("depend="), ..none() };
    change(&mut editor, "app", &again, false, &[]).expect("as the remedy says");
    remove(&mut editor, &Service::parse("www")).expect("nothing depends on it");
}

#[test]
fn services_run_together_or_apart_until_an_empty_name_is_given() {
    let mut editor = with_service();
    let add_script = |editor: &mut Editor, name: &str, parts: Parts| {
        let script = vec![format!("/etc/{name}")];
        add(editor, name, &Parts { script, ..parts }).map(drop)
    };
    let with = |name: &str| Parts { with: Some(name.to_owned()), ..Parts::default() };
    let apart = |names: &str| Parts {
        apart_from: names.split(',').map(str::to_owned).collect(),
        ..Parts::default()
    };
    add_script(&mut editor, "app", with("www")).expect("valid");
    add_script(&mut editor, "test", apart("www,service:app")).expect("valid");
    let text = editor.text();
    assert!(text.contains("<service name=\"app\" with=\"service:www\">"), "{text}");
    assert!(text.contains("apart_from=\"service:www,service:app\""), "{text}");
    assert_eq!(editor.new_problems().iter().find(|it| it.path.contains("rm")), None);
    let Finding { what: cause, remedy: hint, .. } =
        change(&mut editor, "app", &with("wwww"), false, &[]).expect_err("typo");
    assert_eq!((cause.as_str(), hint.as_str()), ("there is no service wwww", "did you mean www?"));
    for (cause, remedy, parts) in [
        ("app runs with service:www", "app --with \"\"", with("")),
        ("test runs apart from service:www", "test --apart-from service:app", apart("service:app")),
    ] {
        let Finding { what, remedy: hint, .. } =
            remove(&mut editor, &Service::parse("www")).expect_err(cause);
        assert!(what == cause && hint.ends_with(remedy), "{what}: {hint}");
        let name = cause.split(' ').next().expect("it has words");
        change(&mut editor, name, &parts, false, &[]).expect("as the remedy says");
    }
    remove(&mut editor, &Service::parse("www")).expect("no other service names it");
}

#[test]
fn a_clone_is_changed_named_and_removed_by_its_name() {
    let mut editor = with_service();
    let agent = Parts { resource: words("ocf:type=test:db"), ..Parts::default() };
    assert!(add_clone(&mut editor, "www", &agent, false).is_err(), "a service has this name");
    add_clone(&mut editor, "db", &agent, true).expect("valid");
    assert!(add(&mut editor, "db", &agent).is_err(), "the primary has this name");
    let only = Parts { only: words("a"), ..Parts::default() };
    let clone = change(&mut editor, "db", &only, false, &[]).expect("valid");
    assert!(editor.text().contains("<clone name=\"db\" promotable=\"1\" domain=\"db\">"));
    for (name, id) in [("db", "service:db"), ("clone:db", "clone:db")] {
        let with = Parts { with: Some(name.to_owned()), ..Parts::default() };
        change(&mut editor, "www", &with, false, &[]).expect("valid");
        let refused = remove(&mut editor, &clone).expect_err("it is needed");
        assert_eq!(refused.what, format!("www runs with {id}"));
    }
}

#[test]
fn resources_start_on_top_of_drbd() {
    let mut editor = editor();
    let (fs, resource) = (words("/dev/drbd0:/srv"), words("drbd:resource=r0"));
    add(&mut editor, "data", &Parts { fs, resource, ..Parts::default() }).expect("valid");
    change(&mut editor, "data", &www(), false, &[]).expect("valid");
    let inner = find(editor.tree(), "cluster.rm.service.drbd").into_iter();
    let inner = inner.flat_map(|drbd| editor.tree().children(drbd));
    let kinds: Vec<&str> = inner.map(|it| editor.tree().name(*it)).collect();
    assert_eq!(kinds, ["fs", "ip", "systemd"]);
}

#[test]
fn failback_and_the_status_interval_are_options() {
    let mut editor = with_service();
    let alone = Parts { failback: true, ..Parts::default() };
    assert!(change(&mut editor, "www", &alone, false, &[]).is_err());
    for interval in ["10", "2m"] {
        let status_interval = Some(interval.to_owned());
        let parts = Parts { prefer: words("b a"), status_interval, ..alone.clone() };
        change(&mut editor, "www", &parts, false, &[]).expect("valid");
    }
    let text = editor.text();
    assert!(text.contains("nofailback=\"0\""), "{text}");
    let action = "<action name=\"status\" depth=\"*\" interval=\"2m\"/>";
    assert_eq!([action, "<action"].map(|it| text.matches(it).count()), [2, 2], "{text}");
    assert_eq!(editor.new_problems().iter().find(|it| it.path.contains("rm")), None);
}

#[test]
fn a_name_with_a_blank_at_its_end_is_refused() {
    let refusal = add(&mut editor(), "www ", &www()).unwrap_err();
    assert_eq!(refusal.what, "the name 'www ' begins or ends with a blank");
}
