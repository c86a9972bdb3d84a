//! The way of a batch to whoever commits it: the bounded queue, and the spans that trace it.

pub(super) mod append_span;
pub(super) mod queue;
