//! Which subjects of a registry belong to the topic that is read.

use super::definition::split_context;
use super::framing::Side;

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

    /// Whether a serializer could use this subject for the topic's keys. It names a subject `TOPIC-key`, `TOPIC-RECORD`
    /// or `RECORD`, and the name of a record has no hyphen.
    pub(crate) fn is_for_keys(&self, subject: &str) -> bool {
        match split_context(subject).1.rsplit_once('-') {
            Some((topic, rest)) => topic == self.topic && rest != "value",
            // Such a subject has a file that other schemas import.
            None => !subject.ends_with(".proto"),
        }
    }
}
