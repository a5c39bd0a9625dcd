//! Fence agent for the simulated power switch of the demonstration. It reads its options from
//! stdin, like the agents of real devices, and confirms that it has switched a host off only if
//! none of its processes is left.

use std::io::Read;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::host;

pub(crate) const AGENT: &str = "fence_failover";

/// Environment variable with the directory of all hosts.
pub(crate) const HOSTS: &str = "FAILOVER_HOSTS";

const METADATA: &str = "\
<?xml version=\"1.0\"?>
<resource-agent name=\"fence_failover\" shortdesc=\"Power switch of the demonstration\">
  <longdesc>Ends all processes of a host at once.</longdesc>
  <parameters>
    <parameter name=\"port\" required=\"1\"><content type=\"string\"/></parameter>
  </parameters>
  <actions><action name=\"off\"/><action name=\"status\"/><action name=\"metadata\"/></actions>
</resource-agent>
";

pub(crate) fn main() -> ExitCode {
    if std::env::args().any(|word| word == "metadata") {
        print!("{METADATA}");
        return ExitCode::SUCCESS;
    }
    match act() {
        Ok((output, status)) => {
            println!("{output}");
            ExitCode::from(status)
        }
        Err(why) => {
            eprintln!("ERROR: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the requested action. Returns the output and the exit status.
fn act() -> Result<(&'static str, u8), String> {
    let mut input = String::new();
    std::io::stdin().read_to_string(&mut input).map_err(|why| why.to_string())?;
    let value = |name: &str| {
        let mut pairs = input.lines().filter_map(|line| line.split_once('='));
        pairs.find(|(key, _)| key.trim() == name).map(|(_, value)| value.trim().to_owned())
    };
    let hosts = std::env::var_os(HOSTS).map(PathBuf::from).ok_or("FAILOVER_HOSTS is not set")?;
    let dir = hosts.join(value("port").ok_or("port is missing")?);
    match value("action").as_deref() {
        // Fence agents switch off by default.
        None | Some("off") => {
            host::power_off(&dir).map_err(|why| why.to_string())?;
            Ok(("Success: Powered OFF", 0))
        }
        Some("status" | "monitor") if !host::has_power(&dir) => Ok(("Status: OFF", 2)),
        Some("status" | "monitor") => Ok(("Status: ON", 0)),
        Some(other) => Err(format!("unsupported action {other}")),
    }
}
