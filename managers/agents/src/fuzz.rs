//! Entry points for the fuzz targets.

use crate::Call;
use crate::secrets::Secrets;

/// Hides the secrets of a call in an output whose middle was dropped.
#[must_use]
pub fn hide_secrets(call: &Call, [mut head, mut tail]: [Vec<u8>; 2]) -> [Vec<u8>; 2] {
    let secrets = Secrets::of(call, "");
    secrets.trim_at_gap(&mut head, &mut tail);
    [head, tail].map(|part| secrets.hide(&part))
}
