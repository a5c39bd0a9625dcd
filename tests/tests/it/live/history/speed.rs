//! The time of a swap on three hosts, beside that of a synced write and of a round trip.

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

    fn millis(work: impl FnOnce()) -> f64 {
        std::thread::park_timeout(IDLE);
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
            (swap(None).expect("it is current"), [const { Vec::new() }; 3]);
        for _ in 0..SAMPLES {
            times[0].push(millis(|| stamp = swap(Some(stamp)).expect("nobody else swaps")));
            times[1].push(millis(|| write().expect("the lab owns it")));
            // A conflict passes the ring like a swap, and writes nothing.
            times[2].push(millis(|| assert!(matches!(swap(None), Err(Failure::Conflict(_))))));
        }
        let [swap, write, trip] = times.map(|mut samples| {
            samples.sort_by(f64::total_cmp);
            samples[SAMPLES / 2]
        });
        let ratio = swap / (write + trip);
        let medians = format!("swap {swap:.2} ms, synced write {write:.2} ms, trip {trip:.2} ms");
        let ratios = format!("{:.2} writes, {ratio:.2} times write and trip", swap / write);
        figure_of("register on three hosts with one disk", &format!("{medians}; {ratios}"));
    }
}
