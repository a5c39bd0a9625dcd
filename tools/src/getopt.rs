//! Command-line parser with the rules of `getopt(3)`: short options may be bundled (`-aqn name`),
//! and may stand before, between and after the operands.
//!
//! CMAN and Corosync parse their options with the C library, and scripts depend on its rules and
//! error messages. Options keep their order from the command line. Long options are an addition of
//! this project.

/// One option with its argument.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Opt {
    Short(char, Option<String>),
    Long(&'static str, Option<String>),
}

/// Whether an option takes an argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Argument {
    None,
    /// The rest of the word, else the next word.
    Required,
    /// The rest of the word, if there is one.
    Optional,
    /// The rest of the word, else the next word if it starts with a digit.
    OptionalNumber,
}

/// The options of a program.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grammar {
    /// Short options as in the `optstring` of `getopt(3)`: `:` after a letter means a required
    /// argument, `::` an optional one. `#` means an optional number, which may be the next word.
    pub(crate) short: &'static str,
    pub(crate) long: &'static [(&'static str, Argument)],
}

/// Returns the options of a command line one after another.
#[derive(Debug)]
pub(crate) struct Scanner<'a> {
    grammar: Grammar,
    words: std::slice::Iter<'a, String>,
    /// Letters of the current word that are still to be parsed.
    bundle: Option<&'a str>,
    operands: Vec<&'a str>,
}

/// The texts are those of the C library.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OptionError {
    #[error("invalid option -- '{0}'")]
    UnknownShort(char),
    #[error("unrecognized option '--{0}'")]
    UnknownLong(String),
    #[error("option requires an argument -- '{0}'")]
    ShortNeedsArgument(char),
    #[error("option '--{0}' requires an argument")]
    LongNeedsArgument(&'static str),
    #[error("option '--{0}' doesn't allow an argument")]
    LongHasArgument(&'static str),
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(grammar: Grammar, words: &'a [String]) -> Self {
        Self { grammar, words: words.iter(), bundle: None, operands: Vec::new() }
    }

    /// The next option, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Opt>, OptionError> {
        loop {
            if let Some(bundle) = self.bundle.take() {
                return self.short(bundle).map(Some);
            }
            let Some(word) = self.words.next() else { return Ok(None) };
            if word == "--" {
                self.operands.extend(self.words.by_ref().map(String::as_str));
                return Ok(None);
            }
            if let Some(name) = word.strip_prefix("--") {
                return self.long(name).map(Some);
            }
            match word.strip_prefix('-') {
                Some(bundle) if !bundle.is_empty() => self.bundle = Some(bundle),
                _ => self.operands.push(word),
            }
        }
    }

    /// The words that are not options. Complete once `next` has returned `None`.
    pub(crate) fn operands(self) -> Vec<&'a str> {
        self.operands
    }

    fn short(&mut self, bundle: &'a str) -> Result<Opt, OptionError> {
        let mut letters = bundle.chars();
        let letter = letters.next().expect("a bundle is kept only while letters are left");
        let rest = letters.as_str();
        let attached = (!rest.is_empty()).then_some(rest);
        let argument = match self.argument(letter) {
            None => return Err(OptionError::UnknownShort(letter)),
            Some(Argument::None) => {
                self.bundle = attached;
                None
            }
            Some(Argument::Optional) => attached.map(str::to_owned),
            Some(Argument::OptionalNumber) => attached.or_else(|| self.number()).map(str::to_owned),
            Some(Argument::Required) => {
                let next = attached.or_else(|| self.words.next().map(String::as_str));
                Some(next.ok_or(OptionError::ShortNeedsArgument(letter))?.to_owned())
            }
        };
        Ok(Opt::Short(letter, argument))
    }

    /// Takes the next word if it starts with a digit.
    fn number(&mut self) -> Option<&'a str> {
        let next = self.words.as_slice().first()?;
        next.starts_with(|first: char| first.is_ascii_digit()).then(|| self.words.next())??;
        Some(next)
    }

    fn argument(&self, letter: char) -> Option<Argument> {
        if matches!(letter, ':' | '#') {
            return None;
        }
        let (_, after) = self.grammar.short.split_once(letter)?;
        Some(match (after.starts_with("::"), after.starts_with(':')) {
            (true, _) => Argument::Optional,
            (false, true) => Argument::Required,
            (false, false) if after.starts_with('#') => Argument::OptionalNumber,
            (false, false) => Argument::None,
        })
    }

    fn long(&mut self, word: &'a str) -> Result<Opt, OptionError> {
        let (typed, attached) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (word, None),
        };
        // `--help` and `--version` work in every program that has `-h` and `-V`.
        for (long, letter) in [("help", 'h'), ("version", 'V')] {
            if word == long && self.argument(letter) == Some(Argument::None) {
                return Ok(Opt::Short(letter, None));
            }
        }
        let known = self.grammar.long.iter().find(|(name, _)| *name == typed);
        let Some((name, takes)) = known else {
            return Err(OptionError::UnknownLong(typed.to_owned()));
        };
        let argument = match takes {
            Argument::None if attached.is_some() => {
                return Err(OptionError::LongHasArgument(name));
            }
            Argument::None | Argument::Optional | Argument::OptionalNumber => attached,
            Argument::Required => {
                let next = attached.or_else(|| self.words.next().map(String::as_str));
                Some(next.ok_or(OptionError::LongNeedsArgument(name))?)
            }
        };
        Ok(Opt::Long(name, argument.map(str::to_owned)))
    }
}

/// Options without a line of their own in the help text.
#[cfg(test)]
pub(crate) fn undocumented(grammar: Grammar, help: &str) -> Vec<String> {
    let letters = grammar.short.chars().filter(|letter| !matches!(letter, ':' | '#'));
    let letters = letters.map(|letter| format!("-{letter}"));
    let names = grammar.long.iter().map(|(name, _)| format!("--{name}"));
    let documented = |option: &str| {
        let mut lines = help.lines().filter(|line| line.starts_with("  -"));
        lines.any(|line| {
            let tag = line.trim_start().split("  ").next().unwrap_or_default();
            tag.split([' ', ',', '=', '[']).any(|word| word == option)
        })
    };
    letters.chain(names).filter(|option| !documented(option)).collect()
}

#[cfg(test)]
mod tests;
