//! A search by time gives exactly the records whose own time is in its span, and the time index lets it end early.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::{Place, RunOutput};
use crate::waiting::{SHORT_PATIENCE, retry};

/// The tests count seconds from this Unix time.
const START: u64 = 1_700_000_000;

const TIME_INDEX: &str = "18446744073709551614.index.new";

/// So many records of 4 KiB make a log large enough for a time index.
const N_LARGE: u64 = 400;

fn import(place: &Place, flags: &str, records: impl IntoIterator<Item = Value>) -> RunOutput {
    let lines = String::from_iter(records.into_iter().map(|record| format!("{record}\n")));
    place.run_with(&format!("append --format json{flags}"), lines.as_bytes())
}

/// The offsets that a search prints.
fn search(place: &Place, flags: &str, since: u64, until: u64) -> RunOutput {
    let span = format!("--since {} --until {}", START + since, START + until);
    place.run(&format!("read --format %o {span}{flags}"))
}

fn offsets(output: RunOutput) -> Vec<u64> {
    output.success().lines().map(|line| line.parse().expect("an offset")).collect()
}

#[test]
fn a_search_goes_by_own_times_and_a_cursor_by_stored_ones() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t{to}")).success();
        let at = |second: u64| json!({"text": "", "timestamp": START + second});
        let created = |ms: i64| json!({"text": "", "timestamp": START + 40, "created_ms": ms});
        let records = [10, 30, 5, 20, 30, 10].map(at).into_iter();
        // Neither a negative `created_ms` nor one after the stored time counts.
        let odd = [-1, (START + 50).cast_signed() * 1000].map(created);
        import(place, &format!(" --topic t{to}"), records.chain(odd)).success();
        let own_times = [10, 30, 5, 20, 30, 10, 40, 40];

        for (since, until) in [(0, 10), (10, 11), (10, 30), (30, 40), (40, 41), (41, 60)] {
            let is_in_span = |offset: &u64| (since..until).contains(&own_times[*offset as usize]);
            let expected = Vec::from_iter((0..8).filter(is_in_span));
            for flag in ["--log", "--topic"] {
                let found = offsets(search(place, &format!(" {flag} t{to}"), since, until));
                assert_eq!(found, expected, "{flag} from {since} to {until}");
            }
        }

        let read = |flags: &str| place.run(&format!("read --log t --format %o {flags}{to}"));
        let [ten, thirty] = [START + 10, START + 30];
        assert_eq!(offsets(read(&format!("--since {thirty}"))), [1, 4, 6, 7]);
        assert_eq!(offsets(read(&format!("--until {thirty} --tail 2"))), [3, 5]);
        assert_eq!(offsets(read(&format!("--offset @{ten}:{thirty}"))), [0, 3, 5]);
        assert_eq!(offsets(read(&format!("--cursor c --until {thirty}"))), [0]);
        assert_eq!(offsets(read(&format!("--cursor d --since {thirty}"))), [1, 2, 3, 4, 5, 6, 7]);

        let times = place.run(&format!("read --log t --offset 2:3 --format %t,%T{to}")).success();
        assert_eq!(times, "2023-11-14T22:13:25.000000Z,1700000030000000\n");
    });
}

fn now_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a time").as_secs()
}

#[test]
fn a_record_without_a_time_is_found_by_its_arrival() {
    in_both_modes(|place, to| {
        let ahead = json!({"text": "ahead", "timestamp": now_seconds() + 1800});
        let records = [json!({"text": "before"}), ahead, json!({"text": "in its batch"})];
        import(place, to, records).success();
        place.run_with(&format!("append{to}"), b"later\n").success();

        let found = place.run(&format!("read --since 10m --until now{to}")).success();
        assert_eq!(found, "before\nin its batch\nlater\n");
        let all = place.run(&format!("read --format json{to}")).success();
        let has_header = Vec::from_iter(all.lines().map(|line| line.contains("created_ms")));
        assert_eq!(has_header, [false, false, true, true]);
    });
}

#[test]
fn a_directory_rejects_a_time_far_ahead_unless_it_is_allowed() {
    let place = Place::new();
    place.run("topics create t --partitions 2").success();
    let ahead = json!({"text": "ahead", "timestamp": now_seconds() + 2 * 3600});
    for flags in ["", " --topic t"] {
        let rejected = import(&place, flags, [json!({"text": "a"}), ahead.clone()]);
        assert!(rejected.stderr.contains("--max-timestamp-ahead"), "{}", rejected.stderr);
        assert_fails(rejected, 1, "line 2: the time");
        assert_eq!(place.run(&format!("read{flags}")).success(), "a\n");

        import(&place, &format!("{flags} --max-timestamp-ahead 3h"), [ahead.clone()]).success();
        assert_eq!(place.run(&format!("read{flags}")).success(), "a\nahead\n");
    }
}

