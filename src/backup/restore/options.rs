//! What the user has chosen for a restore of topics.

use crate::log::copies::restore::source::Alterations;
use crate::records::partitioner::Partitioner;

#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) is_dry_run: bool,
    /// Whether the run goes on although retention could remove records at once, or deleted keys could return.
    pub(crate) accepts_loss: bool,
    /// The partitioner of the topics' producers, if the user has named it.
    pub(crate) partitioner: Option<Partitioner>,
    /// Whether each newer record stays in its partition.
    pub(crate) keeps_partitions: bool,
    pub(crate) alterations: Alterations,
}
