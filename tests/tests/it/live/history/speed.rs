//! The time of a swap on three hosts, beside that of a synced write and of a round trip.
//!
//! The limit is twice their sum. The hosts share one disk, which the three writes of a swap load.

mod long {
    use std::fs::File;
    use std::os::unix::fs::FileExt;
    use std::time::{Duration, Instant};

    use client::register::Failure;
    use lab::{Lab, Setup, TIMEOUT};

    use crate::live::{THREE, figure_of};

    const SAMPLES: usize = 200;

    /// Time before each sample, in which the hosts mirror their last write.
    const IDLE: Duration = Duration::from_millis(20);

    fn millis(idle: Duration, work: impl FnOnce()) -> f64 {
        std::thread::park_timeout(idle);
        let began = Instant::now();
        work();
        began.elapsed().as_secs_f64() * 1000.0
    }

    #[test]
    #[ignore = "root"]
    fn a_swap_is_measured_against_a_synced_write_and_a_round_trip() {
        let mut lab = Lab::new(&Setup::new(THREE, 3));
        lab.start_all();
        lab.agree(&[0, 1, 2]);
        let mut daemon = lab.connect(0).expect("it runs");
        daemon.found_register().expect("it runs");
        let (end, mut view) = (Instant::now() + TIMEOUT, daemon.register("").expect("it runs"));
        while !view.is_current() {
            assert!(Instant::now() < end, "{view:?}");
            view = daemon.next_register("", view.serial).expect("it runs");
        }
        let mut swap =
            |expected| daemon.swap("key", expected, Some(vec![7; 100].into())).expect("it runs");
        let file = File::create(lab.home(0).dir().join("lib/probe")).expect("the lab owns it");
        let write = || file.write_all_at(&[7; 512], 0).and_then(|()| file.sync_data());
        let (mut stamp, mut times) =
            (swap(None).expect("it is current"), [const { Vec::new() }; 4]);
        for _ in 0..SAMPLES {
            // The second swap waits for the mirror of the first one.
            for (at, idle) in [(0, IDLE), (3, Duration::ZERO)] {
                times[at].push(millis(idle, || stamp = swap(Some(stamp)).expect("it is alone")));
            }
            times[1].push(millis(IDLE, || write().expect("the lab owns it")));
            // A conflict passes the ring like a swap, and writes nothing.
            times[2]
                .push(millis(IDLE, || assert!(matches!(swap(None), Err(Failure::Conflict(_))))));
        }
        let [swap, write, trip, next] = times.map(|mut samples| {
            samples.sort_by(f64::total_cmp);
            samples[SAMPLES / 2]
        });
        figure_of("register, floor", &format!("synced write {write:.2} ms, trip {trip:.2} ms"));
        for (what, time) in [("register, swap", swap), ("register, swap behind another", next)] {
            let ratio = time / (write + trip);
            figure_of(what, &format!("{time:.2} ms, {ratio:.2} times write and trip (limit 2)"));
        }
        // A debug build measures its own processor time.
        assert!(lab::programs().ends_with("debug") || swap <= 2.0 * (write + trip));
    }
}
