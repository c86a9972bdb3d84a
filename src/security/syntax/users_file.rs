//! The users file: a line for each user, with the name and one credential for each SCRAM mechanism.
//!
//! ```text
//! # Comments and empty lines are kept when the file is edited.
//! decoy-key: BASE64
//! alice SCRAM-SHA-256$4096:SALT$KEY:KEY SCRAM-SHA-512$4096:SALT$KEY:KEY
//! ```
//!
//! No error quotes a line, because somebody may have written a password there by mistake.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use thiserror::Error;

use super::super::subject::check_subject;
use super::credential::{Credential, ScramHash};

/// The start of the line with the decoy key. No user's line begins like this, because names have no colon.
const DECOY_KEY: &str = "decoy-key:";

/// The secret from which a server derives the salts that it reports for unknown users. It is stored in the file so that
/// those salts stay the same on every node and after every restart, as the salts of real users do.
pub(crate) type DecoyKey = [u8; 32];

/// A user's line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) sha256: Credential,
    pub(crate) sha512: Credential,
}

#[derive(PartialEq, Eq)]
enum Line {
    /// A comment or an empty line.
    Comment(String),
    DecoyKey(DecoyKey),
    User(User),
}

/// The content of a users file.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct UsersFile {
    lines: Vec<Line>,
}

/// A line that can't be used.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("line {line}: {reason}")]
pub(crate) struct BadLine {
    /// The line's number, from 1.
    pub(crate) line: usize,
    pub(crate) reason: String,
}

impl UsersFile {
    /// Parses a text with any line ends.
    pub(crate) fn parse(text: &str) -> Result<UsersFile, BadLine> {
        let mut lines = Vec::new();
        let mut numbers_by_name = HashMap::new();
        for (number, text) in (1..).zip(text.lines().flat_map(|line| line.split('\r'))) {
            let bad = |reason| BadLine { line: number, reason };
            let line = Line::parse(text.trim()).map_err(bad)?;
            if let Line::User(user) = &line
                && let Some(first) = numbers_by_name.insert(user.name.clone(), number)
            {
                return Err(bad(format!("line {first} has the same user: delete one of the two")));
            }
            lines.push(line);
        }
        Ok(UsersFile { lines })
    }

    pub(crate) fn to_text(&self) -> String {
        self.lines.iter().map(|line| line.to_text() + "\n").collect()
    }

    /// The users, in the order of the file.
    pub(crate) fn users(&self) -> impl Iterator<Item = &User> {
        self.lines.iter().filter_map(|line| match line {
            Line::User(user) => Some(user),
            _ => None,
        })
    }

    /// The first decoy key. A file that was put together from the lines of others may have several, or none.
    pub(crate) fn decoy_key(&self) -> Option<&DecoyKey> {
        self.lines.iter().find_map(|line| match line {
            Line::DecoyKey(key) => Some(key),
            _ => None,
        })
    }

    /// Adds this decoy key, unless the file has one.
    pub(crate) fn ensure_decoy_key(&mut self, key: DecoyKey) {
        if self.decoy_key().is_none() {
            self.lines.insert(0, Line::DecoyKey(key));
        }
    }

    /// Adds a user, or replaces the one of the same name. Returns whether the user is new.
    pub(crate) fn set(&mut self, user: User) -> bool {
        let position = self.position(&user.name);
        match position {
            Some(position) => self.lines[position] = Line::User(user),
            None => self.lines.push(Line::User(user)),
        }
        position.is_none()
    }

    /// Removes a user, and returns whether there was one of this name.
    pub(crate) fn remove(&mut self, name: &str) -> bool {
        self.position(name).map(|position| self.lines.remove(position)).is_some()
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.lines.iter().position(|line| matches!(line, Line::User(user) if user.name == name))
    }
}

impl Line {
    fn parse(text: &str) -> Result<Line, String> {
        if text.is_empty() || text.starts_with('#') {
            return Ok(Line::Comment(text.to_owned()));
        }
        if let Some(key) = text.strip_prefix(DECOY_KEY) {
            let key = STANDARD.decode(key.trim()).ok().and_then(|key| key.try_into().ok());
            let reason = "the decoy key isn't 32 bytes in base64: delete the line";
            return key.map(Line::DecoyKey).ok_or_else(|| reason.to_owned());
        }
        let user = User::parse(text).ok_or(
            "it isn't a name followed by credentials for SCRAM-SHA-256 and SCRAM-SHA-512: \
             delete the line, and add the user with `proglog users add`",
        )?;
        check_user_name(&user.name)?;
        Ok(Line::User(user))
    }

