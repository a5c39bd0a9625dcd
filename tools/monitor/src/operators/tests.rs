use super::*;
use crate::action::Action;

const SECOND: Duration = Duration::from_secs(1);

/// The record of a restart.
fn restart(name: &str) -> Entry {
    let action = Action::Restart { service: name.to_owned() };
    Entry { number: 0, question: 0, at: 5, client: "a".to_owned(), action, result: None }
}

#[test]
fn each_wrong_password_doubles_the_delay_of_its_client_only() {
    let (mut operators, now) = (Sessions::default(), Instant::now());
    for seconds in [1, 2, 4, 8] {
        assert_eq!(operators.may_try(None, "a", now), Ok(()));
        operators.wrong_password(None, "a", now);
        assert_eq!(operators.may_try(None, "a", now), Err(seconds * SECOND));
        assert_eq!(operators.may_try(None, "b", now), Ok(()));
        // The next attempt is at the same time, so that only the last delay counts.
        operators.failures.iter_mut().for_each(|(at, _)| *at = now - seconds * SECOND);
    }
    operators.log_in("t".to_owned(), "a", now);
    assert_eq!(operators.may_try(None, "a", now), Ok(()), "a log-in clears its failures");
}

#[test]
fn wrong_passwords_of_all_clients_are_limited_for_a_while() {
    let (mut operators, now) = (Sessions::default(), Instant::now());
    for client in 0..MAX_FAILURES {
        assert_eq!(operators.may_try(None, "b", now), Ok(()));
        operators.wrong_password(None, &client.to_string(), now);
    }
    assert_eq!(operators.may_try(None, "b", now), Err(WINDOW));
    assert_eq!(operators.may_try(None, "b", now + WINDOW), Ok(()));
    assert!(operators.failures.is_empty());
}

#[test]
fn one_client_alone_does_not_lock_out_the_others() {
    let (mut operators, mut now) = (Sessions::default(), Instant::now());
    for _ in 0..100 {
        match operators.may_try(None, "a", now) {
            Ok(()) => operators.wrong_password(None, "a", now),
            Err(wait) => now += wait,
        }
        assert_eq!(operators.may_try(None, "b", now), Ok(()));
    }
}

#[test]
fn sessions_end_after_a_time_without_actions_and_are_limited() {
    let (mut operators, now) = (Sessions::default(), Instant::now());
    operators.log_in("t".to_owned(), "a", now);
    let later = now + SESSION_TIMEOUT - SECOND;
    assert_eq!(operators.remaining("t", later), Some(SECOND));
    assert_eq!(operators.begin("t", restart("x"), later), Ok(1));
    assert_eq!(operators.remaining("t", later), Some(SESSION_TIMEOUT));
    assert_eq!(operators.remaining("t", later + SESSION_TIMEOUT), None);
    for number in 0..MAX_SESSIONS {
        operators.log_in(number.to_string(), "b", later + SECOND);
    }
    assert_eq!(operators.sessions.len(), MAX_SESSIONS);
    assert_eq!(operators.remaining("t", later), None, "the oldest one has ended");
    assert!(operators.log_out("3") && !operators.log_out("3"));
    operators.log_all_out();
    assert_eq!(operators.remaining("4", later), None);
}

#[test]
fn an_action_runs_once_at_a_time() {
    let (mut operators, now) = (Sessions::default(), Instant::now());
    let begin = |operators: &mut Sessions, name: &str| {
        let question = i64::try_from(operators.last_number).expect("it is small");
        operators.begin("t", Entry { question, ..restart(name) }, now)
    };
    assert_eq!(begin(&mut operators, "first"), Ok(1));
    assert_eq!(begin(&mut operators, "first"), Err(Busy::SameAction));
    let done = || ActionResult { success: true, text: "Success".to_owned() };
    for number in 2..50 {
        assert_eq!(begin(&mut operators, "other"), Ok(number));
        operators.end(number, done(), 6);
    }
    assert_eq!(operators.records().count(), MAX_RECORDS);
    operators.end(1, done(), 7);
    let repeated = operators.begin("t", restart("first"), now);
    assert_eq!(repeated, Err(Busy::SameAction), "the form of a finished action has arrived again");
    let last = operators.records().last().expect("there are some");
    assert_eq!((last.number, last.at, last.result.as_ref()), (1, 7, Some(&done())), "it was kept");
    for name in 0..MAX_RUNNING {
        assert!(begin(&mut operators, &name.to_string()).is_ok());
    }
    assert_eq!(begin(&mut operators, "more"), Err(Busy::TooManyActions));
}

#[test]
fn a_local_user_locks_out_only_itself() {
    let (mut operators, now) = (Sessions::default(), Instant::now());
    let (web_server, attacker) = (Some(900), Some(65534));
    let mut guesses = |caller, user: &dyn Fn(u32) -> Option<u32>| {
        let guess = |number: &u32| {
            let client = client_of_user(&format!("invented {number}"), user(*number));
            let may = operators.may_try(caller, &client, now).is_ok();
            may.then(|| operators.wrong_password(caller, &client, now)).is_some()
        };
        (0..1000).filter(guess).count()
    };
    assert_eq!(guesses(web_server, &|_| attacker), MAX_FAILURES);
    assert_eq!(guesses(attacker, &Some), MAX_CALLER_FAILURES);
    let operator = client_of_user("127.0.0.1", Some(0));
    assert_eq!(operators.may_try(web_server, &operator, now), Ok(()));
}
