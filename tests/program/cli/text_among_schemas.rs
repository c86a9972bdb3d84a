//! `append` warns once of text in a topic whose values have a schema, and appends it all the same.

use crate::cli::logs::in_both_modes;
use crate::cli::support::Place;

const AVRO: &[u8] = b"\0\0\0\0\x01\x06tea";

/// Appends, and returns the number of warnings.
fn n_warnings(place: &Place, flags: &str, input: &[u8]) -> usize {
    let appended = place.run_with(&format!("append {flags}"), input);
    assert_eq!(appended.exit, Some(0), "{}", appended.stderr);
    appended.stderr.matches("consumers may stop").count()
}

#[test]
fn text_among_encoded_records_gets_one_warning() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t --partitions 6{to}")).success();
        for (to_avro, to_text) in [
            ("-t t -p 5", "-t t -p 0"),
            ("-t t -p 5", "--log t~5"),
            ("--log @default", "--log @default"),
        ] {
            assert_eq!(n_warnings(place, &format!("{to_avro} --format raw{to}"), AVRO), 0);
            let text = format!("{to_text} --batch-records 1{to}");
            assert_eq!(n_warnings(place, &text, b"{}\n{}\n{}\n"), 1, "{text}");
        }
        assert_eq!(place.run(&format!("read -t t -p 0{to}")).success(), "{}\n{}\n{}\n");

        // A delete marker has no schema either, and a header may have the id.
        assert_eq!(n_warnings(place, &format!("-t t -K : -Z{to}"), b"k:\n"), 0);
        let with_id =
            br#"{"text":"tea","headers":[{"name":"__value_schema_id","value":"AAAAAAE="}]}"#;
        assert_eq!(n_warnings(place, &format!("-t t --format json{to}"), with_id), 0);
        assert_eq!(n_warnings(place, &format!("-t t -q{to}"), b"{}\n"), 0);
    });
}

#[test]
fn a_registered_schema_counts_while_the_records_tell_nothing() {
    in_both_modes(|place, to| {
        for topic in ["_schemas", "a.b", "axb", "sums"] {
            place.run(&format!("topics create {topic}{to}")).success();
        }
        let registered = br#"{"subject":"a.b-value","version":1,"id":1,"schema":"\"string\""}"#;
        assert_eq!(n_warnings(place, &format!("-t _schemas{to}"), registered), 0);
        // A number in eight bytes begins like an id.
        n_warnings(place, &format!("-t sums --format raw{to}"), &58_890_344_u64.to_be_bytes());

        for (topic, expected) in [("a.b", 1), ("a.b", 0), ("axb", 0), ("sums", 0)] {
            assert_eq!(
                n_warnings(place, &format!("-t {topic}{to}"), b"text\n"),
                expected,
                "{topic}"
            );
        }
    });
}
