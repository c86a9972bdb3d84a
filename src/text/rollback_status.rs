//! Whether a rollback to an older release is possible, as `info` and `cluster status` show it.

use std::fmt;

use serde::Serialize;

use crate::log::{Catalog, Release};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RollbackStatus {
    /// The release to which a rollback would return.
    pub(crate) version: String,
    pub(crate) possible: bool,
    /// The features in use which that release can't read.
    pub(crate) obstacles: Vec<String>,
    /// Whether the server may write newer formats. `None` for a directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) new_formats: Option<bool>,
    /// Whether this comes from a node's checkpoint. Its WAL, or the rest of its cluster, may have further obstacles.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unconfirmed: bool,
}

impl RollbackStatus {
    pub(crate) fn of(catalog: &Catalog, release: Release) -> RollbackStatus {
        let obstacles =
            Vec::from_iter(catalog.rollback_obstacles(release).into_iter().map(str::to_owned));
        RollbackStatus {
            version: release.name().to_owned(),
            possible: obstacles.is_empty(),
            obstacles,
            new_formats: None,
            unconfirmed: false,
        }
    }
}

/// The text continues the word "rollback".
impl fmt::Display for RollbackStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = &self.version;
        if !self.possible {
            return write!(f, "to {version} isn't possible: {}", self.obstacles.join("; "));
        }
        if self.unconfirmed {
            return write!(
                f,
                "to {version} was possible at this node's last checkpoint; check `proglog cluster status`"
            );
        }
        write!(f, "to {version} is possible")?;
        match self.new_formats {
            Some(true) => f.write_str(" until a newer feature is used"),
            Some(false) => f.write_str(", and newer features are off"),
            None => Ok(()),
        }
    }
}
