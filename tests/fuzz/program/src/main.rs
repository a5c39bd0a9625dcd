//! Runs the fuzz target that `FUZZ_TARGET` names with libFuzzer.
#![no_main]

use std::sync::LazyLock;

use fuzz::Target;

static TARGET: LazyLock<&Target> = LazyLock::new(fuzz::select_or_write_seeds);

libfuzzer_sys::fuzz_target!(init: LazyLock::force(&TARGET), |data: &[u8]| {
    (TARGET.run)(data);
});
