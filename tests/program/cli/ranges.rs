//! `read` and `dump-index` print for a range what they print of it for the whole log, and read little besides.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Command;

use fastrand::Rng;
use serde_json::Value;

use crate::cli::support::Place;

const N_RECORDS: usize = 6000;

/// Every 700th record has `needle`, and a few are empty.
fn value(offset: usize) -> String {
    match (offset % 700, offset % 450) {
        (699, _) => format!("needle {offset}"),
        (_, 449) => String::new(),
        _ => format!("record {offset} of a log with several segments"),
    }
}

/// A log of several segments. The older ones are compressed.
fn filled() -> Place {
    let place = Place::new();
    for (offsets, is_packed) in [(0..2000, true), (2000..N_RECORDS, false)] {
        let lines = String::from_iter(offsets.map(|offset| value(offset) + "\n"));
        place
            .run_with("append --segment-bytes 200KiB --batch-records 100", lines.as_bytes())
            .success();
        if is_packed {
            place.run("pack --compress").success();
        }
    }
    place
}

#[test]
fn read_keeps_to_its_range_count_and_pattern() {
    let place = filled();
    let random = &mut Rng::with_seed(1);
    for pattern in ["", "needle", "absent", "9", "^ne"] {
        for format in ["value", "%v"] {
            let from = random.usize(..N_RECORDS / 2);
            let to = random.usize(N_RECORDS / 2..=N_RECORDS);
            let count = [3, 1000, N_RECORDS][random.usize(..3)];
            let is_match = |value: &String| value.contains(pattern.trim_start_matches('^'));
            let matches = (from..to).map(value).filter(is_match).take(count);
            let grep =
                if pattern.is_empty() { String::new() } else { format!(" --grep {pattern}") };
            let words =
                format!("read --offset {from}:{to} --count {count} --format {format}{grep}");
            assert!(place.run(&words).success().lines().eq(matches), "{words}");
        }
    }
}

#[test]
fn a_search_moves_its_cursor_to_just_after_the_last_match_that_it_prints() {
    let place = filled();
    for offset in [699, 1399, 2099] {
        let said = place.run("read --cursor searcher --grep needle --count 1").success();
        assert_eq!(said, format!("needle {offset}\n"));
    }
}

#[test]
fn a_search_without_a_hit_still_reports_damage() {
    let place = filled();
    overwrite(&place, "2000.store", 30_000, b"\xFF\xFF");
    assert_eq!(place.run("read --grep absent").exit, Some(3));
}

fn overwrite(place: &Place, name: &str, position: u64, bytes: &[u8]) {
    let file = File::options().write(true).open(place.log().join(name)).expect(name);
    file.write_all_at(bytes, position).expect("written");
}

#[test]
fn dump_index_prints_the_rows_of_a_range_also_around_damage() {
    let place = filled();
    overwrite(&place, "0.store", 300, b"\xFF\xFF");
    overwrite(&place, "2000.store", 30_000, b"\xFF\xFF");
    // Entries 100 to 109 become zeros, and those from 1,000 on unused space.
    overwrite(&place, "2000.index", 1200, &[0; 120]);
    let index_bytes = fs::metadata(place.log().join("2000.index")).expect("an index").len();
    overwrite(&place, "2000.index", 12_000, &vec![0; index_bytes as usize - 12_000]);
    let dump = |range: &str| {
        place.run(&format!("dump-index --check --output json --offset {range}")).stdout
    };
    let whole = dump("0:");
    assert!(["damaged", "BAD", "missing"].iter().all(|state| whole.contains(state)));
    let rows = Vec::from_iter(whole.lines().map(|line| {
        let row: Value = serde_json::from_str(line).expect("JSON");
        let start = row["offset"].as_u64().expect("an offset");
        (start..row["end_offset"].as_u64().unwrap_or(start + 1), line)
    }));
    for from in [0, 5, 700, 1995, 2000, 2095, 2105, 2995, 3000, 3100, 5000, 5995, 7000] {
        let to = from + 10;
        let wanted = rows.iter().filter(|(offsets, _)| offsets.start < to && from < offsets.end);
        assert!(dump(&format!("{from}:{to}")).lines().eq(wanted.map(|(_, line)| *line)), "{from}");
    }
}

#[test]
fn dump_index_reads_little_for_a_few_entries() {
    let place = Place::new();
    let random = &mut Rng::with_seed(1);
    let line = |_| String::from_iter((0..500).map(|_| random.alphanumeric())) + "\n";
    let lines = String::from_iter((0..6000).map(line));
    place.run_with("append --segment-bytes 1MiB", lines.as_bytes()).success();
    // Once the log is compressed, it has three blocks of about 730 kB.
    for max_bytes in [400_000, 900_000] {
        // A shell counts the bytes that its finished children have read as its own.
        let script = r#""$0" -d "$1" dump-index --offset 3000:3010 >&2 && sed -n 's/^rchar: //p' /proc/$$/io"#;
        let mut shell = Command::new("sh");
        let output =
            shell.args(["-c", script, env!("CARGO_BIN_EXE_proglog")]).arg(place.log()).output();
        let said = String::from_utf8(output.expect("sh runs").stdout).expect("text");
        assert!(said.trim().parse::<u64>().expect("a number") < max_bytes, "{said}");
        place.run("pack --compress").success();
    }
}

#[test]
fn a_count_ends_after_a_whole_line_whether_that_is_short_or_fills_the_output_buffer() {
    let place = Place::new();
    let lengths = [1, 70_000, 1, 40_000, 40_000, 1, 1];
    let lines = lengths.map(|n_bytes| "x".repeat(n_bytes) + "\n");
    place.run_with("append", lines.concat().as_bytes()).success();
    for count in 1..=lines.len() {
        let printed = place.run(&format!("read --count {count}")).success();
        assert!(printed == lines[..count].concat(), "--count {count}: {} bytes", printed.len());
    }
}
