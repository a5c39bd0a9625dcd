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
            verdict: Option<FenceOutcome>,
            result: String,
        }
        match serde_json::from_str(output) {
            Ok(Output { verdict: Some(verdict), .. }) => verdict,
            // Releases before 0.5 have one word for each other failure.
            Ok(Output { result, .. }) => match result.as_str() {
                "failed" => Self::Failed,
                "undefined" => Self::Undefined,
                _ => Self::StillMember,
            },
            Err(_) => Self::Failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::FenceOutcome;

    #[test]
    fn the_output_of_every_release_is_understood() {
        let still = "success, but a is still a member: the device does not control it";
        for (output, expected) in [
            (
                r#"{"verdict":"still_member","result":"other words"}"#.to_owned(),
                FenceOutcome::StillMember,
            ),
            (r#"{"verdict":"new_kind","result":"other words"}"#.to_owned(), FenceOutcome::Failed),
            (format!(r#"{{"result":"{still}"}}"#), FenceOutcome::StillMember),
            (
                format!(r#"{{"result":"failed","asked":[{{"words":"{still}"}}]}}"#),
                FenceOutcome::Failed,
            ),
            (String::new(), FenceOutcome::Failed),
        ] {
            assert_eq!(FenceOutcome::of_failure(&output), expected, "{output}");
        }
    }
}
