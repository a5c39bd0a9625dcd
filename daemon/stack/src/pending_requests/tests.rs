use super::super::command::SessionId;
use super::*;

fn request(number: u64) -> RequestId {
    RequestId { session: SessionId(1), number }
}

fn pending(requests: &[&'static str]) -> PendingRequests<&'static str> {
    let mut all = PendingRequests::default();
    for (message, number) in requests.iter().zip(1..) {
        all.add(*message, request(number));
    }
    all
}

#[test]
fn each_delivered_message_is_matched_to_its_request() {
    let mut requests = pending(&["one", "two", "two"]);
    assert_eq!(requests.returned(&"of its own accord"), Returned::default());
    for (message, number) in [("one", 1), ("two", 2), ("two", 3)] {
        let found = requests.returned(&message);
        assert_eq!(found, Returned { request: Some(request(number)), lost: Vec::new() });
    }
    assert_eq!(requests.returned(&"two"), Returned::default());
}

#[test]
fn a_request_overtaken_by_a_later_message_is_lost() {
    let mut requests = pending(&["lost", "also lost", "here", "on its way"]);
    let found = requests.returned(&"here");
    assert_eq!(found, Returned { request: Some(request(3)), lost: vec![request(1), request(2)] });
    assert_eq!(requests.give_up().collect::<Vec<_>>(), [request(4)]);
    assert_eq!(requests.give_up().next(), None);
}

#[test]
fn the_number_of_pending_requests_is_limited() {
    let mut requests = PendingRequests::default();
    while !requests.is_full() {
        requests.add("", request(0));
    }
    assert_eq!(requests.give_up().count(), MAX_REQUESTS);
}
