//! The processor time of the tools grows about linearly with the number of services. Only the
//! ratio between two sizes is compared, so the speed and the load of the machine do not matter.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::ldif::{Streams, to_ldif};
use crate::scratch::{LISTING1, Scratch, environment, run_tool};
use crate::{ccs, validate};

/// Ten times the services may cost this many times as much. Quadratic growth costs about 100.
const MAX_RATIO: u32 = 25;

fn processor_time(work: impl FnOnce()) -> Duration {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("it is positive");
    let start = now();
    work();
    now() - start
}

/// Times of `ccs_config_validate`, `confdb2ldif` and `ccs_tool addnode`.
fn times(services: u32) -> [Duration; 3] {
    let service = |n| format!("<service name=\"s{n}\" domain=\"d\" depend=\"s{}\"/>\n", n / 2);
    let services: String = (1..=services).map(service).collect();
    let domain = "<failoverdomains><failoverdomain name=\"d\"/></failoverdomains>";
    let scratch =
        Scratch::with(&LISTING1.replace("<rm/>", &format!("<rm>{domain}{services}</rm>")));
    let here = environment(&scratch);
    let arguments =
        vec!["confdb2ldif".into(), "dc=a".into(), "--from".into(), scratch.conf().into()];
    let mut streams = Streams { out: &mut Vec::new(), err: &mut Vec::new() };
    [
        processor_time(|| assert_eq!(run_tool(validate::run, &here, "-q").code, 0)),
        processor_time(|| assert_eq!(to_ldif(arguments, &mut streams), 0)),
        processor_time(|| assert_eq!(run_tool(ccs::run, &here, "addnode iscsi3 -n 3").code, 0)),
    ]
}

#[test]
#[ignore = "slow"]
fn ten_times_the_services_cost_about_ten_times_as_much() {
    let (small, large) = (times(300), times(3000));
    let is_linear = small.iter().zip(large).all(|(small, large)| large < *small * MAX_RATIO);
    assert!(is_linear, "300 services: {small:?}, 3000 services: {large:?}");
}
