//! Backups of compacted and compressed logs: no copy lacks a key's newest value, and no deleted key comes back.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, iter};

use proglog::log::{
    Append, CatalogReader, Header, Log, LogConfig, LogName, LogSet, NewRecord, PackOptions,
    PackStatus, SyncPolicy,
};
use proglog::testing::private_methods::*;

use rustix::process::Signal;

use crate::cli::backup::{Source, from_both};
use crate::cli::http::try_call;
use crate::cli::logs::assert_fails;
use crate::cli::support::{RunOutput, promote};
use crate::serving::Serving;

fn with_log(source: &Source, work: impl FnOnce(&Log)) {
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let default = Arc::new(Log::open(&source.place.log(), config).expect("a directory"));
    let logs = LogSet::beside(&default).expect("its logs");
    work(&logs.get(&LogName::new("kv").expect("a name")).expect("a log"));
    drop((logs, default));
    // Another test's child process holds the lock until its `exec`.
    let dir = fs::File::open(source.place.log()).expect("a directory");
    dir.lock().and_then(|()| dir.unlock()).expect("the lock");
}

/// Appends a record for each letter, which is its key. A capital letter deletes that key.
fn update(source: &Source, keys: &str) {
    let null = [Header { name: "proglog-null-value".to_owned(), value: Vec::new() }];
    with_log(source, |log| {
        for letter in keys.bytes() {
            let key = Some(&[letter.to_ascii_lowercase()][..]);
            let record = match letter.is_ascii_uppercase() {
                true => NewRecord { key, headers: &null, ..NewRecord::default() },
                false => NewRecord { key, ..NewRecord::new(&[b'v'; 300]) },
            };
            log.append(&Append::new(&[record])).expect("an append");
        }
    });
}

fn compact(source: &Source, purges: bool) {
    let mut options = PackOptions::default();
    options.compact = true;
    options.compress = true;
    options.retain_deletes = purges.then_some(Duration::from_secs(1));
    with_log(source, |log| {
        log.seal().expect("sealed");
        for hour in 1..=4 {
            options.now_us = Some(hour * 3_600_000_000);
            log.pack(&options).expect("a pass");
        }
        assert_eq!(log.pack_status().purged_to.0 > 0, purges);
    });
}

fn status_of_copy(source: &Source) -> PackStatus {
    let reader = CatalogReader::open(&source.copy()).expect("a backup");
    let catalog = reader.load().expect("a catalog");
    let entry = catalog.logs().find(|log| log.name.as_str() == "kv").expect("a log");
    reader.read(entry).expect("a reader").pack_status()
}

/// The stores of the only named log in a directory, the oldest first.
fn stores(dir: &Path) -> Vec<PathBuf> {
    let reader = CatalogReader::open(dir).expect("a directory");
    let catalog = reader.load().expect("a catalog");
    let entry = catalog.logs().find(|log| !log.name.is_default()).expect("a log");
    let segments = reader.read(entry).expect("a reader").segments();
    let dir = reader.path_of(entry);
    segments.iter().map(|it| dir.join(format!("{}.store", it.base_offset))).collect()
}

/// Changes a bit in the first block of the newest pack. Returns that store, and its intact bytes.
fn damage_last_pack(source: &Source) -> (PathBuf, Vec<u8>) {
    let store = stores(&source.place.log()).into_iter().nth_back(1).expect("a pack");
    let intact = fs::read(&store).expect("a store");
    let mut damaged = intact.clone();
    damaged[180] ^= 1;
    fs::write(&store, damaged).expect("a store");
    (store, intact)
}

/// Runs the first command that a message suggests.
fn follow_advice(source: &Source, output: &RunOutput) {
    let mut commands = output.stderr.split('`').filter_map(|text| text.strip_prefix("proglog "));
    let command = commands.find(|command| command.contains("--yes"));
    source.place.run_bare(command.expect(&output.stderr)).success();
}

