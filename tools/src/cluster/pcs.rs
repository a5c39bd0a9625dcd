//! Commands of `pcs` that somebody types after `cluster`, and what to use instead. The error of the
//! command line names it.

/// The beginning of a command of `pcs`, and the replacement. The first match counts.
const COMMANDS: [(&str, &str); 39] = [
    ("node standby", "cluster standby NODE"),
    ("node unstandby", "cluster unstandby NODE"),
    ("node maintenance", "cluster maintenance on"),
    ("node add", "cluster add NODE"),
    ("node remove", "cluster remove NODE"),
    ("move", "cluster service move NAME"),
    ("restart", "cluster service restart NAME"),
    ("history", "cluster log"),
    ("property", "cluster maintenance on"),
    ("resource create", "cluster service add NAME"),
    ("resource update", "cluster service change NAME"),
    ("resource delete", "cluster service remove NAME"),
    ("resource clone", "cluster service add NAME --clone"),
    ("resource promotable", "cluster service add NAME --promotable"),
    ("resource move", "cluster service move NAME"),
    ("resource disable", "cluster service disable NAME"),
    ("resource enable", "cluster service enable NAME"),
    ("resource restart", "cluster service restart NAME"),
    ("resource cleanup", "cluster service show"),
    ("resource failcount", "cluster service show"),
    ("resource", "cluster service show"),
    ("constraint location", "cluster service change NAME --prefer NODE"),
    ("constraint colocation", "cluster service change NAME --with OTHER"),
    ("constraint", "cluster service change NAME depend=service:OTHER"),
    ("stonith create", "cluster fence add NAME"),
    ("stonith update", "cluster fence change NAME"),
    ("stonith delete", "cluster fence remove NAME"),
    ("stonith fence", "cluster fence NODE"),
    ("stonith confirm", "cluster fence confirm NODE"),
    ("stonith history", "cluster fence history"),
    ("stonith", "cluster fence list"),
    ("quorum device add", "cluster witness add HOST"),
    ("quorum device remove", "cluster witness remove"),
    ("quorum", "cman_tool status"),
    ("config backup", "cluster config list"),
    ("alert create", "cluster alert add PROGRAM"),
    ("alert delete", "cluster alert remove PROGRAM"),
    ("alert config", "cluster alert list"),
    ("alert recipient", "cluster alert add PROGRAM"),
];

/// Finds the replacement for the words after `cluster`. Returns the words that it replaces, too.
pub(super) fn replacement(words: &[&str]) -> Option<(String, &'static str)> {
    let find = |words: &[&str], min: usize| {
        COMMANDS.iter().find_map(|(known, command)| {
            let count = known.split(' ').count();
            let same = words.len() >= count && known.split(' ').eq(words[..count].iter().copied());
            (same && count >= min).then_some((count, *command))
        })
    };
    // `cluster service create` and `cluster fence create` are as likely.
    let similar = || {
        let group = match *words.first()? {
            "service" => "resource",
            "fence" => "stonith",
            _ => return None,
        };
        find(&[&[group], &words[1..]].concat(), 2)
    };
    let (count, command) = find(words, 1).or_else(similar)?;
    Some((words[..count].join(" "), command))
}

#[cfg(test)]
mod tests;
