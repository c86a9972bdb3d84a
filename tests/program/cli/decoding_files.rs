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
