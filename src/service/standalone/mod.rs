//! The backend of a server without a cluster, and so the twin of `cluster::logs`: `local` is one log, and `local_set`
//! all logs of a directory.

pub(super) mod local;
pub(super) mod local_set;
