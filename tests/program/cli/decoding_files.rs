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
