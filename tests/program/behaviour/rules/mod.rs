//! The list of rules. Rejections are compared by their stable codes, which are the same for all interfaces.
//!
//! After each rule stand the features that it needs. Each adapter in `interfaces` says which of them it lacks, and why.

mod cursors;
mod groups;
mod holds;
mod limits;
mod logs;
mod producers;
mod records;
mod topics;

use crate::behaviour::case::Case;
use crate::behaviour::interfaces::Feature;

/// The logs that a rule uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// One empty log. The rule runs on the default log, and on a named one.
    AnyLog,
    /// Named logs of its own.
    NamedLog,
    /// All logs of a deployment with tight limits.
    Server,
}

pub(crate) struct Rule {
    pub(crate) name: &'static str,
    pub(crate) scope: Scope,
    features: &'static [Feature],
    pub(crate) check: fn(&Case<'_>),
}

impl Rule {
    pub(crate) fn needs(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
            || (feature == Feature::Catalog && self.scope != Scope::AnyLog)
    }
}

macro_rules! rules {
    ($($scope:ident { $($file:ident::$rule:ident $(: $($feature:ident),+)?;)* })*) => {
        pub(crate) const RULES: &[Rule] = &[$($(Rule {
            name: concat!(stringify!($file), "::", stringify!($rule)),
            scope: Scope::$scope,
            features: &[$($(Feature::$feature),+)?],
            check: $file::$rule,
        },)*)*];
    };
}

rules! {
    // The rules that wait for retention come first, so that the others run meanwhile.
    NamedLog {
        holds::retention_by_size_stops_at_a_hold: Segments;
        logs::retention_by_age_empties_a_quiet_log;

        logs::a_new_log_is_empty_and_has_its_settings;
        logs::a_name_is_taken_once;
        logs::of_concurrent_creations_one_wins;
        logs::a_bad_name_is_rejected;
        logs::bad_settings_create_nothing;
        logs::a_limit_above_the_servers_creates_nothing: CheckedRecordLimits;
        logs::no_call_creates_a_log;
        logs::each_log_has_its_own_records_and_cursors;
        logs::a_log_has_its_own_limits: Segments;
        logs::a_setting_changes_at_once_and_alone: ChangingSettings, Segments;
        logs::a_bad_setting_changes_nothing: ChangingSettings;
        logs::a_deleted_log_is_gone_everywhere;
        logs::a_log_that_is_created_again_starts_anew;
        logs::an_old_id_reaches_nothing_of_a_new_log: LogIds, Truncation;
        logs::an_old_id_changes_no_setting: LogIds, ChangingSettings;
        logs::a_tailing_reader_learns_of_a_deletion;
        logs::a_tailing_reader_gets_nothing_of_a_new_log: LogIds;

        topics::each_partition_is_a_log_with_the_settings: Topics;
        topics::of_concurrent_creations_one_wins_entirely: Topics;
        topics::a_rejected_creation_leaves_no_log: Topics;
        topics::a_topic_grows_with_its_settings_and_never_shrinks: Topics;
        topics::a_setting_changes_in_all_partitions_at_once: Topics, ChangingSettings;
        topics::a_setting_of_one_log_leaves_the_others: Topics, ChangingSettings;
        topics::a_deletion_takes_all_records_and_cursors_and_no_other_topic: Topics;
        topics::a_hole_hides_the_logs_behind_it_and_loses_none: Topics;

        cursors::cursors_of_several_logs_move_all_or_none: AtomicCursors;

        groups::the_lag_covers_every_partition_from_its_lowest_offset: Groups;
        groups::a_plain_cursor_is_no_group_and_stays: Groups;
        groups::a_reset_moves_all_partitions: Groups;
        groups::a_reset_in_one_partition_leaves_the_others: Groups;
        groups::a_shift_moves_the_offsets_that_exist_within_their_partitions: Groups;
        groups::one_topic_is_dropped_while_the_group_consumes_another: Groups;
        groups::the_offsets_of_a_group_with_members_stay: Groups;
        groups::force_removes_the_members: Groups;
        groups::a_bad_request_creates_no_group: Groups;

        producers::an_unknown_producer_starts_at_0: Producers, CheckedFirstSequences;
        producers::each_log_has_its_own_producers: Producers;
        producers::a_retry_gets_its_offsets_under_stricter_settings: Producers, StartingCompaction;
    }

    AnyLog {
        records::offsets_are_dense;
        records::a_batch_gets_offsets_in_a_row;
        records::a_value_comes_back_byte_for_byte;
        records::an_empty_value_is_a_record;
        records::an_expected_offset_that_holds_appends: ExpectedOffsets;
        records::an_expected_offset_that_does_not_hold_appends_nothing: ExpectedOffsets;
        records::a_batch_of_nothing_is_rejected;
        records::a_record_over_the_limit_is_rejected_with_its_batch;
        records::the_next_offset_has_no_record: SingleReads;
        records::an_offset_past_the_end_is_out_of_range;
        records::a_range_is_read_in_order;
        records::the_end_of_the_log_is_an_empty_range;
        records::an_acknowledged_record_is_read_everywhere;
        records::a_record_that_is_not_there_yet_is_waited_for;
        records::a_tailing_reader_gets_each_record_once;
        records::removed_records_are_out_of_range_and_the_rest_is_there;
        records::truncation_removes_whole_segments_up_to_the_end: Truncation, Segments, CoarseTruncation;

        cursors::a_cursor_is_set_moved_and_listed: Catalog;
        cursors::the_lag_is_the_distance_to_the_end: Catalog;
        cursors::a_deleted_cursor_is_gone: Catalog;
        cursors::a_bad_name_is_rejected: Catalog;
        cursors::a_move_keeps_the_note_and_the_hold: Catalog, SettingHolds;
        cursors::an_expected_offset_guards_each_change: Catalog, CheckedCursors;
        cursors::of_concurrent_moves_from_one_offset_one_wins: Catalog, CheckedCursors;
        cursors::a_cursor_beyond_the_end_is_rejected: Catalog, CheckedCursors;
        cursors::a_cursor_stays_when_its_records_are_removed: Catalog;

        holds::truncation_stops_at_the_oldest_hold: Catalog, Truncation;
        holds::a_hold_ends_with_its_release_or_its_cursor: Catalog, SettingHolds;
        holds::a_hold_keeps_no_more_than_its_limit: Catalog, Truncation, Segments;

        producers::the_last_five_batches_are_recognized: Producers;
        producers::concurrent_retries_are_stored_once: Producers;
        producers::a_sequence_with_other_records_is_rejected: Producers;
        producers::a_gap_is_rejected_until_it_is_filled: Producers;
        producers::a_higher_epoch_fences_the_lower: Producers;
        producers::a_rejected_batch_keeps_its_sequence: Producers;
        producers::an_epoch_out_of_range_is_rejected: Producers;
        producers::a_duplicate_is_recognized_before_its_expected_offset: Producers, ExpectedOffsets;
        producers::an_idempotency_key_stores_one_batch: Producers, RetryExtensions;
    }

    Server {
        limits::logs_are_listed_by_name;
        limits::pages_have_each_log_once: Paging;
        limits::the_number_of_logs_is_limited;
        limits::a_closed_log_keeps_its_records_settings_and_readers;
        limits::a_closed_log_keeps_its_producers: Producers;
        limits::a_retry_of_removed_records_is_not_appended_again: Producers, RetryExtensions;
        limits::the_default_log_is_neither_created_nor_deleted;
        limits::the_default_log_has_its_own_id: LogIds;

        topics::partitions_count_towards_the_limit_of_logs: Topics;
    }
}