/// A log whose records are a second apart. The one at offset `late` has the time of the second 5.
fn large_log(late: Option<u64>, filler: &str) -> Place {
    let place = Place::new();
    let record = |offset: u64| {
        let second = if Some(offset) == late { 5 } else { offset };
        let text = format!("record {offset:03} {}", filler.repeat(4096));
        json!({"text": text, "timestamp": START + second})
    };
    import(&place, " --batch-records 10", (0..N_LARGE).map(record)).success();
    place
}

/// Flips a bit in a record, so that a search fails if it reads that record. A second call restores the bit.
fn flip_bit(place: &Place, offset: u64) {
    let path = place.log().join("0.store");
    let mut store = fs::read(&path).expect("the store");
    let name = format!("record {offset:03} ");
    let found = memchr::memmem::find(&store, name.as_bytes()).expect("the record");
    store[found + name.len()] ^= 1;
    fs::write(&path, store).expect("written");
}

#[test]
fn a_search_of_an_ordered_log_ends_with_its_span_once_a_writer_has_made_the_index() {
    let place = large_log(None, "x");
    let index = place.log().join(TIME_INDEX);
    let reads_only_its_span = |flags: &str| {
        flip_bit(&place, 20);
        let found = search(&place, flags, 4, 7);
        flip_bit(&place, 20);
        found.exit == Some(0) && offsets(found) == [4, 5, 6]
    };
    assert!(reads_only_its_span(""));
    place.run("verify").success();

    // As after a rollback, or in a log of an older version.
    fs::remove_file(&index).expect("removed");
    assert!(!reads_only_its_span(""));
    place.run_with("append", b"new\n").success();
    assert!(reads_only_its_span(""));

    fs::write(&index, b"damaged").expect("written");
    assert_eq!(offsets(search(&place, "", 4, 7)), [4, 5, 6]);
    fs::remove_file(&index).expect("removed");
    let server = place.serve();
    let attempt = || index.exists().then_some(()).ok_or_else(String::new);
    retry("the server has made the index", Duration::from_millis(100), SHORT_PATIENCE, attempt);
    assert!(reads_only_its_span(""));
    assert!(reads_only_its_span(&format!(" --server {}", server.grpc)));
}

#[test]
fn a_search_skips_the_records_between_its_span_and_a_late_record() {
    let place = large_log(None, "x");
    let timed = |text: &str, second: u64| json!({"text": text, "timestamp": START + second});
    import(&place, "", [timed("late", 5)]).success();
    let later = |number: u64| timed(&format!("record {number} {}", "x".repeat(4096)), number);
    import(&place, "", (500..510).map(later)).success();
    import(&place, "", [timed("late again", 6)]).success();

    flip_bit(&place, 505);
    assert_eq!(offsets(search(&place, "", 5, 7)), [5, 6, N_LARGE, N_LARGE + 11]);
    flip_bit(&place, 505);
    place.run("pack --compress").success();
    assert_eq!(offsets(search(&place, "", 5, 7)), [5, 6, N_LARGE, N_LARGE + 11]);
}

#[test]
fn a_search_of_a_compressed_log_takes_no_block_that_has_a_record_outside_of_its_span() {
    // A block has about 250 of these records.
    let place = Place::new();
    let own_time = |number: u64| if number == 600 { 5 } else { number };
    let text = |number: u64| format!("{number} {}", "x".repeat(4096));
    let record = |number| json!({"text": text(number), "timestamp": START + own_time(number)});
    import(&place, "", (0..1300).map(record)).success();
    place.run("pack --compress").success();

    let span = format!("--since {} --until {}", START + 100, START + 1200);
    let found = place.run(&format!("read {span}")).success();
    let numbers = found.lines().map(|line| line.trim_end_matches([' ', 'x']).parse::<u64>());
    let expected = (100..1200).filter(|number| *number != 600);
    assert_eq!(Vec::from_iter(numbers), Vec::from_iter(expected.map(Ok)));
}

#[test]
fn the_index_of_other_records_is_ignored() {
    let ordered = large_log(None, "x");
    let place = large_log(Some(300), "y");
    assert_eq!(offsets(search(&place, "", 5, 6)), [5, 300]);

    fs::copy(ordered.log().join(TIME_INDEX), place.log().join(TIME_INDEX)).expect("copied");
    assert_eq!(offsets(search(&place, "", 5, 6)), [5, 300]);
    place.run_with("append", b"new\n").success();
    assert_eq!(offsets(search(&place, "", 5, 6)), [5, 300]);
}
