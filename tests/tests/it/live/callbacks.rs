//! C programs that send many messages from a callback, as file systems and lock managers do when a
//! node returns. They cannot read events at that time.

use lab::{Lab, Setup};

use super::LISTING1;
use super::cman::{begin, compiled, output, until};

#[test]
#[ignore = "root"]
fn programs_can_send_any_amount_from_a_callback() {
    let mut lab = Lab::new(&Setup::new(LISTING1, 2));
    let program = compiled(&lab, "callback");
    lab.start_all();
    let file = lab.scratch().join("receiver");
    // Large messages, many small ones, and one that is sent in fragments.
    for (count, size) in [(11, 1 << 20), (3000, 2000), (40_000, 100), (3, 4_000_000)] {
        let line = format!("{program} 2 {count} {size}");
        begin(&lab, 1, &line, &file);
        let sent = output(&lab, 0, &line);
        let others = "others: 2 members, flow control 0, quorate 1, node 1\n";
        let all = format!("{count} updates in order, ");
        let rest = sent.strip_prefix(others);
        assert!(rest.is_some_and(|rest| rest.starts_with(&all)), "{sent}{}", lab.log(0));
        until(&lab, &file, &all);
    }
}
