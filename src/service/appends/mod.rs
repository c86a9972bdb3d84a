//! The way of a batch to whoever commits it: the bounded queue, the decision, and the spans that trace it.

pub(super) mod append_span;
pub(super) mod decision;
pub(super) mod queue;
