//! Filters give the result of a model, through every interface.

use std::io::{Read, Write};
use std::net::TcpStream;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::cli::http::call;
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::Place;
use crate::serving::Serving;

const N_RECORDS: usize = 300;
const KEYS: [&str; 4] = ["", "a", "a b", "ä+"];
const HEADERS: [(&str, &str); 4] = [("x", "1"), ("x", "2"), ("y", "1"), ("y", "a=b")];
const WORDS: [&str; 5] = ["error", "Error 42", "a b", "line\nerror", "ok"];

/// A pattern, and what it means.
type Pattern = (&'static str, fn(&str) -> bool);

const PATTERNS: [Pattern; 5] = [
    ("error", |text| text.contains("error")),
    ("(?i)^error", |text| text.to_lowercase().starts_with("error")),
    ("[0-9]+$", |text| text.ends_with("42")),
    ("a b|^ok", |text| text.contains("a b") || text.starts_with("ok")),
    ("nowhere", |_| false),
];

/// A record, or with a pattern in place of its text, a filter.
struct Labelled<T> {
    key: Option<&'static str>,
    headers: Vec<(&'static str, &'static str)>,
    text: T,
}

fn labelled<T>(random: &mut Rng, text: T) -> Labelled<T> {
    let headers =
        (0..random.usize(0..4).saturating_sub(1)).map(|_| HEADERS[random.usize(..4)]).collect();
    Labelled { key: KEYS.get(random.usize(..8)).copied(), headers, text }
}

impl Labelled<Option<Pattern>> {
    fn matches(&self, record: &Labelled<String>) -> bool {
        self.key.is_none_or(|key| record.key == Some(key))
            && self.headers.iter().all(|header| record.headers.contains(header))
            && self.text.is_none_or(|(_, matches)| matches(&record.text))
    }

    fn parameters(&self) -> Vec<(&str, String)> {
        let headers =
            self.headers.iter().map(|(name, value)| ("header", format!("{name}={value}")));
        let key = self.key.map(|key| ("key", key.to_owned()));
        headers
            .chain(key)
            .chain(self.text.map(|(pattern, _)| ("grep", pattern.to_owned())))
            .collect()
    }

    /// As an HTML form writes it.
    fn query(&self) -> String {
        let encode = |byte| if byte == b' ' { "+".to_owned() } else { format!("%{byte:02X}") };
        let pair = |(name, value): (&str, String)| {
            format!("&{name}={}", String::from_iter(value.bytes().map(encode)))
        };
        self.parameters().into_iter().map(pair).collect()
    }
}

/// Some records are long, so that a search takes several steps.
fn fill(place: &Place, random: &mut Rng) -> Vec<Labelled<String>> {
    let records = Vec::from_iter((0..N_RECORDS).map(|number| {
        let padding = ".".repeat(if number % 60 == 7 { 600_000 } else { 0 });
        let text = WORDS[random.usize(..5)].to_owned() + padding.as_str();
        labelled(random, text)
    }));
    let line = |Labelled { key, headers, text }: &Labelled<String>| {
        let headers =
            Vec::from_iter(headers.iter().map(|(name, text)| json!({"name": name, "text": text})));
        format!("{}\n", json!({"key": key, "headers": headers, "text": text}))
    };
    let lines = String::from_iter(records.iter().map(line));
    place
        .run_with("append --format json --segment-bytes 1MiB --batch-records 20", lines.as_bytes())
        .success();
    records
}

fn get(serving: &Serving, query: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(serving.http).expect("connected");
    write!(stream, "GET /v1/records?{query} HTTP/1.0\r\n{headers}\r\n\r\n").expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a whole response");
    response.split_once("\r\n\r\n").expect("a body").1.to_owned()
}

fn offset_of(record: &Value) -> usize {
    record["offset"].as_u64().expect("an offset") as usize
}

fn offsets_in<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<usize> {
    lines.map(|line| offset_of(&serde_json::from_str(line).expect("JSON"))).collect()
}

fn check_http(
    serving: &Serving,
    filter: &str,
    (from, to, limit): (usize, usize, usize),
    expected: &[usize],
) {
    let mut paged = Vec::new();
    let mut next = from as u64;
    loop {
        let request = format!("GET /v1/records?offset={next}:{to}&limit={limit}{filter}");
        let page = call(serving.http, &request, &[], "", 200);
        let records = page["records"].as_array().expect("records");
        assert!(records.len() <= limit);
        paged.extend(records.iter().map(offset_of));
        next = page["next_offset"].as_u64().expect("an offset");
        if page["more"] == false {
            break;
        }
    }
    assert_eq!((&*paged, next), (expected, to as u64), "pages");
    let query = format!("offset={from}:{to}{filter}");
    let lines = get(serving, &query, "Accept: application/x-ndjson");
    let records = lines.strip_suffix(&format!("{{\"next_offset\":{to},\"more\":false}}\n"));
    assert_eq!(offsets_in(records.expect("a last line").lines()), expected, "NDJSON");
    let events = get(serving, &query, "Accept: text/event-stream");
    assert_eq!(
        offsets_in(events.lines().filter_map(|line| line.strip_prefix("data: "))),
        expected,
        "events"
    );
    assert!(events.ends_with(&format!("id: {}\n\n", to - 1)), "the last id");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn filters_equal_a_model_through_every_interface() {
    let seed = std::env::var("PROGLOG_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let place = Place::new();
    let random = &mut Rng::with_seed(seed);
    let records = fill(&place, random);
    let serving = place.serve();
    let mut n_matches = 0;
    for round in 0..24 {
        let pattern = PATTERNS.get(round % 6).copied();
        let mut filter = labelled(random, pattern);
        filter.key = filter.key.or(pattern.is_none().then_some("a"));
        let from = random.usize(..100);
        let to = random.usize(200..=N_RECORDS);
        let limit = random.usize(1..30);
        let expected =
            Vec::from_iter((from..to).filter(|offset| filter.matches(&records[*offset])));
        println!("seed {seed}: {from}:{to}, {limit} at a time, {:?}", filter.parameters());
        n_matches += expected.len();
        check_http(&serving, &filter.query(), (from, to, limit), &expected);
        for source in [String::new(), format!("--server {}", serving.grpc)] {
            let read = |flags: &str| -> Vec<usize> {
                let words = format!("read --format %o --offset {from}:{to} {flags} {source}");
                let filters = filter
                    .parameters()
                    .into_iter()
                    .map(|(name, value)| format!("--{name}={value}"));
                let output = place
                    .command(words.split_whitespace().map(str::to_owned).chain(filters))
                    .output();
                let printed =
                    crate::cli::support::RunOutput::of(output.expect("proglog runs")).success();
                printed.lines().map(|line| line.parse().expect("an offset")).collect()
            };
            assert_eq!(read("--follow"), expected, "{source}");
            let cursor = format!("--cursor c{round}-{}", source.len());
            let first = read(&format!("{cursor} --count {limit}"));
            assert_eq!(first.len(), limit.min(expected.len()), "{source}");
            assert_eq!([first, read(&cursor)].concat(), expected, "a cursor, {source}");
        }
    }
    let cursors = call(serving.http, "GET /v1/logs/@default/cursors", &[], "", 200);
    assert!(
        cursors["cursors"]
            .as_array()
            .expect("cursors")
            .iter()
            .all(|cursor| offset_of(cursor) >= 200)
    );
    assert!(n_matches > 100, "{n_matches} matches prove little");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_request_scans_a_bounded_amount_and_says_how_far() {
    let place = Place::new();
    let line = ".".repeat(1 << 20) + "\n";
    place.run_with("append --fsync never", (line.repeat(260) + "needle\n").as_bytes()).success();
    let serving = place.serve();
    let page = call(serving.http, "GET /v1/records?grep=needle", &[], "", 200);
    // A page also ends after a second.
    let next = page["next_offset"].as_u64().filter(|next| (1..=256).contains(next));
    assert_eq!(page, json!({"records": [], "next_offset": next, "more": true, "end_offset": 261}));
    assert_eq!(
        get(&serving, "grep=needle", "Accept: */*"),
        "{\"next_offset\":256,\"more\":true,\"end_offset\":261}\n"
    );
    let resumed =
        get(&serving, "grep=needle&offset=:261", "Accept: text/event-stream\r\nLast-Event-ID: 257");
    assert!(resumed.starts_with("id: 258\n\n") && resumed.contains("needle"), "{resumed}");
}

#[test]
fn times_select_the_range_and_the_variables_of_append_select_nothing() {
    let place = Place::new();
    let lines = (1..=4).map(|day| {
        format!(
            "{}\n",
            json!({"text": format!("day {day}"), "timestamp": format!("2026-01-0{day}T00:00:00Z")})
        )
    });
    place.run_with("append --format json", String::from_iter(lines).as_bytes()).success();
    let serving = place.serve();
    for source in [String::new(), format!("--server {}", serving.grpc)] {
        let words = format!("read --offset @2026-01-02T00:00:00Z --grep [13] {source}");
        let output = place.command(words.split_whitespace()).env("PROGLOG_KEY", "k").output();
        assert_eq!(output.expect("proglog runs").stdout, b"day 3\n");
    }
}

#[test]
fn a_bad_filter_is_rejected_with_its_reason() {
    let place = Place::new();
    let serving = place.serve();
    for (name, value, reason) in [
        ("grep", "(", "unclosed group"),
        ("grep", &"a".repeat(1025), "longer than 1024 bytes"),
        ("grep", "(a{1000}){1000}", "too large"),
        ("header", "ab", "NAME=VALUE"),
    ] {
        let run = place.run(&format!("read --{name} {value}"));
        assert!(run.exit == Some(2) && run.stderr.contains(reason), "{}", run.stderr);
        let value = value.replace('{', "%7B").replace('}', "%7D");
        let problem = call(serving.http, &format!("GET /v1/records?{name}={value}"), &[], "", 400);
        assert!(problem.to_string().contains(reason), "{problem}");
    }
    place.run_with(&format!("append --server {}", serving.grpc), b"a\n").success();
    let run = place.run(&format!("read --server {}{}", serving.grpc, " -H a=b".repeat(17)));
    assert!(run.exit != Some(0) && run.stderr.contains("at most 16 headers"), "{}", run.stderr);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn usual_patterns_match_also_as_plain_text_and_in_any_case() {
    in_both_modes(|place, to| {
        let hash = "0a".repeat(64);
        let input = format!("123e4567-e89b-12d3-a456-426614174000\n{hash}\nÄ.(b\näx(b\n");
        place.run_with(&format!("append{to}"), input.as_bytes()).success();
        for (flags, offsets) in [
            (r"--grep \w{8}-\w{4}-\w{4}-\w{4}-\w{12}", "0\n"),
            (r"--grep \b\w{128}\b", "1\n"),
            ("--grep ä.( -F", ""),
            ("--grep ä.( -iF", "2\n"),
            ("--grep E89B|ä. -i", "0\n2\n3\n"),
        ] {
            assert_eq!(
                place.run(&format!("read --format %o {flags}{to}")).success(),
                offsets,
                "{flags}"
            );
        }
        assert_fails(place.run(&format!("read -F{to}")), 2, "need --grep");
    });
}

#[test]
fn a_binary_key_is_named_in_hex_or_with_percent_escapes() {
    // The bytes 00 ff, and text that looks like them.
    let input = br#"{"key":{"value":"AP8="},"text":"binary"}
{"key":"00ff","text":"text"}"#;
    in_both_modes(|place, to| {
        place.run_with(&format!("append --format json{to}"), input).success();
        assert_eq!(place.run(&format!("read --key-hex 00ff{to}")).success(), "binary\n");
        assert_eq!(place.run(&format!("read --key 00ff{to}")).success(), "text\n");
        assert_fails(place.run(&format!("read --key-hex 0ff{to}")), 2, "two hex digits");
        assert_fails(place.run(&format!("read --key-hex 00 --key a{to}")), 2, "cannot be used");
    });
    let place = Place::new();
    place.run_with("append --format json", input).success();
    let serving = place.serve();
    let page = call(serving.http, "GET /v1/records?key=%00%FF", &[], "", 200);
    assert_eq!(
        Vec::from_iter(page["records"].as_array().expect("records").iter().map(offset_of)),
        [0]
    );
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn append_and_read_split_a_header_at_its_first_separator() {
    in_both_modes(|place, to| {
        let kafka = br#"{"text":"","headers":[{"name":"ns:id","text":"7"}]}"#;
        place.run_with(&format!("append --format json{to}"), kafka).success();
        for header in ["a:b", "a=b", "url:http://x?y=z", "url=http://x"] {
            place.run_with(&format!("append -H {header}{to}"), b"x").success();
        }
        assert!(place.run(&format!("read --format %h{to}")).success().ends_with("url:http://x\n"));
        for (flags, offsets) in [
            (r"ns\:id=7", "0\n"),
            ("ns:id=7", ""),
            ("a:b", "1\n2\n"),
            ("a=b", "1\n2\n"),
            ("url=http://x?y=z", "3\n"),
            ("url=http://x", "4\n"),
            ("url:http://x?y=z", "3\n"),
        ] {
            assert_eq!(
                place.run(&format!("read --format %o -H {flags}{to}")).success(),
                offsets,
                "{flags}"
            );
        }
    });
}

#[test]
fn an_inverted_pattern_leaves_its_matches_out() {
    let place = Place::new();
    place.run("topics create app").success();
    place.run_with("append --topic app -K :", b"a:DEBUG\na:error\nb:info\nc:debug\n").success();
    let serving = place.serve();
    for to in [String::new(), format!(" --server {}", serving.grpc)] {
        for (flags, printed) in [
            ("--log app --grep DEBUG", "error\ninfo\ndebug\n"),
            ("--topic app --grep DEBUG -i", "error\ninfo\n"),
            ("--log app --grep DEBUG --key a", "error\n"),
            ("--log app --grep o --latest", "debug\n"),
            ("--log app --grep DEBUG --follow -n 1", "error\n"),
            ("--log app --grep=", ""),
        ] {
            let read = place.run(&format!("read --invert-match {flags}{to}"));
            assert_eq!(read.success(), printed, "{flags}{to}");
        }
    }
    assert_fails(place.run("read --invert-match"), 2, "needs --grep");
    for path in ["logs/app", "topics/app"] {
        let get = |query: &str, status| {
            call(serving.http, &format!("GET /v1/{path}/records?{query}"), &[], "", status)
        };
        for (is_inverted, offsets) in [(true, [0, 3]), (false, [1, 2])] {
            let page = get(&format!("grep=o&invert_match={is_inverted}"), 200);
            let records = page["records"].as_array().expect("records");
            assert_eq!(Vec::from_iter(records.iter().map(offset_of)), offsets, "{path}");
        }
        assert!(get("invert_match=true", 400).to_string().contains("needs the parameter `grep`"));
    }
}

#[test]
fn http_locates_a_match_and_finds_a_long_by_its_digits() {
    let place = Place::new();
    place.run("topics create app").success();
    place.run_with("append --log app --key 4711", "ä Müller".as_bytes()).success();
    place
        .run_with("append --log app --key-hex 0000000000001267", br"\u00e4 M\u00fcller!")
        .success();
    let serving = place.serve();
    for path in ["logs/app", "topics/app"] {
        let get = |query: &str, status| {
            call(serving.http, &format!("GET /v1/{path}/records?{query}"), &[], "", status)
        };
        let fields = |query: &str, name: &str| {
            let page = get(query, 200);
            Value::from_iter(
                page["records"].as_array().expect("records").iter().map(|it| it[name].clone()),
            )
        };
        assert_eq!(fields("grep=M%C3%BCl%2B&locate_match=true", "match"), json!([[3, 8], [7, 16]]));
        assert_eq!(fields("grep=ller", "match"), json!([null, null]));
        assert_eq!(fields("key=4711", "offset"), json!([0]));
        assert_eq!(fields("key=4711&match_longs=true", "offset"), json!([0, 1]));
        assert_eq!(fields("key=4712&match_longs=true", "offset"), json!([]));
        assert!(get("locate_match=true", 400).to_string().contains("needs the parameter `grep`"));
    }
}

#[test]
fn over_http_a_key_is_found_by_its_json_or_by_a_part() {
    let place = Place::new();
    let schema = r#""schema":{"fields":[{"type":"int32","field":"id"}],"version":7}"#;
    let keys: [&str; 6] = [
        &format!(r#"{{{schema},"payload":{{"id":1001,"shop":"a b"}}}}"#),
        &format!(r#"{{{schema},"payload":{{"id":10012}}}}"#),
        r#"{"schema":null,"payload":"ann"}"#,
        r#"{ "shop": "a b", "id": 1001 }"#,
        "1001",
        r#"{"id":1001"#,
    ];
    let lines = String::from_iter(keys.map(|key| format!("{key}|value\n")));
    place.run_with("append -K |", format!("{lines}keyless\n").as_bytes()).success();
    let serving = place.serve();

    let offsets = |name: &str, text: &str, more: &str| {
        let text = String::from_iter(text.bytes().map(|byte| format!("%{byte:02x}")));
        let page =
            call(serving.http, &format!("GET /v1/records?{name}={text}{more}"), &[], "", 200);
        let records = page["records"].as_array().expect("records").iter();
        Vec::from_iter(records.filter_map(|record| record["offset"].as_u64()))
    };
    for (key, expected) in [
        ("1001", &[0, 3, 4][..]),
        (r#"{"id": 1001, "shop": "a b"}"#, &[0, 3]),
        (r#""id": 10012,"#, &[1]),
        ("a b", &[0, 3]),
        ("ann", &[2]),
        (r#""ann""#, &[2]),
        (&keys[1].replace(':', ": "), &[1]),
        // Neither the schema nor a part of a member counts.
        ("7", &[]),
        ("100", &[]),
        ("{}", &[]),
    ] {
        assert_eq!(offsets("key", key, "&match_json=true"), expected, "{key}");
    }
    assert_eq!(offsets("key", "1001", ""), [4]);
    assert_eq!(offsets("key_grep", "012|^100|ann", ""), [1, 2, 4]);
    assert_eq!(offsets("key_grep", "", ""), [0, 1, 2, 3, 4, 5]);
    call(serving.http, "GET /v1/records?key=a&key_grep=a", &[], "", 400);
}

#[test]
fn a_character_also_matches_its_escape_in_json() {
    let place = Place::new();
    let values = [
        r#"{"name":"M\u00fcller"}"#,
        r#"{"name":"M\u00DCLLER \ud83d\ude00"}"#,
        r#"{"url":"https:\/\/x?a\u003d1\u0026b\u002B"}"#,
        r#"{"path":"M\\u00fcller"} \ud83d \u00f \"#,
    ];
    place.run_with("append", (values.join("\n") + "\n").as_bytes()).success();
    let serving = place.serve();
    for (pattern, expected) in [
        ("Müller", &[0][..]),
        ("(?i)müller", &[0, 1]),
        ("😀\"}$", &[1]),
        (r"//x\?a=1&b\+", &[2]),
        // The stored bytes are still found, and other patterns see only those.
        (r"M\\u00fc", &[0]),
        (r"[^\x00-\x7f]+", &[]),
    ] {
        let others = Vec::from_iter((0..values.len()).filter(|it| !expected.contains(it)));
        let server = format!(" --server {}", serving.grpc);
        for (flags, offsets) in
            [("", expected), (&*server, expected), (" --invert-match", &others[..])]
        {
            let found = place.run(&format!("read --format json --grep {pattern}{flags}")).success();
            assert_eq!(offsets_in(found.lines()), offsets, "{pattern}{flags}");
        }
    }
    let found = get(&serving, "offset=0:1&grep=M%C3%BCller", "Accept: application/json");
    assert!(found.contains(r#""offset":0"#), "{found}");
}
