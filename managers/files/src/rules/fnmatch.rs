//! Patterns of csync2: fnmatch(3) in the C locale, so every byte is a character.
//!
//! In a path, wildcards do not match `/`. If the pattern contains `**` anywhere, all of them do.
//! Matching takes time proportional to the product of both lengths.

/// A compiled pattern.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Fnmatch {
    tokens: Vec<Token>,
    crosses_slashes: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Token {
    Byte(u8),
    Star,
    /// `?` or a bracket expression: whether each of the 256 bytes matches.
    Set(Vec<bool>),
}

impl Fnmatch {
    /// Compiles a pattern for the paths that begin with the literal text `start`.
    ///
    /// # Errors
    /// The unsupported part of the pattern.
    pub(crate) fn new(start: &[u8], pattern: &[u8]) -> Result<Self, &'static str> {
        let mut tokens: Vec<Token> = start.iter().copied().map(Token::Byte).collect();
        let mut rest = pattern;
        while let Some(first) = rest.split_off_first() {
            tokens.push(match first {
                b'*' => Token::Star,
                b'?' => Token::Set(vec![true; 256]),
                b'[' => bracket(&mut rest)?,
                b'\\' => Token::Byte(escaped(&mut rest)?),
                byte => Token::Byte(*byte),
            });
        }
        Ok(Self { tokens, crosses_slashes: pattern.windows(2).any(|pair| pair == b"**") })
    }

    /// Whether the pattern matches all of `text`.
    pub(crate) fn matches(&self, text: &[u8]) -> bool {
        self.positions(text).last() == Some(&true)
    }

    /// Whether the pattern up to one of its slashes matches `directory`. csync2 searches these
    /// directories, and no others that are not included themselves.
    pub(crate) fn leads_through(&self, directory: &[u8]) -> bool {
        let mut next = self.tokens.iter().zip(self.positions(directory));
        directory == b"/" || next.any(|(token, reached)| reached && *token == Token::Byte(b'/'))
    }

    /// The text before the first wildcard, and whether that is the whole pattern.
    pub(crate) fn literal_start(&self) -> (Vec<u8>, bool) {
        let byte = |token: &Token| if let Token::Byte(byte) = token { Some(*byte) } else { None };
        let start: Vec<u8> = self.tokens.iter().map_while(byte).collect();
        let is_whole = start.len() == self.tokens.len();
        (start, is_whole)
    }

    /// For each number of tokens from the start of the pattern: whether they match `text`.
    fn positions(&self, text: &[u8]) -> Vec<bool> {
        let mut reached = vec![true];
        let mut stars = self.tokens.iter().take_while(|token| **token == Token::Star).count();
        reached.resize_with(self.tokens.len() + 1, || {
            stars.checked_sub(1).map(|fewer| stars = fewer).is_some()
        });
        for byte in text {
            let is_wild = self.crosses_slashes || *byte != b'/';
            let Some((first, others)) = reached.split_first_mut() else { break };
            // Values of the previous position, before and after this byte.
            let (mut before, mut after) = (std::mem::take(first), false);
            for (token, position) in self.tokens.iter().zip(others) {
                after = match token {
                    Token::Byte(own) => before && own == byte,
                    Token::Set(set) => before && is_wild && set[usize::from(*byte)],
                    Token::Star => after || *position && is_wild,
                };
                before = std::mem::replace(position, after);
            }
            if !reached.contains(&true) {
                break;
            }
        }
        reached
    }
}

/// Reads the byte after a backslash.
fn escaped(rest: &mut &[u8]) -> Result<u8, &'static str> {
    let byte = rest.split_off_first().filter(|byte| **byte != b'/');
    byte.copied().ok_or("a backslash at the end of a name")
}

/// Reads a bracket expression after its `[`.
fn bracket(rest: &mut &[u8]) -> Result<Token, &'static str> {
    let is_negated = matches!(rest.first(), Some(b'!' | b'^'));
    *rest = &rest[usize::from(is_negated)..];
    let mut set = vec![is_negated; 256];
    loop {
        if let Some(after) = rest.strip_prefix(b"[:") {
            let end = after.windows(2).position(|pair| pair == b":]").ok_or("[: without :]")?;
            let contains = class(&after[..end]).ok_or("an unknown character class")?;
            (0..=u8::MAX).filter(contains).for_each(|byte| set[usize::from(byte)] = !is_negated);
            *rest = &after[end + 2..];
        } else {
            let low = member(rest)?;
            let is_range = rest.starts_with(b"-") && !rest.starts_with(b"-]");
            *rest = &rest[usize::from(is_range)..];
            let high = if is_range { member(rest)? } else { low };
            (low..=high).for_each(|byte| set[usize::from(byte)] = !is_negated);
        }
        if let Some(after) = rest.strip_prefix(b"]") {
            *rest = after;
            return Ok(Token::Set(set));
        }
    }
}

/// Reads a single byte of a bracket expression.
fn member(rest: &mut &[u8]) -> Result<u8, &'static str> {
    match rest.split_off_first() {
        None | Some(b'/') => Err("[ without ] in the same name; write \\[ for the character"),
        Some(b'[') if matches!(rest.first(), Some(b'.' | b'=' | b':')) => {
            Err("a collating symbol, or a class at the end of a range")
        }
        Some(b'\\') => escaped(rest),
        Some(byte) => Ok(*byte),
    }
}

fn class(name: &[u8]) -> Option<fn(&u8) -> bool> {
    Some(match name {
        b"alnum" => u8::is_ascii_alphanumeric,
        b"alpha" => u8::is_ascii_alphabetic,
        b"blank" => |byte| b" \t".contains(byte),
        b"cntrl" => u8::is_ascii_control,
        b"digit" => u8::is_ascii_digit,
        b"graph" => u8::is_ascii_graphic,
        b"lower" => u8::is_ascii_lowercase,
        b"print" => |byte| (b' '..=b'~').contains(byte),
        b"punct" => u8::is_ascii_punctuation,
        b"space" => |byte| b" \t\n\x0b\x0c\r".contains(byte),
        b"upper" => u8::is_ascii_uppercase,
        b"xdigit" => u8::is_ascii_hexdigit,
        _ => return None,
    })
}
