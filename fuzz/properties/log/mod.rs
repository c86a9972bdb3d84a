//! The properties that call what is private to the log. The library compiles them as its module `log::fuzzing`.

#[cfg(feature = "directory")]
pub(crate) mod as_of;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub(crate) mod bucket;
pub(crate) mod catalog;
pub(crate) mod frame;
pub(crate) mod journal;
pub(crate) mod outcomes;
pub(crate) mod pack;
#[cfg(feature = "directory")]
pub(crate) mod restore;
pub(crate) mod stored_batch;
