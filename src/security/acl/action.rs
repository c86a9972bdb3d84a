//! The actions that an ACL allows or denies.

use std::fmt;

/// An action that a rule can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// Append records.
    Produce,
    /// Read records, and set cursors.
    Consume,
    /// Create, configure, truncate and delete the log, and let a cursor hold records.
    Admin,
    /// Read metrics.
    Metrics,
    /// See topics, groups and their offsets, but no records.
    Describe,
}

impl Action {
    pub(crate) const ALL: [Action; 5] =
        [Action::Produce, Action::Consume, Action::Admin, Action::Metrics, Action::Describe];

    /// Returns the action's name in policy files.
    #[must_use]
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Action::Produce => "produce",
            Action::Consume => "consume",
            Action::Admin => "admin",
            Action::Metrics => "metrics",
            Action::Describe => "describe",
        }
    }

    #[must_use]
    pub(crate) fn from_name(name: &str) -> Option<Action> {
        Action::ALL.into_iter().find(|action| action.as_str() == name)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
