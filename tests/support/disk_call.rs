//! The calls that a simulated disk knows.

/// The kinds of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    CreateDir,
    Create,
    Remove,
    Rename,
    SyncDir,
    SetLen,
    Write,
    Reserve,
    ReserveAhead,
    Sync,
    Open,
    List,
    Len,
    Read,
    Map,
    /// The last handle of a file is dropped. This never fails.
    Close,
}

impl Call {
    pub(crate) fn only_reads(self) -> bool {
        matches!(self, Call::Open | Call::List | Call::Len | Call::Read | Call::Map)
    }

    pub(crate) fn needs_room(self) -> bool {
        use Call::{Create, CreateDir, Reserve, ReserveAhead, Write};
        matches!(self, CreateDir | Create | Write | Reserve | ReserveAhead)
    }
}
