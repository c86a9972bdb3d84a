//! The actions that an ACL allows or denies.

use std::fmt;

/// An action that needs a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Append records.
    Produce,
    /// Read records, and set cursors.
    Consume,
    /// Create, configure, truncate and delete the log, and let a cursor hold records.
    Admin,
    /// Read metrics.
    Metrics,
}

impl Action {
    /// Every action.
    pub const ALL: [Action; 4] = [Action::Produce, Action::Consume, Action::Admin, Action::Metrics];

    /// Returns the action's name in policy files.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Action::Produce => "produce",
            Action::Consume => "consume",
            Action::Admin => "admin",
            Action::Metrics => "metrics",
        }
    }

    /// Finds the action of this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Action> {
        Action::ALL.into_iter().find(|action| action.as_str() == name)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An action that a rule can name. [`Action`] is released, so it can't get another variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PolicyAction {
    Produce,
    Consume,
    Admin,
    Metrics,
    /// See topics, groups and their offsets, but no records.
    Describe,
}

impl PolicyAction {
    pub(crate) const ALL: [PolicyAction; 5] =
        [Self::Produce, Self::Consume, Self::Admin, Self::Metrics, Self::Describe];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            PolicyAction::Produce => Action::Produce.as_str(),
            PolicyAction::Consume => Action::Consume.as_str(),
            PolicyAction::Admin => Action::Admin.as_str(),
            PolicyAction::Metrics => Action::Metrics.as_str(),
            PolicyAction::Describe => "describe",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<PolicyAction> {
        PolicyAction::ALL.into_iter().find(|action| action.as_str() == name)
    }
}

impl From<Action> for PolicyAction {
    fn from(action: Action) -> PolicyAction {
        match action {
            Action::Produce => PolicyAction::Produce,
            Action::Consume => PolicyAction::Consume,
            Action::Admin => PolicyAction::Admin,
            Action::Metrics => PolicyAction::Metrics,
        }
    }
}
