//! The limit of open files. Connections must leave enough of them for the log: if a segment can't be created, appends
//! are rejected until the next start, and if one can't be opened, reads of it fail.

pub(crate) use crate::platform::file_limit::raise;

/// The number of connections to accept: `wanted`, but at most half of the files, so that the log has the other half.
pub(crate) fn connections(wanted: usize, limit: Option<u64>) -> usize {
    let half = limit.map_or(usize::MAX, |limit| usize::try_from(limit / 2).unwrap_or(usize::MAX));
    wanted.min(half).max(1)
}

/// The number of logs that a command may keep open. Each has two files open, and half of the files stay free.
pub(crate) fn readers(limit: Option<u64>) -> usize {
    limit.map_or(usize::MAX, |limit| usize::try_from(limit / 4).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_files_are_left_to_the_log() {
        assert_eq!(connections(1024, None), 1024);
        assert_eq!(connections(1024, Some(1 << 20)), 1024);
        assert_eq!(connections(1024, Some(1024)), 512);
        assert_eq!(connections(1024, Some(1)), 1);
    }
}
