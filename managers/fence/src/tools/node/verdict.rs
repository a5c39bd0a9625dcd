//! The result of `fence_node --json` for programs.

use serde::{Deserialize, Serialize};

/// Value of the field `verdict`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FenceOutcome {
    Success,
    /// The devices reported success, but the node still runs: they control another machine.
    StillMember,
    /// The node has no fence devices.
    Undefined,
    /// The devices failed. Results of later releases count as that too.
    #[serde(other)]
    Failed,
}

impl FenceOutcome {
    /// Reads the output of a `fence_node --json` that has exited with an error.
    #[must_use]
    pub fn of_failure(output: &str) -> Self {
        #[derive(Deserialize)]
        struct Output {
            verdict: FenceOutcome,
        }
        serde_json::from_str(output).map_or(Self::Failed, |output: Output| output.verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::FenceOutcome;

    #[test]
    fn only_the_verdict_of_an_output_counts() {
        for (output, expected) in [
            (r#"{"verdict":"still_member","result":"failed"}"#, FenceOutcome::StillMember),
            (r#"{"verdict":"new_kind","result":"other words"}"#, FenceOutcome::Failed),
            ("", FenceOutcome::Failed),
        ] {
            assert_eq!(FenceOutcome::of_failure(output), expected, "{output}");
        }
    }
}
