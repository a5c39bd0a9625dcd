//! The grammar of csync2. Every value keeps its line, for the errors of the translation.

use std::io;
use std::iter::Peekable;
use std::vec::IntoIter;

use super::tokens::Token;

#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) groups: Vec<Group>,
    pub(super) prefixes: Vec<Prefix>,
    /// Statements with another effect here.
    pub(super) notes: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Group {
    /// The name, at the line where the group begins.
    pub(super) name: Token,
    /// Each host, and whether it only receives files.
    pub(super) hosts: Vec<(Token, bool)>,
    /// Each pattern, and whether it includes files.
    pub(super) patterns: Vec<(Token, bool)>,
    pub(super) actions: Vec<Action>,
    pub(super) auto: Option<Token>,
    pub(super) backup_directory: Option<Token>,
    pub(super) backup_generations: Option<Token>,
}

#[derive(Debug, Default)]
pub(super) struct Action {
    pub(super) patterns: Vec<Token>,
    pub(super) commands: Vec<Token>,
    pub(super) local: bool,
}

#[derive(Debug)]
pub(super) struct Prefix {
    pub(super) name: Token,
    /// Patterns for hosts, and their paths.
    pub(super) paths: Vec<(Token, Token)>,
}

pub(super) fn parse(tokens: Vec<Token>) -> io::Result<Source> {
    let mut parser = Parser { tokens: tokens.into_iter().peekable(), source: Source::default() };
    while let Some(token) = parser.tokens.next() {
        parser.block(&token)?;
    }
    Ok(parser.source)
}

struct Parser {
    tokens: Peekable<IntoIter<Token>>,
    source: Source,
}

/// The text of a keyword; empty for a value.
fn keyword(token: &Token) -> &str {
    if token.is_value { "" } else { &token.text }
}

fn unknown(token: &Token) -> io::Error {
    token.error(&format!("{:?} is unknown here", token.text))
}

impl Parser {
    fn note(&mut self, text: &str) {
        self.source.notes.push(text.to_owned());
    }

    /// Reads punctuation that has to follow in the statement that begins with `start`.
    fn expect(&mut self, start: &Token, sign: &str) -> io::Result<()> {
        match self.tokens.next() {
            Some(token) if token.is(sign) => Ok(()),
            Some(token) => Err(token.error(&format!("{sign} is missing before {:?}", token.text))),
            None => Err(start.error(&format!("{sign} is missing at the end of the file"))),
        }
    }

    fn value(&mut self, start: &Token) -> io::Result<Token> {
        let value = self.tokens.next_if(|token| token.is_value);
        value.ok_or_else(|| start.error(&format!("{} lacks a value", start.text)))
    }

    /// Reads the only value of a statement, and its end.
    fn single(&mut self, start: &Token) -> io::Result<Token> {
        let value = self.value(start)?;
        self.expect(start, ";").map(|()| value)
    }

    /// Reads all values of a statement, and its end.
    fn list(&mut self, start: &Token) -> io::Result<Vec<Token>> {
        let values = std::iter::from_fn(|| self.tokens.next_if(|token| token.is_value)).collect();
        self.expect(start, ";").map(|()| values)
    }

    /// The first token of the next statement in a block; `None` at its end.
    fn statement(&mut self, start: &Token) -> io::Result<Option<Token>> {
        while self.tokens.next_if(|token| token.is(";")).is_some() {}
        let missing = || start.error(&format!("the }} of this {} is missing", start.text));
        Ok(Some(self.tokens.next().ok_or_else(missing)?).filter(|token| !token.is("}")))
    }

    fn block(&mut self, start: &Token) -> io::Result<()> {
        match keyword(start) {
            "group" => self.group(start),
            "prefix" => self.prefix(start),
            "nossl" => self.value(start).and_then(|_| self.single(start)).map(drop),
            "database" | "tempdir" | "lock-timeout" => self.single(start).map(drop),
            "ignore" => {
                for Token { text, .. } in self.list(start)? {
                    self.note(&format!("ignore {text}: owners and permissions are always equal"));
                }
                Ok(())
            }
            ";" => Ok(()),
            _ => Err(unknown(start)),
        }
    }

