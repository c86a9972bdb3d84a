//! Gathers the schemas that a schema references, directly or not.

use super::cache::Texts;
use super::contents::Contents;
use super::definition::{Definition, Reference};
use super::error::{DecodeError, Result, invalid};
use super::limits::{MAX_REFERENCES, MAX_SCHEMA_BYTES};

/// The name of a registered text, which has none of its own. No import can have it.
const ROOT_NAME: &str = "<schema>";

/// A schema and those that it references.
pub(crate) struct Gathered<'a> {
    /// The schema itself is the last.
    pub(crate) texts: Texts<'a>,
    pub(crate) has_cycle: bool,
    contents: &'a Contents,
    followed: fn(&Definition) -> &[Reference],
    text_bytes: usize,
    /// The address and the name of each reference.
    visited: Vec<(usize, &'a str)>,
    /// The addresses of the schemas whose references are being added.
    path: Vec<usize>,
}

impl<'a> Gathered<'a> {
    /// Gathers a schema of `subject`. `followed` says which references of each schema count.
    pub(crate) fn of(
        contents: &'a Contents,
        subject: &str,
        definition: &'a Definition,
        followed: fn(&Definition) -> &[Reference],
    ) -> Result<Gathered<'a>> {
        let mut all = Gathered {
            texts: Vec::new(),
            has_cycle: false,
            contents,
            followed,
            text_bytes: 0,
            visited: Vec::new(),
            path: Vec::new(),
        };
        all.add(ROOT_NAME, subject, definition)?;
        Ok(all)
    }

    /// Adds `user` after the schemas that it references. Each of those is visited once, so a cycle ends.
    fn add(&mut self, name: &'a str, subject: &str, user: &'a Definition) -> Result<()> {
        self.text_bytes += user.schema.len();
        if self.text_bytes > MAX_SCHEMA_BYTES {
            let cause = format!("it is longer than {} MiB", MAX_SCHEMA_BYTES >> 20);
            return Err(DecodeError::OverLimit(cause));
        }
        self.path.push(std::ptr::from_ref(user).addr());
        for reference in (self.followed)(user) {
            let subject = reference.subject_for(subject);
            let version = reference.version;
            let used = self.contents.version(&subject, version).ok_or_else(|| {
                invalid(format!("it references version {version} of {subject}, which is missing"))
            })?;
            let visit = (std::ptr::from_ref(&used.definition).addr(), &*reference.name);
            self.has_cycle |= self.path.contains(&visit.0);
            if self.visited.contains(&visit) {
                continue;
            }
            if self.visited.len() >= MAX_REFERENCES {
                let cause = format!("it references more than {MAX_REFERENCES} schemas");
                return Err(DecodeError::OverLimit(cause));
            }
            self.visited.push(visit);
            self.add(&reference.name, &used.subject, &used.definition)?;
        }
        self.path.pop();
        self.texts.push((name, user));
        Ok(())
    }
}
