//! How a log of a directory is identified: by a name for people, and by an id that is never reused.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::str::FromStr;
use std::sync::{Arc, LazyLock};
use std::time::SystemTime;

use super::catalog_error::CatalogError;

const DEFAULT: &str = "@default";

/// What a command takes after the name of a topic for its partition 0 alone.
const FIRST_PARTITION: &str = "~0";

/// The longest name, as for Kafka's topics.
const MAX_NAME_BYTES: usize = 249;

/// The name of a log: 1 to 249 of `A-Z a-z 0-9 . _ -`, or `@default`, which is the default value. `NAME~N` is partition
/// N of the Kafka topic `NAME`, from 1 on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogName(Arc<str>);

impl LogName {
    /// Checks a name.
    ///
    /// # Errors
    /// `BadLogName`.
    pub fn new(name: &str) -> Result<LogName, CatalogError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_partition = |number: &str| {
            number.parse::<i32>().is_ok() && number.starts_with(|digit| matches!(digit, '1'..='9'))
        };
        let split = name.split_once('~').filter(|(_, partition)| is_partition(partition));
        let topic = split.map_or(name, |(topic, _)| topic);
        let reason = match topic {
            _ if name == DEFAULT => return Ok(LogName::default()),
            "" => "it is empty",
            "." | ".." => "it stands for a directory",
            _ if topic.ends_with(FIRST_PARTITION) => {
                "only a command that takes one log knows ~0; elsewhere, partition 0 has the name of its topic"
            }
            _ if !topic.bytes().all(is_allowed) => "only A-Z a-z 0-9 . _ - are allowed",
            _ if topic.len() > MAX_NAME_BYTES => "it is longer than 249 characters",
            _ => return Ok(LogName(name.into())),
        };
        Err(CatalogError::bad_log_name(name, reason))
    }

    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name without the number of a partition.
    pub(crate) fn topic(&self) -> &str {
        self.0.split_once('~').map_or(&self.0, |(topic, _)| topic)
    }

    /// The topic that this log belongs to: `orders` for `orders~2`, and for `orders` itself.
    #[must_use]
    pub fn topic_name(&self) -> LogName {
        self.0.split_once('~').map_or_else(|| self.clone(), |(topic, _)| LogName(topic.into()))
    }

    /// The partition that this log is of its topic: 2 for `orders~2`, and 0 for `orders`.
    #[must_use]
    pub fn partition_number(&self) -> u32 {
        self.0.split_once('~').and_then(|(_, number)| number.parse().ok()).unwrap_or(0)
    }

    /// The log of a partition of this log's topic. `None` for a negative number. The default log has only partition 0.
    #[must_use]
    pub fn partition(&self, number: i32) -> Option<LogName> {
        let topic = self.topic_name();
        match number {
            0 => Some(topic),
            1.. if !self.is_default() => Some(LogName(format!("{topic}~{number}").into())),
            _ => None,
        }
    }

    /// Whether `log` is this log, or a partition of the topic of this name.
    pub(crate) fn covers(&self, log: &LogName) -> bool {
        self == log || self.as_str() == log.topic()
    }

    /// This log without the other partitions of its topic, as a command names it.
    pub(crate) fn alone(&self) -> LogChoice {
        LogChoice {
            log: self.clone(),
            has_zero: !self.is_default() && self.partition_number() == 0,
        }
    }

    /// Checks the name of a topic.
    pub(crate) fn parse_topic(name: &str) -> Result<LogName, CatalogError> {
        LogName::new(name).and_then(|name| name.check_topic().map(|()| name))
    }

    /// Rejects the name of a further partition.
    pub(crate) fn check_topic(&self) -> Result<(), CatalogError> {
        let reason = "it names one partition";
        if self.partition_number() == 0 { Ok(()) } else { Err(self.bad_topic(reason)) }
    }

    /// Like [`LogName::check_topic`], and rejects the default log, too.
    pub(crate) fn check_changeable_topic(&self) -> Result<(), CatalogError> {
        let reason = "the default log has one partition and the settings of its writer's flags, and can't be deleted";
        if self.is_default() { Err(self.bad_topic(reason)) } else { self.check_topic() }
    }

    fn bad_topic(&self, reason: &'static str) -> CatalogError {
        CatalogError::BadTopicName { name: self.to_string(), reason }
    }

    /// Whether this names the default log, whose segments lie in the directory itself.
    #[must_use]
    pub fn is_default(&self) -> bool {
        self.as_str() == DEFAULT
    }
}