    fn to_text(&self) -> String {
        match self {
            Line::Comment(text) => text.clone(),
            Line::DecoyKey(key) => format!("{DECOY_KEY} {}", STANDARD.encode(key)),
            Line::User(User { name, sha256, sha512 }) => {
                format!("{name} {} {}", sha256.to_text(), sha512.to_text())
            }
        }
    }
}

impl User {
    /// Parses from the right, because a name may contain spaces.
    fn parse(text: &str) -> Option<User> {
        let (rest, sha512) = text.rsplit_once(char::is_whitespace)?;
        let (name, sha256) = rest.trim_end().rsplit_once(char::is_whitespace)?;
        Some(User {
            name: name.trim_end().to_owned(),
            sha256: Credential::parse(sha256, ScramHash::Sha256)?,
            sha512: Credential::parse(sha512, ScramHash::Sha512)?,
        })
    }

    pub(crate) const fn credential(&self, hash: ScramHash) -> &Credential {
        match hash {
            ScramHash::Sha256 => &self.sha256,
            ScramHash::Sha512 => &self.sha512,
        }
    }
}

/// Checks that a name is a valid subject, and that both the file and every protocol can carry it.
pub(crate) fn check_user_name(name: &str) -> Result<(), String> {
    check_subject(name).map_err(|error| error.to_string())?;
    let reason = if name.contains(':') {
        "a user's name can't contain `:`, because Basic authentication ends the name there"
    } else if name.starts_with('#') || name.trim() != name {
        "a user's name can't begin with `#`, or begin or end with a space"
    } else {
        return Ok(());
    };
    Err(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str, filler: u8) -> User {
        let credential = |hash: ScramHash| Credential {
            hash,
            iterations: super::super::credential::ITERATIONS,
            salt: vec![filler; 16],
            stored_key: vec![filler; hash.n_bytes()],
            server_key: vec![!filler; hash.n_bytes()],
        };
        let [sha256, sha512] = [ScramHash::Sha256, ScramHash::Sha512].map(credential);
        User { name: name.to_owned(), sha256, sha512 }
    }

    fn line(name: &str, filler: u8) -> String {
        Line::User(user(name, filler)).to_text()
    }

    #[test]
    fn an_edit_keeps_comments_and_other_users() {
        let text =
            format!("# shop\r\n {}\t\r\n\r\n{}\r{}", line("a=b, c", 1), line("b", 2), line("ü", 3));
        let mut file = UsersFile::parse(&text).expect("valid");
        assert_eq!(Vec::from_iter(file.users().map(|user| &*user.name)), ["a=b, c", "b", "ü"]);
        assert!(!file.set(user("a=b, c", 4)) && file.set(user("d", 5)));
        assert!(file.remove("b") && !file.remove("b"));
        let expected =
            format!("# shop\n{}\n\n{}\n{}\n", line("a=b, c", 4), line("ü", 3), line("d", 5));
        assert_eq!(file.to_text(), expected);
    }

    #[test]
    fn a_bad_line_is_named_and_never_quoted() {
        let good = line("ann", 1);
        for (bad, words) in [
            ("bob hunter2".to_owned(), "isn't a name followed by"),
            (line("hunter2", 1).replace("4096", "8192"), "isn't a name followed by"),
            (line("hunter2", 1).replace("==$", "$"), "isn't a name followed by"),
            (line("bob:hunter2", 1), "can't contain `:`"),
            ("decoy-key: hunter2".to_owned(), "32 bytes"),
            (good.clone(), "line 1 has the same user"),
        ] {
            let error = UsersFile::parse(&format!("{good}\n\n{bad}\n")).err().expect(words);
            assert_eq!(error.line, 3, "{error}");
            assert!(error.reason.contains(words) && !error.reason.contains("hunter2"), "{error}");
        }
    }
}
