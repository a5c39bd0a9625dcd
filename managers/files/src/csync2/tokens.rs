//! Splits a configuration of csync2 into tokens, by the rules of its scanner.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::rc::Rc;

use text::printable;

/// Maximum depth of `config` statements, as in csync2.
const MAX_DEPTH: u32 = 10;

/// Maximum size of all files together, in bytes.
const MAX_SIZE: u64 = 1 << 20;

/// Words that csync2 never takes for a name, unless they are quoted.
const KEYWORDS: &str = "\
    { } nossl ignore database group host exclude include compare key auto action pattern exec \
    logfile do-local do-local-only prefix on lock-timeout tempdir backup-directory \
    backup-generations no-cygwin-lowercase config";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Token {
    pub(super) text: String,
    /// A name or a quoted string, as opposed to a keyword or punctuation.
    pub(super) is_value: bool,
    file: Rc<str>,
    line: usize,
}

impl Token {
    pub(super) fn is(&self, keyword: &str) -> bool {
        !self.is_value && self.text == keyword
    }

    /// File and line.
    pub(super) fn place(&self) -> String {
        format!("{}, line {}", self.file, self.line)
    }

    pub(super) fn error(&self, what: &str) -> io::Error {
        invalid(&format!("{}: {what}", self.place()))
    }
}

pub(super) fn invalid(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, printable(what))
}

/// The tokens of a file and of all files that it includes.
pub(super) fn read(path: &Path) -> io::Result<Vec<Token>> {
    let mut loader = Loader { tokens: Vec::new(), budget: MAX_SIZE };
    let bytes = loader.content(path)?;
    loader.load(path, &bytes, 0)?;
    Ok(loader.tokens)
}

struct Loader {
    tokens: Vec<Token>,
    /// Bytes that may still be read.
    budget: u64,
}

impl Loader {
    fn content(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let error = |what: &str| invalid(&format!("{}: {what}", path.display()));
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|it| it.take(self.budget + 1).read_to_end(&mut bytes));
        let size = u64::try_from(read.map_err(|why| error(&why.to_string()))?).unwrap_or(u64::MAX);
        let too_large = || error("a configuration has at most 1 MiB, with all included files");
        self.budget = self.budget.checked_sub(size).ok_or_else(too_large)?;
        if bytes.contains(&0) {
            return Err(error("contains null bytes; if it is UTF-16, convert it to UTF-8"));
        }
        Ok(bytes)
    }

    fn load(&mut self, path: &Path, bytes: &[u8], depth: u32) -> io::Result<()> {
        let mut tokens = split(bytes, &path.display().to_string())?.into_iter().peekable();
        while let Some(token) = tokens.next() {
            if !token.is("config") {
                self.tokens.push(token);
                continue;
            }
            if depth >= MAX_DEPTH {
                return Err(token.error("config statements are nested too deeply"));
            }
            while let Some(name) = tokens.next_if(|next| next.is_value) {
                let file = path.parent().unwrap_or(Path::new("/")).join(&name.text);
                let bytes = self.content(&file).map_err(|why| name.error(&why.to_string()))?;
                self.load(&file, &bytes, depth + 1)?;
            }
            if tokens.next_if(|next| next.is(";")).is_none() {
                return Err(token.error("config needs the name of a file, and then ;"));
            }
        }
        Ok(())
    }
}

fn split(bytes: &[u8], file: &str) -> io::Result<Vec<Token>> {
    let mut rest = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let line_end = if rest.contains(&b'\n') { b'\n' } else { b'\r' };
    let mut token = Token { text: String::new(), is_value: false, file: file.into(), line: 1 };
    let mut tokens = Vec::new();
    while let Some((first, after)) = rest.split_first() {
        let until = |ends: &[u8]| after.iter().position(|byte| ends.contains(byte));
        let through = |ends: &[u8]| until(ends).map_or(rest.len(), |length| length + 1);
        // The length in the file, and the text of the token.
        let (length, text) = match first {
            b' ' | b'\t' | b'\r' | b'\n' => (1, &[][..]),
            b'#' => (through(b"\r\n"), &[][..]),
            b'"' => {
                let length =
                    until(b"\"").ok_or_else(|| token.error("the closing \" is missing"))?;
                (length + 2, &after[..length])
            }
            b';' | b'@' | b'(' | b')' => (1, &rest[..1]),
            _ => {
                // Colons at the end of a word are punctuation.
                let word = &rest[..through(b" \t\r\n;@()#\"")];
                let length = word.iter().rposition(|byte| *byte != b':').map_or(1, |last| last + 1);
                (length, &word[..length])
            }
        };
        if !text.is_empty() {
            let text = decode(text).map_err(|what| token.error(what))?;
            let is_syntax =
                KEYWORDS.split(' ').chain([";", "@", "(", ")", ":"]).any(|it| it == text);
            let is_value = *first == b'"' || !is_syntax;
            tokens.push(Token { text: text.to_owned(), is_value, ..token.clone() });
        }
        token.line += rest[..length].iter().filter(|byte| **byte == line_end).count();
        rest = &rest[length..];
    }
    Ok(tokens)
}

/// Checks that `cluster.conf` can hold a text.
fn decode(bytes: &[u8]) -> Result<&str, &'static str> {
    let text = std::str::from_utf8(bytes).map_err(|_| {
        "the text is not UTF-8, which cluster.conf needs; in a pattern, write ? for each such byte"
    })?;
    let is_invalid =
        |it: char| it.is_control() && !"\t\r\n".contains(it) || "\u{fffe}\u{ffff}".contains(it);
    if text.contains(is_invalid) { Err("the text contains a control character") } else { Ok(text) }
}
