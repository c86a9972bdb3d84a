//! The way of a batch to whoever commits it: the bounded queue, the decision, and the spans that trace it.

pub(super) mod decision;
pub(crate) mod queue;
