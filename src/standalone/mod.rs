//! The backend of a server without a cluster, and so the twin of `cluster::logs`: `local` is one log, and `local_set`
//! all logs of a directory.

mod local;
pub(crate) mod local_set;

pub use local_set::LocalLogSet;
