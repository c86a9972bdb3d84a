//! Which subjects of a registry belong to the topic that is read.

use super::definition::split_context;
use super::side::Side;

/// The subjects whose schemas a reader of one topic may use.
#[derive(Clone, Debug)]
pub(crate) struct Subjects {
    topic: String,
    of_keys: String,
    of_values: String,
    pub(crate) includes_others: bool,
}

impl Subjects {
    pub(crate) fn of_topic(topic: &str, includes_others: bool) -> Subjects {
        Subjects {
            topic: topic.to_owned(),
            of_keys: format!("{topic}-key"),
            of_values: format!("{topic}-value"),
            includes_others,
        }
    }

    /// The subject that serializers use by default.
    pub(crate) fn own(&self, side: Side) -> &str {
        match side {
            Side::Key => &self.of_keys,
            Side::Value => &self.of_values,
        }
    }

    /// Whether a serializer could use this subject for the topic's keys or values. It names a subject `TOPIC-key` or
    /// `TOPIC-value`, `TOPIC-RECORD` or `RECORD`, and the name of a record has no hyphen.
    pub(crate) fn relation(&self, subject: &str, side: Side) -> Relation {
        let name = split_context(subject).1;
        match name.rsplit_once('-') {
            _ if name == self.own(side) => Relation::Own,
            Some((_, "key" | "value")) => Relation::Foreign,
            Some((topic, _)) if topic == self.topic => Relation::Possible,
            // A subject with this ending has a file that other schemas import.
            None if !name.ends_with(".proto") => Relation::Possible,
            _ => Relation::Foreign,
        }
    }
}

/// How closely a subject belongs to a topic's keys, or to its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Relation {
    Foreign,
    /// The subject is unknown, or is named after a record, which doesn't tell where that record is used.
    Possible,
    Own,
}