    fn group(&mut self, start: &Token) -> io::Result<()> {
        let name = self.tokens.next_if(|token| token.is_value).unwrap_or_else(|| {
            let mut name = start.clone();
            name.text = format!("group{}", self.source.groups.len() + 1);
            name
        });
        self.expect(start, "{")?;
        let mut group = Group {
            name,
            hosts: Vec::new(),
            patterns: Vec::new(),
            actions: Vec::new(),
            auto: None,
            backup_directory: None,
            backup_generations: None,
        };
        while let Some(token) = self.statement(start)? {
            match keyword(&token) {
                "host" => self.hosts(&token, &mut group.hosts)?,
                "include" | "exclude" => {
                    let paths = self.list(&token)?.into_iter();
                    group.patterns.extend(paths.map(|path| (path, token.is("include"))));
                }
                "compare" => {
                    // csync2 takes all patterns except the last one for includes.
                    let mut paths = self.list(&token)?;
                    if let Some(Token { text, .. }) = paths.pop() {
                        self.note(&format!("compare {text}: files are compared without it"));
                    }
                    group.patterns.extend(paths.into_iter().map(|path| (path, true)));
                }
                "action" => group.actions.push(self.action(&token)?),
                "key" => drop(self.single(&token)?),
                "auto" if group.auto.is_some() => return Err(token.error("auto is set twice")),
                "auto" => group.auto = Some(self.single(&token)?),
                "backup-directory" => group.backup_directory = Some(self.single(&token)?),
                "backup-generations" => group.backup_generations = Some(self.single(&token)?),
                _ => return Err(unknown(&token)),
            }
        }
        self.source.groups.push(group);
        Ok(())
    }

    fn hosts(&mut self, start: &Token, hosts: &mut Vec<(Token, bool)>) -> io::Result<()> {
        let mut only_receives = false;
        loop {
            let bracket = if only_receives { ")" } else { "(" };
            if self.tokens.next_if(|token| token.is(bracket)).is_some() {
                only_receives = !only_receives;
            } else if let Some(host) = self.tokens.next_if(|token| token.is_value) {
                hosts.push((host, only_receives));
                // An interface follows, but nodes use their addresses in the cluster.
                if let Some(at) = self.tokens.next_if(|token| token.is("@")) {
                    self.value(&at)?;
                }
            } else {
                return self.expect(start, if only_receives { ")" } else { ";" });
            }
        }
    }

    fn action(&mut self, start: &Token) -> io::Result<Action> {
        self.expect(start, "{")?;
        let mut action = Action::default();
        while let Some(token) = self.statement(start)? {
            match keyword(&token) {
                "pattern" => action.patterns.extend(self.list(&token)?),
                "exec" => action.commands.extend(self.list(&token)?),
                "do-local" | "do-local-only" => {
                    self.expect(&token, ";")?;
                    action.local = true;
                    if token.is("do-local-only") {
                        self.note("do-local-only: the command runs on the other nodes too");
                    }
                }
                "logfile" => {
                    self.single(&token)?;
                    self.note("logfile: failures are in /var/log/cluster/cluster-files.log");
                }
                _ => return Err(unknown(&token)),
            }
        }
        if action.commands.is_empty() {
            self.note(&format!("{}: the action has no exec, and is left out", start.place()));
        }
        Ok(action)
    }

    fn prefix(&mut self, start: &Token) -> io::Result<()> {
        let mut prefix = Prefix { name: self.value(start)?, paths: Vec::new() };
        self.expect(start, "{")?;
        while let Some(token) = self.statement(start)? {
            if !token.is("on") {
                return Err(unknown(&token));
            }
            let host = self.value(&token)?;
            self.expect(&token, ":")?;
            prefix.paths.push((host, self.single(&token)?));
        }
        self.source.prefixes.push(prefix);
        Ok(())
    }
}