impl Default for LogName {
    fn default() -> LogName {
        static NAME: LazyLock<Arc<str>> = LazyLock::new(|| DEFAULT.into());
        LogName(Arc::clone(&NAME))
    }
}

impl FromStr for LogName {
    type Err = CatalogError;

    fn from_str(name: &str) -> Result<LogName, CatalogError> {
        LogName::new(name)
    }
}

impl fmt::Display for LogName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// A name as a command takes it. `orders` is both a topic and the log of its partition 0, and `orders~0` is only that
/// log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogChoice {
    pub(crate) log: LogName,
    /// Whether the name ends with `~0`.
    has_zero: bool,
}

impl LogChoice {
    pub(crate) fn parse(name: &str) -> Result<LogChoice, CatalogError> {
        match name.strip_suffix(FIRST_PARTITION).map(LogName::parse_topic) {
            Some(Ok(log)) if !log.is_default() => Ok(log.alone()),
            _ => LogName::new(name).map(LogChoice::from),
        }
    }

    /// Whether the name has the number of a partition.
    pub(crate) fn is_partition(&self) -> bool {
        self.has_zero || self.log.partition_number() > 0
    }

    /// Whether the name may stand for a topic with several partitions.
    pub(crate) fn is_bare(&self) -> bool {
        !self.is_partition() && !self.log.is_default()
    }

    /// Whether `log` is the named log, or a partition of the named topic.
    pub(crate) fn covers(&self, log: &LogName) -> bool {
        if self.has_zero { self.log == *log } else { self.log.covers(log) }
    }
}

impl From<LogName> for LogChoice {
    fn from(log: LogName) -> LogChoice {
        LogChoice { log, has_zero: false }
    }
}

impl fmt::Display for LogChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.log, if self.has_zero { FIRST_PARTITION } else { "" })
    }
}

/// The id of a log, written as 16 hex digits. A log that is deleted and created again gets another one. The default
/// log's id is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId(pub(crate) u64);

impl LogId {
    pub(crate) fn random() -> LogId {
        // The operating system seeds the hasher.
        LogId(RandomState::new().hash_one(SystemTime::now()).max(1))
    }

    /// Parses 16 hex digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<LogId> {
        let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_hex { u64::from_str_radix(text, 16).ok().map(LogId) } else { None }
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_leaves_its_directory() {
        for name in ["a", "A", "...", "-", "orders.v2_eu-west", &"x".repeat(249), "@default"] {
            assert_eq!(LogName::new(name).expect(name).as_str(), name);
        }
        for name in
            ["", ".", "..", "a/b", "../a", "a\\b", "a b", "a\0", "ä", "a@1", "*", "@Default"]
        {
            assert_eq!(LogName::new(name).expect_err(name).stable_code(), "bad_log_name");
        }
        for name in ["a~1", "a~2147483647"] {
            assert_eq!(LogName::new(name).expect(name).as_str(), name);
        }
        for name in ["a~", "a~0", "a~01", "a~+1", "a~1~1", "~1", "..~1", "@default~1"] {
            assert_eq!(LogName::new(name).expect_err(name).stable_code(), "bad_log_name");
        }
        let long = LogName::new(&"x".repeat(1 << 20)).expect_err("too long");
        assert!(long.to_string().len() < 200, "{long}");
    }

    #[test]
    fn a_command_names_partition_0_alone_with_its_number() {
        let logs = ["a", "a~1", "b"].map(|name| LogName::new(name).expect(name));
        for (name, covered) in [
            ("a", [true, true, false]),
            ("a~0", [true, false, false]),
            ("a~1", [false, true, false]),
        ] {
            let choice = LogChoice::parse(name).expect(name);
            assert_eq!(logs.each_ref().map(|log| choice.covers(log)), covered, "{name}");
            assert_eq!(choice.to_string(), name);
        }
        for name in ["~0", "a~00", "a~1~0", "a~0~0", "@default~0"] {
            assert_eq!(LogChoice::parse(name).expect_err(name).stable_code(), "bad_log_name");
        }
    }

    #[test]
    fn an_id_has_one_length() {
        assert_eq!(LogId::parse(&LogId(0xAB).to_string()), Some(LogId(0xAB)));
        for bad in ["", "ab", "+00000000000000a", "000000000000000g", "00000000000000000"] {
            assert_eq!(LogId::parse(bad), None, "{bad}");
        }
    }
}
