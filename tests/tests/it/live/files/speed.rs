//! Time and memory of pushes from one node to two, beside `rsync` to two copies. Runs only on
//! request: `FILES` is the number of files.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use lab::programs;

use super::super::{figure, figure_of};
use super::Hosts;

/// Number of files in each directory, and their size in bytes.
const PER_DIRECTORY: usize = 100;
const SIZE: usize = 2048;

const RUNS: usize = 5;

/// Copies the tree to two directories at the same time.
const RSYNC: &str =
    "rsync -aHAX --delete \"$0\" one/ & rsync -aHAX --delete \"$0\" two/ && wait $!";

/// Peak memory of a process in MB.
fn peak(process: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let size = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    size.expect("the kernel reports the memory") / 1024
}

/// Elapsed time and processor time.
type Cost = [Duration; 2];

/// Processor time of a process and its children that have ended.
fn processor_time(process: &str) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("it runs");
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(4);
    Duration::from_millis(10 * fields.map(|it| it.parse::<u64>().expect("ticks")).sum::<u64>())
}

fn print(what: &str, costs: &[Cost]) {
    for (index, kind) in ["elapsed", "processor"].iter().enumerate() {
        figure(&format!("{what}, {kind}"), &costs.iter().map(|it| it[index]).collect::<Vec<_>>());
    }
}

impl Hosts {
    /// Processor time of all commands so far, and of the three daemons.
    fn processor_time(&self) -> Duration {
        let daemons = self.daemons.iter().flatten().map(|it| it.pid().to_string());
        daemons.chain(["self".to_owned()]).map(|it| processor_time(&it)).sum()
    }

    /// Runs a program on the first host, without a time limit.
    fn time(&self, program: &str, arguments: &[&str]) -> Cost {
        let mut command = Command::new(program);
        self.lab.home(0).settle(&mut command);
        command.args(arguments).current_dir(self.files.path());
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let (start, used) = (Instant::now(), self.processor_time());
        let status = self.lab.spawn(0, &mut command).wait(None).expect("the test owns it");
        let took = [start.elapsed(), self.processor_time() - used];
        assert!(status.is_some_and(|status| status.success()), "{program} {arguments:?}");
        took
    }
}

#[test]
#[ignore = "root"]
fn pushes_beside_rsync() {
    let count: usize =
        std::env::var("FILES").map_or(20_000, |it| it.parse().expect("FILES is a number"));
    // With `host`, a daemon that starts lists all packages and units of the machine.
    let without_host =
        |conf: String| conf.lines().filter(|it| !it.starts_with("<host>")).collect::<String>();
    let mut hosts = Hosts::start_with(without_host);
    // The push has to read the files itself.
    drop(hosts.daemons[0].take());
    for number in 0..count {
        let directory = hosts.file(0, &format!("{:04}", number / PER_DIRECTORY));
        fs::create_dir_all(&directory).expect("the directory is ours");
        let text = format!("line of file {number}\n").repeat(SIZE / 10);
        fs::write(directory.join(number.to_string()), &text[..SIZE]).expect("there is space");
    }
    let (tree, programs) = (hosts.file(0, "").display().to_string(), programs());
    hosts.time("sync", &["-f", &tree]);
    print(
        "first copy, rsync",
        &[hosts.time("sh", &["-c", &format!("{RSYNC} && sync -f one"), &tree])],
    );
    let (program, began, used) =
        (programs.join("cluster-files"), Instant::now(), hosts.processor_time());
    let program = program.to_str().expect("the path is text");
    hosts.spawn_daemon(0, &programs);
    hosts.until(0, "cluster-files log", |ran| ran.code == Some(0));
    hosts.time(program, &["push"]);
    print("first copy, push", &[[began.elapsed(), hosts.processor_time() - used]]);
    let (file, mut times) =
        (hosts.file(0, "0000/0").display().to_string(), [const { Vec::new() }; 4]);
    hosts.time(program, &["status"]);
    for run in 0..RUNS {
        hosts.write(0, "0000/0", &format!("all {run}"));
        times[0].push(hosts.time("sh", &["-c", RSYNC, &tree]));
        times[1].push(hosts.time(program, &["push"]));
        hosts.write(0, "0000/0", &format!("named {run}"));
        times[2].push(hosts.time(program, &["push", &file]));
        // The lower bound for a push without names: one stat(2) for each file.
        times[3].push(hosts.time("find", &[&tree, "-size", "+1G"]));
    }
    let names = ["one file, rsync", "one file, push", "one file, push FILE", "all inodes, find"];
    for (name, times) in names.iter().zip(&times) {
        print(name, times);
    }
    let peaks: Vec<u64> = hosts.daemons.iter().flatten().map(|it| peak(it.pid())).collect();
    figure_of("peak memory", &format!("{peaks:?} MB"));
    assert!(count > 200_000 || peaks.iter().all(|peak| *peak < 150), "{peaks:?}");
}
