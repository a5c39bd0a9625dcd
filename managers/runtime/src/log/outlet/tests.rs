use std::sync::mpsc::channel;
use std::time::Instant;

use super::*;

#[test]
fn a_hung_destination_delays_the_caller_once() {
    let (resume, hung) = channel::<()>();
    let (to, written) = channel();
    let write = move |line: &[u8]| {
        // The first write hangs until the test ends it.
        let _ = hung.recv();
        to.send(line.to_vec()).unwrap();
    };
    let mut outlet = Outlet::new(write).unwrap();
    let began = Instant::now();
    for _ in 0..QUEUE * 2 {
        outlet.write_all(b"line\n").unwrap();
    }
    assert!(began.elapsed() < MAX_DELAY * 10, "{:?}", began.elapsed());
    assert!(written.try_recv().is_err());
    drop(resume);
    // One line was being written, and the queue was full.
    drop(outlet);
    assert_eq!(written.iter().count(), QUEUE + 1);
}

#[test]
fn a_line_is_written_when_the_call_returns() {
    let (to, written) = channel();
    let mut outlet = Outlet::new(move |line: &[u8]| to.send(line.to_vec()).unwrap()).unwrap();
    outlet.write_all(b"one\n").unwrap();
    assert_eq!(written.try_recv().unwrap(), b"one\n");
}

#[test]
fn lines_in_bulk_wait_only_for_the_last_one() {
    let (release, blocked) = channel::<()>();
    let outlet = Outlet::new(move |_| while blocked.recv().is_ok() {}).unwrap();
    in_bulk(&[false, false, true], |is_last| {
        outlet.clone().write_all(b"line").unwrap();
        assert_eq!(outlet.hangs.load(Ordering::Relaxed), *is_last);
    });
    drop(release);
}
