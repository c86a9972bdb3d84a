//! Rewrites a log's sealed segments as *packs*, the files that hold compressed or compacted records.
//!
//! One run over a log is a *pass*. A pass compresses records, or compacts them, or does both. To compact means to
//! remove each record that has a *successor*, which is a later record with the same key. The other records, including
//! those without a key, stay and keep their offsets. A compacting pass also merges small segments, and *purges*
//! (removes) old delete markers. A delete marker, which Kafka calls a tombstone, is a record with a key and a null
//! value. It stays for at least `retain_deletes`, so that consumers can see the delete, and forever if that option
//! isn't set. In this code, a *tombstone* is something else: the placeholder for a record that was lost to damage.
//!
//! # Terms
//!
//! - A *frame* is one record as it is encoded on disk, with its length and its checksum.
//! - A *store* is a segment's data file, like Kafka's `.log` file. The store of a *plain* segment is a series of
//!   frames. The store of a pack consists of a head, blocks and a table, and ends with a copy of the head.
//! - A *block* holds about 32 KiB of frames, or up to about 1 MiB if it is compressed.
//! - The *table* lists the first offset of each block, and the block's position in the store.
//! - The *head* is the pack's metadata, such as its range of offsets and how far it is compacted. A finished pack is
//!   never changed in place, so changing its head means writing the whole pack again.
//! - A record is *committed* once `Log::truncate_after` can no longer remove it. In a standalone log, that is so from
//!   its append on. In a cluster, Raft decides it.
//! - A *cursor* is a consumer's saved offset. A *holding cursor* has a flag, its *hold*, that protects the records
//!   which the consumer hasn't read yet.
//! - The *Go original* is the program on which this project is based. Its frames have no checksums, and a log that it
//!   wrote can still be opened and continued.
//!
//! # The steps of a pass
//!
//! `PackPass` in `packing/pass.rs` runs these steps. A pass that only compresses has no limit and skips step 2. The
//! steps use several offsets, such as `clean_to`, which the next section defines.
//!
//! 1. **Choose the inputs and the limit.** The inputs are the sealed segments whose records are all committed. The
//!    limit is the end of the last input. The caller may lower it with `keep_from`, to protect the records that are
//!    younger than the log's minimum lag, or that a holding cursor hasn't read. Compaction removes no record from the
//!    limit on, and doesn't count such a record as a successor. If the limit is below `clean_to`, this pass uses the
//!    limit as its `clean_to`.
//! 2. **Map the keys** (`packing/pass.rs`). The pass reads the records from `clean_to` to the limit, and notes the
//!    newest offset of each key. It needn't read the records below `clean_to`, because earlier passes have already
//!    removed everything that those records supersede. If the map is full, the limit is lowered to the first record
//!    whose key didn't fit, and the next pass continues there.
//! 3. **Plan** (`packing/plan.rs`). The pass decides whether delete markers are old enough to be purged. It then
//!    divides the inputs into *merge groups*: runs of adjacent segments that are small enough to become one pack. A
//!    pack that is alone in its group is left as it is if neither its records nor its head would change. Each head
//!    stores the limit of the last pass that compacted the pack, as `compacted_to`. A pass that compacts new records
//!    has a higher limit than that, so it rewrites all older packs. Planning reads no records: to find the packs with
//!    markers to purge, it uses the offset of each pack's oldest delete marker, which the head stores too.
//! 4. **Write the pack of a group** into a temporary file (`packing/new_pack.rs`), beginning with the oldest group. The
//!    pass copies every record, except those for which the map has a newer offset, the delete markers below `purge_to`,
//!    and the records below a cluster's log start offset, which `truncate` or retention has moved. Tombstones have no
//!    key, so they are copied like other records without one. The pass then syncs the file, and reads it back to verify
//!    it.
//! 5. **Swap the pack in** (`Log::swap` in `log/log/maintenance.rs`). The log renames the pack over the store of the
//!    group's first segment, syncs the directory, renames the pack's index, and deletes the group's other segments.
//!    Steps 4 and 5 repeat for each group.
//!
//! If a group is larger than the free disk space, a dry run before step 4 measures its pack without writing the blocks.
//! A group whose pack doesn't fit is skipped, and is tried again if the other groups have freed some space.
//!
//! # The offsets
//!
//! ```text
//!                                 aging.offset    compacted_to
//!                       purged_to  = purge_to     = clean_to              limit       next offset
//!                           |          |               |                    |              |
//! offsets           --------+----------+---------------+--------------------+--------------+--->
//!
//! segments          [ packs from earlier passes       ][ sealed, plain     ][ active       ]
//! step 2, keys      [ not read                        ][ put into the map  ][ not read     ]
//! step 4, records   [ removed if the map has a newer offset                ][ kept         ]
//! step 4, markers   [ purged          ][ treated like other records        ][ kept         ]
//! ```
//!
//! The drawing shows the start of a pass that purges delete markers. Afterwards, `compacted_to` and `clean_to` have
//! moved up to the limit, and `purged_to` has moved towards `purge_to`. Three of the values are stored in the head of
//! each pack, so that they survive a restart. The others are computed for each pass.
//!
//! - `compacted_to` (stored) is the limit of the last pass that compacted the pack, so it may lie far beyond the pack's
//!   own end. No record in the pack has a successor below this offset. A pack that was copied from Kafka has 1 here,
//!   which allows gaps but claims nothing about its keys.
//! - `clean_to` (computed) is the offset up to which the whole log is compacted: below it, each key has at most one
//!   record. It is the lowest `compacted_to` of all segments that have records, where a segment that was never
//!   compacted counts with its base offset. So if a pass stops before it has finished all groups, `clean_to` stays
//!   below the limit, and the next pass maps those keys again.
//! - `aging` (stored) is the timer for delete markers, and consists of an offset and a time. The markers below that
//!   offset have been the only records of their keys since that time. One timer serves the whole log, and *covers* all
//!   markers below its offset. If the timer covers no marker, a pass starts it again, with the current time and the
//!   offset `clean_to - 1`. That leaves out the record just before `clean_to`, which may be the log's last record. The
//!   last record is never purged, because a consumer has to read it to reach the end of the log.
//!
//!   A pass stores the timer in every pack that it compacts, but reads it only from the first pack. If retention
//!   removes that pack, the timer of the next pack takes over. That timer may be an older one, which is safe, because
//!   what it says about the markers below its offset is still true.
//! - `purge_to` (computed) is the offset below which this pass purges delete markers. It is 0 until the timer has run
//!   for `retain_deletes`. The first pass that finds the timer expired takes the timer's offset as `purge_to`. If this
//!   pass has a lower `clean_to - 1`, for example because a hold was moved back, it takes that instead. The same pass
//!   starts the timer again for the newer markers, with the `clean_to` that it began with. If it stores the new timer
//!   in the first pack but skips a later group, that group's markers wait for the new timer.
//! - `purged_to` (stored) is the offset after the last marker that was really purged. A merged pack gets the highest
//!   value of its inputs. When a backup or another node copies a pack, it gets this value with the records. If the
//!   copy's own `clean_to` is lower, the copy may hold an old value whose delete marker it will never receive. It then
//!   can't be continued, and the log has to be copied again from the start (see `log/copies/receiver.rs`).
//!
//! # An example
//!
//! ```text
//! offset       0      1       2      3       4
//! at first   fig=1  pear=1  fig=2  pear=X  plum=1    X is a delete marker; clean_to is 0
//! pass 1       -      -     fig=2  pear=X  plum=1    the limit is 5, so compacted_to becomes 5
//! pass 2       -      -     fig=2  pear=X  plum=1    clean_to is 5; aging becomes (4, now)
//! pass 3       -      -     fig=2    -     plum=1    purge_to is 4; purged_to becomes 4
//! ```
//!
//! Pass 1 maps all five records, and removes the two that have successors. Pass 2 finds the marker below `clean_to`,
//! which proves that no older value of `pear` is left, and starts the timer. Pass 3 is the first pass that runs at
//! least `retain_deletes` after pass 2, and purges the marker. A server runs passes 2 and 3 even on an idle log.
//!
//! # Transactions
//!
//! The limit is at most the stable offset, so compaction never meets a record of an open transaction. An aborted record
//! is no successor, and is removed unless it is the last record before the limit. Removing an aborted delete marker
//! doesn't raise `purged_to`, because no reader was ever meant to see it. Compression ignores transactions.
//!
//! # Why a crash is safe
//!
//! - A record is removed only if its successor is committed and in a sealed segment, which is durable. So a crash can't
//!   take away the successor after the older record has gone.
//! - A marker is purged only below `clean_to`, where *earlier* passes have removed all older values of its key. So no
//!   group depends on another: whichever groups a pass has finished, no deleted key comes back.
//! - The rename in step 5 is the commit point. Before it, the inputs are untouched, and the next writer that opens the
//!   log deletes the temporary files. After it, the pack is complete and synced. If a crash leaves some inputs behind,
//!   their offsets lie inside the pack's range, so readers ignore them and the next writer deletes them.
//!
//! # Why concurrent reads and appends are safe
//!
//! - Appends go to the active segment, which is never an input. They wait for a pass only while step 5 replaces the
//!   list of segments in memory.
//! - A pass never changes an input's files in place. A reader that has them open keeps reading the old records, even
//!   after the files were replaced or deleted.
//! - A reader that opens a store after the swap finds either the pack under that name, or no file. In the second case
//!   it opens the nearest store before the missing one. That store is the pack, because the inputs are deleted only
//!   after the rename, and the oldest first. This also works for a reader in another process.
//! - Retention may delete inputs while their pack is written. Step 5 checks that all inputs are still in the log, under
//!   the lock that retention takes, too. If one is gone, the pass discards the pack and starts again.
//!
//! `service/packer.rs` says when a server runs a pass, and how that interacts with retention, a full disk and
//! holds. `repair.rs` writes a pack in place of a damaged segment. `docs/internals/format-packs.md` specifies the bytes
//! of a pack.

pub(super) mod control;
pub(super) mod frame_copy;
pub(super) mod merge;
pub(super) mod new_pack;
pub(super) mod options;
pub(super) mod pass;
mod plan;
pub(super) mod repair;
pub(super) mod repair_error;
pub(super) mod replacement;
