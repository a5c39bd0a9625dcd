//! Entry point of `cluster-lease`, which only its systemd unit runs. See [`lease::guard`].

use std::process::ExitCode;

use lease::guard;
use lease::resource::Resource;
use runtime::host_paths::HostPaths;

const USAGE: &str = "\
Usage: cluster-lease hold|end ADDRESS|UNIT

Guards the lease of an address or a unit. rgmanager starts it as cluster-lease@.service.
";

fn main() -> ExitCode {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let words: Vec<_> = words.iter().map(|it| it.to_str().unwrap_or_default()).collect();
    let run_dir = HostPaths::of_process().run_dir;
    let failure = match (&words[..], words.get(1).and_then(|it| Resource::parse(it))) {
        (["hold", _], Some(resource)) => Some(guard::hold(&resource, &run_dir).to_string()),
        (["end", _], Some(resource)) => {
            guard::end(&resource, &run_dir).err().map(|it| it.to_string())
        }
        (["-h" | "--help"], _) => {
            print!("{USAGE}");
            None
        }
        (["-V" | "--version"], _) => {
            println!("cluster-lease {}", env!("CARGO_PKG_VERSION"));
            None
        }
        _ => {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    failure.map_or(ExitCode::SUCCESS, |why| {
        eprintln!("{why}");
        ExitCode::FAILURE
    })
}