fn n_in_copy(source: &Source) -> usize {
    source.in_copy("--log kv read --format json").lines().count()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_compacted_log_is_copied_continued_and_restored() {
    from_both(|source| {
        source.run("logs create kv --compact --segment-bytes 1KiB --retain-deletes 30d");
        update(source, "abababababcAbb");
        compact(source, false);
        let said = source.back_up("").success();
        assert!(said.contains("kv: 3 records copied; lowest offset 0, next offset 14"), "{said}");
        source.assert_equal("kv");

        // The last record of the copy is gone from the source, and so are the first new ones.
        update(source, "bbbbbbbbCd");
        compact(source, false);
        update(source, "e");
        source.back_up("").success();
        assert_eq!(n_in_copy(source), 7);
        source.in_copy("verify --all");
        source.place.run_bare("-d restored restore copy").success();
        for words in ["--log kv read --format json", "logs list --output json"] {
            let restored = source.place.run_bare(&format!("-d restored {words}")).success();
            assert_eq!(restored.lines().count(), source.in_copy(words).lines().count());
            assert!(
                words.starts_with("--log") || restored.contains(r#""compact":true"#),
                "{restored}"
            );
        }

        source.back_up(" --prune").success();
        source.assert_equal("kv");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_that_has_missed_a_purged_marker_says_how_to_go_on() {
    from_both(|source| {
        source.run("logs create kv --compact --segment-bytes 1KiB");
        update(source, "ab");
        source.back_up("").success();
        update(source, "Abbbb");
        compact(source, true);
        let output = source.back_up(" --accept-loss");
        assert_eq!(n_in_copy(source), 2);
        follow_advice(source, &output);
        assert_fails(output, 4, "has purged delete markers");

        source.back_up("").success();
        source.assert_equal("kv");
        assert_eq!(n_in_copy(source), 1);
    });
}

#[test]
fn a_backup_is_compressed_by_the_settings_and_compacted_only_with_prune() {
    from_both(|source| {
        source.run("logs create kv --compact --compress --segment-bytes 1KiB");
        update(source, "abababababab");
        source.back_up("").success();
        let status = status_of_copy(source);
        assert!(status.n_packs > 0 && status.uncompressed_bytes == 0, "{status:?}");
        assert_eq!(n_in_copy(source), 12);
        source.back_up(" --prune").success();
        assert_eq!(n_in_copy(source), 2);
        source.in_copy("verify --all");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_stays_restorable_if_damage_ends_a_later_run_between_packs() {
    from_both(|source| {
        source.run("logs create kv --compact --segment-bytes 1KiB");
        update(source, "ab");
        source.back_up("").success();
        update(source, "cdefghijklmnab");
        source.run("pack");
        damage_last_pack(source);

        assert_fails(source.back_up(""), 3, "kv");
        assert_eq!(n_in_copy(source), 2);
        source.in_copy("verify --all");
        source.place.run_bare("-d restored restore copy").success();
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_log_is_copied_after_the_repair_of_a_pack_below_purged_markers() {
    for keeps_blocks in [false, true] {
        from_both(|source| {
            source.run("logs create kv --compact --segment-bytes 1KiB");
            update(source, "abcdefghijklmnNo");
            let mut options = PackOptions::default();
            options.compact = true;
            options.retain_deletes = Some(Duration::ZERO);
            with_log(source, |log| {
                log.seal().expect("sealed");
                while log.pack(&options).expect("a pass").n_segments > 0 {}
                assert_eq!(log.pack_status().purged_to.0, 15);
            });
            let store = &stores(&source.place.log())[1];
            let mut bytes = fs::read(store).expect("a store");
            // Neither head is left.
            bytes[20] ^= 1;
            bytes.truncate(if keeps_blocks { bytes.len() - 1 } else { 0 });
            fs::write(store, bytes).expect("a store");
            source.run("--log kv repair --yes --accept-loss");
            source.run("verify --all");
            source.back_up("").success();
            source.assert_equal("kv");
            source.place.run_bare("-d restored restore copy").success();
        });
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_lost_block_stays_one_block_in_a_copy() {
    from_both(|source| {
        source.run("logs create kv --compact");
        update(source, &"ab".repeat(1500));
        compact(source, false);
        damage_last_pack(source);
        source.run("--log kv repair --yes --accept-loss");
        source.back_up("").success();
        assert!(status_of_copy(source).packed_bytes < 1000, "{:?}", status_of_copy(source));
        assert!(source.in_copy("--log kv verify --output json").contains(r#""lost":3000"#));
        update(source, "c");
        source.back_up("").success();
        source.assert_equal("kv");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_copy_that_ends_inside_a_lost_block_is_continued() {
    from_both(|source| {
        source.run("logs create kv --compact");
        for key in 0..6 {
            let append = format!("--log kv append --key {key}");
            source.place.run_with(&append, &[b'v'; 9000]).success();
            if key == 1 {
                source.back_up("").success();
            }
        }
        source.run("pack");
        damage_last_pack(source);
        source.run("--log kv repair --yes --accept-loss");
        let output = source.back_up("");
        for words in ["can't be compared", "may bring back deleted keys"] {
            assert!(output.stderr.contains(words), "SILENT: {}", output.stderr);
        }
        output.success();
        assert_eq!(source.back_up("").stderr, "");
        assert_eq!(source.in_copy("--log kv read --format %k"), "0\n1\n4\n5\n");
        source.in_copy("verify --all");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_unfinished_copy_that_was_accepted_is_not_continued() {
    from_both(|source| {
        source.run("logs create kv --compact --segment-bytes 1KiB");
        update(source, "abcdefghijklmnAb");
        source.run("pack");
        let (store, intact) = damage_last_pack(source);
        assert_fails(source.back_up(""), 3, "kv");
        fs::write(store, intact).expect("a store");
        follow_advice(source, &source.place.run_bare("-d copy repair --yes --accept-loss"));
        source.in_copy("verify --all");

        let output = source.back_up("");
        follow_advice(source, &output);
        assert_fails(output, 4, "may lack keys");
        source.back_up("").success();
        source.assert_equal("kv");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn what_the_source_has_compressed_is_compressed_in_a_backup_and_a_restore() {
    let size = |dir: &Path| -> u64 {
        stores(dir).iter().map(|store| fs::metadata(store).expect("a store").len()).sum()
    };
    for setting in [" --compress", ""] {
        from_both(|source| {
            source.run(&format!("logs create kv{setting}"));
            // The second run continues the copy after its plain newest record.
            for _ in 0..2 {
                update(source, &"ab".repeat(100));
                source.run("--log kv pack --compress");
                update(source, "c");
                source.back_up("").success();
            }
            source.assert_equal("kv");
            let restored = source.copy().with_file_name("restored");
            source.place.run_bare("-d restored restore copy").success();
            source.place.run_bare("-d restored verify --all").success();
            let sizes = [source.place.log(), source.copy(), restored].map(|dir| size(&dir));
            assert!(sizes.iter().all(|size| *size < sizes[0] + 1024), "{sizes:?}");
        });
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_flag_compresses_the_copies_of_logs_without_a_setting() {
    from_both(|source| {
        source.run("logs create kv --segment-bytes 1KiB");
        update(source, "abababababab");
        source.back_up("").success();
        assert_eq!(status_of_copy(source).n_packs, 0);
        source.place.run_bare("-d restored restore copy --compress").success();
        let blocks = source.place.run_bare("-d restored --log kv dump-index").success();
        assert!(blocks.contains("zstd"), "{blocks}");
        source.back_up(" --compress").success();
        assert_eq!(status_of_copy(source).uncompressed_bytes, 0);
        source.assert_equal("kv");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_source_that_was_restored_and_compacted_is_a_mismatch() {
    // The keys that follow `abc` in the backup's history, whether the backup is compacted, and the keys in the source's.
    for (lost, flags, new) in [
        // Both have a record at an offset that was used twice.
        ("hhhh", "", "nAhhhhh"),
        // The source has compacted all those offsets, and never got the key `x`.
        ("xhhh", "", "hhhhhh"),
        ("Ahhh", "", "hhhhhh"),
        // The backup has compacted the offset at which the source has the key `n`.
        ("hhhh", " --prune", "nhhhhh"),
        // The source has purged a delete marker at an offset where the backup has a value.
        ("hhhh", "", "hAhhhh"),
    ] {
        from_both(|source| {
            source.run("logs create kv --compact");
            update(source, "abc");
            source.run("backup older");
            update(source, lost);
            source.back_up(flags).success();
            fs::remove_dir_all(source.place.log()).expect("removed");
            source.run("restore older");
            promote(source.place.log());
            update(source, new);
            source.run(if new.starts_with("hA") { "pack --retain-deletes 0s" } else { "pack" });
            let before = n_in_copy(source);
            assert_fails(source.back_up(""), 5, "a different log, or was restored");
            assert_eq!(n_in_copy(source), before);
        });
    }
}

#[test]
fn a_backup_whose_last_records_were_compacted_or_purged_in_the_source_is_continued() {
    from_both(|source| {
        source.run("logs create kv --compact --segment-bytes 1KiB");
        update(source, "abcAbC");
        source.back_up("").success();
        update(source, "bd");
        compact(source, true);
        source.back_up("").success();
        assert_eq!(source.in_copy("--log kv read --latest --format %k"), "b\nd\n");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_restored_log_recognizes_the_retry_of_a_compacted_record() {
    let open_order = |server: Serving| {
        let headers = ["Idempotency-Key: one", "X-Proglog-Key: o"];
        let send = || try_call(server.http, "POST /v1/logs/kv/records", &headers, "open");
        let (_, response) =
            iter::repeat_with(send).take(10_000).flatten().find(|it| it.0 != 503).expect("a start");
        server.stop(Signal::TERM);
        response
    };
    // The source has compacted the record, or the backup does.
    for flags in ["", " --prune"] {
        from_both(|source| {
            source.run("logs create kv --compact");
            open_order(source.place.serve());
            update(source, "o");
            if flags.is_empty() {
                source.run("pack");
            }
            source.back_up(flags).success();
            assert_eq!(n_in_copy(source), 1);
            fs::remove_dir_all(source.place.log()).expect("removed");
            source.run("restore copy");
            promote(source.place.log());
            assert_eq!(open_order(source.place.serve())["duplicate"], true, "TWICE");
        });
    }
}
