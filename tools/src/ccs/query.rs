//! `ccs_tool query`: prints the first match of an XPath expression. Scripts use the exit status, so
//! an expression without a match is an error.

use std::path::PathBuf;

use confdb::xpath::{Query, QueryError};
use serde_json::json;

use super::options::Command;
use super::{Context, Failure};
use crate::loader::LoadedConfig;

pub(super) fn run(context: &mut Context<'_>) -> Result<(), Failure> {
    let [question] = &context.options.operands[..] else {
        return Err(Failure::usage("the XPath is missing", Command::Query));
    };
    let no = |why: &str| Failure { text: format!("Query failed: {why}\n"), code: 255 };
    let given = context.options.value('c').map(PathBuf::from);
    let file = given.unwrap_or_else(|| context.environment.file_in_use().to_owned());
    // Scripts match the first line. Further ones name a limit, or what is wrong with the file.
    let invalid = |why: Option<String>| {
        no(&["Invalid argument".to_owned()].into_iter().chain(why).collect::<Vec<_>>().join("\n"))
    };
    let source = LoadedConfig::read(&file)
        .map_err(|why| invalid(file.exists().then(|| why.lines().join("\n"))))?;
    let query: Query = question.parse().map_err(|why: QueryError| {
        invalid((why == QueryError::TooLong).then(|| why.to_string()))
    })?;
    let answers = query.evaluate(&source.tree);
    let Some(first) = answers.first() else { return Err(no("No data available")) };
    if context.options.json {
        return context.print_json(&json!({ "answers": answers }));
    }
    let end = if context.options.has('n') { "" } else { "\n" };
    Ok(write!(context.out, "{first}{end}")?)
}
