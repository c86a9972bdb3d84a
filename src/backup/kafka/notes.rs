//! Collects what a copy changes or leaves out, so that each note is printed once, however many topics it concerns.

use std::collections::{BTreeMap, BTreeSet};

use crate::backup::observer::Observer;
use crate::text::words::{named, named_up_to};

/// The notes of a whole run.
#[derive(Default)]
pub(super) struct Notes {
    /// What each note is about, by the noun for that and the note's text.
    subjects: BTreeMap<(&'static str, String), Subjects>,
}

#[derive(Default)]
struct Subjects {
    known: BTreeSet<String>,
    unprinted: Vec<String>,
    /// Whether the note has all names, and not only the first few.
    names_all: bool,
}

impl Notes {
    pub(super) fn of_topic(&mut self, topic: &str, text: impl Into<String>) {
        self.add("topic", topic, text.into());
    }

    pub(super) fn of_group(&mut self, group: &str, text: impl Into<String>) {
        self.add("group", group, text.into());
    }

    /// Like [`Notes::of_group`], for a note that names all its groups, because someone has to act on each.
    pub(super) fn of_each_group(&mut self, group: &str, text: &str) {
        self.add("group", group, text.to_owned()).names_all = true;
    }

    fn add(&mut self, noun: &'static str, name: &str, text: String) -> &mut Subjects {
        let subjects = self.subjects.entry((noun, text)).or_default();
        if subjects.known.insert(name.to_owned()) {
            subjects.unprinted.push(name.to_owned());
        }
        subjects
    }

    /// Passes on what was added since the last call, and wasn't passed on before.
    pub(super) fn report(&mut self, observer: &dyn Observer) {
        self.take().iter().for_each(|note| observer.note(note));
    }

    pub(super) fn take(&mut self) -> Vec<String> {
        let notes = self.subjects.iter_mut().filter_map(|((noun, text), subjects)| {
            let names = std::mem::take(&mut subjects.unprinted);
            let names = if subjects.names_all {
                named_up_to(noun, &names, usize::MAX)
            } else {
                named(noun, &names)
            };
            Some(format!("{}: {text}", names?))
        });
        notes.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_one_line_for_many_topics_and_is_not_repeated() {
        let mut notes = Notes::default();
        (0..1000).for_each(|number| notes.of_topic(&format!("t{number}"), "changed"));
        assert_eq!(notes.take(), ["topics t0, t1, t2 and 997 more: changed"]);
        (0..=1000).for_each(|number| notes.of_topic(&format!("t{number}"), "changed"));
        assert_eq!(notes.take(), ["topic t1000: changed"]);
    }
}
