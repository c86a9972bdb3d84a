//! `read --schema` uses files as their languages' own tools do, and says what it chooses or leaves out.

use std::fs;

use crate::cli::decoding::{append, value_lines};
use crate::cli::logs::assert_fails;
use crate::cli::support::Place;

/// A place with these values, and with these files in the folder `all`.
fn place_with(values: &[&[u8]], files: &[(&str, &str)]) -> Place {
    let place = Place::new();
    append(&place, "@default", &value_lines(values), "");
    fs::create_dir(place.log().with_file_name("all")).expect("a folder");
    for (name, text) in files {
        place.write(&format!("all/{name}"), text, 0o644);
    }
    place
}

#[test]
fn an_avsc_may_have_comments() {
    let commented = r#"/* It's "licensed" to Müller. */
        {"type": "record", "name": "Order", "fields": [ // In cents.
          {"name": "a//b/*", "type": /**/ "long", "doc": "\" // \\"}]} // The end"#;
    let files = [("good.avsc", commented), ("bad.avsc", "/*\n*/ {,}")];
    let place = place_with(&[&[84]], &files);
    assert_eq!(place.run("read --schema all/good.avsc").success(), "{\"a//b/*\":42}\n");
    assert_fails(place.run("read --schema all/bad.avsc"), 2, "line 2 column 5");
}

#[test]
fn a_reserved_field_is_left_out_with_one_note() {
    // Registries accept names among the numbers, which `protoc` doesn't.
    let order = "syntax = 'proto3'; enum E { A = 0; reserved -1; } message Item { reserved 0x1; }
        message Order { reserved 'a', 2, 'b;', 4 to 6, 0; reserved 'c'; int32 id = 1; Item item = 3;
          reserved 010 to max; }";
    let values: [&[u8]; 6] = [
        b"\x12\x04XMAS\x08\x01",
        b"\x08\x02\x12\0",
        b"\x08\x03\x30\x07\x45four",
        b"\x08\x04\x1a\x02\x08\x07",
        // Field 7 isn't reserved, and the last field is cut off.
        b"\x08\x05\x38\x07",
        b"\x08\x06\x12\x04XM",
    ];
    let place = place_with(&values, &[("order.proto", order)]);
    let read = |flags: &str| place.run(&format!("read --schema all --message Order {flags}"));
    let output = read("-n 4 --grep id");
    assert_eq!(output.stderr.matches("field 2 is left out").count(), 1, "{}", output.stderr);
    assert!(!output.stderr.contains("couldn't be decoded"), "{}", output.stderr);
    assert_eq!(output.success(), "{\"id\":1}\n{\"id\":2}\n{\"id\":3}\n{\"id\":4,\"item\":{}}\n");
    let json = read("-o 3 -n 1 --format json").success();
    assert!(json.contains(r#""value_warning":"its field 1 is left out, since Item"#), "{json}");
    assert_fails(read("-o 4 -n 1"), 0, "field 7, which Order lacks");
    assert_fails(read("-o 5"), 0, "cut off");
}

#[test]
fn a_type_that_is_chosen_among_several_is_named() {
    let order = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;
    let refund = r#"{"type":"record","name":"Refund","fields":[{"name":"of","type":"Order"}]}"#;
    let of_protobuf = [
        ("order.proto", "message Order {}"),
        ("refund.proto", "import 'order.proto'; message Refund { optional Order of = 1; }"),
    ];
    for files in [[("order.avsc", order), ("refund.avsc", refund)], of_protobuf] {
        let place = place_with(&[&[]], &files);
        let is_noted = |flags: &str| {
            let output = place.run(&format!("read --schema {flags}"));
            let is_noted = output.stderr.contains("values are read as Refund");
            output.success();
            is_noted
        };
        let [order, refund] = files.map(|(name, _)| name);
        assert!(is_noted("all") && is_noted(&format!("all/{order} --schema all/{refund}")));
        assert!(!is_noted("all --message Refund"));
        assert!(!is_noted(&format!("all --schema all/{refund}")));
    }
}

#[test]
fn files_that_are_not_imported_supply_extensions_and_the_types_in_an_any() {
    let envelope = "import 'google/protobuf/any.proto';
        message Envelope { optional google.protobuf.Any event = 1; extensions 2 to 9; }";
    let placed = "message Placed { optional int32 id = 1; }";
    let city = "import 'envelope.proto'; extend Envelope { optional int32 track = 2; }";
    let broken = "import 'placed.proto'; message Broken { optional Missing missing = 1; }";
    let files = [
        ("broken.proto", broken),
        ("city.proto", city),
        ("copy.proto", placed),
        ("envelope.proto", envelope),
        ("placed.proto", placed),
    ];
    let place = place_with(&[b"\x0a\x0e\x0a\x08a/Placed\x12\x02\x08\x07", b"\x10\x05"], &files);
    let read = |flags: &str| place.run(&format!("read --message Envelope --schema {flags}"));
    let expected = "{\"event\":{\"@type\":\"a/Placed\",\"id\":7}}\n{\"[track]\":5}\n";
    let named = "all/city.proto --schema all/placed.proto";
    assert_eq!(read(&format!("{named} --schema all/envelope.proto")).success(), expected);
    assert_eq!(read("all").success(), expected);
    assert_fails(read("all --schema all/broken.proto"), 0, "all/broken.proto isn't used");
    assert_fails(
        place.run("read --schema all/envelope.proto --schema all/city.proto"),
        2,
        "--message",
    );

    // Of two versions in a folder, neither is taken unless it is named.
    place.write("all/copy.proto", &placed.replace("id", "cents"), 0o644);
    place.write("all/town.proto", &city.replace("track", "platform"), 0o644);
    for what in ["its type `Placed`", "its extension 2"] {
        assert_fails(read("all"), 0, &format!("several files define {what}"));
    }
    assert_eq!(read(&format!("{named} --schema all")).success(), expected);
}

#[test]
fn a_file_that_is_rejected_is_named() {
    let place = place_with(&[&[]], &[("new.proto", "edition = '2023';")]);
    assert_fails(place.run("read --schema all"), 2, "all/new.proto: it uses Protobuf's editions");
}
