use client::PeerPath;

use super::*;

/// A link that works in both directions.
fn link(number: u32, node: u32) -> Link {
    let path =
        PeerPath { node, answers: true, copies: false, unheard: false, fits: 1500, hears: true };
    let trip = Some(Duration::from_micros(u64::from(100 * node)));
    let (here, there) = (None, None);
    Link {
        number,
        way: path,
        here,
        there,
        carries: number == 0,
        lost: 0,
        trip,
        since: 9,
        outages: 0,
        dead: false,
        via: None,
    }
}

fn report(node: u32, links: Option<Vec<Link>>) -> NodeLinks {
    NodeLinks { node, release: None, able: true, links }
}

/// A link over which the node does not answer.
fn unanswered(mut link: Link) -> Link {
    link.way.answers = false;
    link
}

/// A link over which no packets of the node arrive.
fn silent(mut link: Link) -> Link {
    link.way.hears = false;
    link
}

#[test]
fn both_ends_become_one_row_and_faults_come_first() {
    let lossy = Link { lost: 30, ..link(1, 2) };
    let nodes = [
        report(1, Some(vec![link(0, 2), link(0, 3), lossy, silent(link(1, 3))])),
        report(2, Some(vec![link(0, 1), link(0, 3), link(1, 1)])),
        report(3, Some(vec![link(0, 1), link(0, 2), unanswered(link(1, 1))])),
    ];
    let links = Links::of(&nodes);
    let rows: Vec<_> = links.pairs.iter().map(|it| (it.link, it.nodes, it.state)).collect();
    let expected = [
        (1, [1, 3], State::OneWay(3)),
        (1, [1, 2], State::Up),
        (0, [1, 2], State::Up),
        (0, [1, 3], State::Up),
        (0, [2, 3], State::Up),
    ];
    assert_eq!(rows, expected);
    let lossy = &links.pairs[1];
    assert_eq!((lossy.lost, lossy.trip), (30, Some(Duration::from_micros(200))));
}

#[test]
fn a_relay_is_shown_with_its_pair() {
    let broken = Link { via: Some(1), ..unanswered(link(0, 3)) };
    let links = Links::of(&[report(2, Some(vec![broken])), report(3, Some(vec![link(0, 2)]))]);
    assert_eq!((links.pairs[0].state, links.pairs[0].via), (State::OneWay(2), Some(1)));
}

#[test]
fn one_report_is_enough_for_a_link() {
    let first = vec![unanswered(link(0, 2)), link(0, 3), silent(unanswered(link(0, 4)))];
    let nodes = [report(1, Some(first)), report(2, None), report(3, None)];
    let links = Links::of(&nodes);
    let rows: Vec<_> = links.pairs.iter().map(|it| (it.nodes, it.state)).collect();
    assert_eq!(rows, [([1, 2], State::OneWay(1)), ([1, 3], State::Up)]);
    assert_eq!((links.unreported, links.absent), (vec![[2, 3]], vec![4]));
}
