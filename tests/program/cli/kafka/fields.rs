//! Builds and reads the fields of Kafka's messages, and damages logs.

use std::fs;
use std::path::PathBuf;

use bytes::Buf;

use crate::cli::support::Place;

pub(super) fn string(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}

pub(super) fn array(elements: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let elements = Vec::from_iter(elements);
    [(elements.len() as u32).to_be_bytes().to_vec(), elements.concat()].concat()
}

pub(super) fn take_string(rest: &mut &[u8]) -> String {
    let length = rest.get_i16().max(0) as usize;
    String::from_utf8_lossy(&rest.copy_to_bytes(length)).into_owned()
}

pub(super) fn folder_of(place: &Place, log: &str) -> PathBuf {
    let entries = fs::read_dir(place.log().join("logs")).expect("listed").flatten();
    let mut own =
        entries.filter(|it| it.file_name().to_string_lossy().starts_with(&format!("{log}@")));
    own.next().expect("the log's folder").path()
}

/// Flips a bit of the record with this word, in the log `t`.
pub(super) fn damage(place: &Place, word: &str) {
    let store = folder_of(place, "t").join("0.store");
    let mut bytes = fs::read(&store).expect("read");
    let at = bytes.windows(word.len()).position(|it| it == word.as_bytes()).expect("the word");
    bytes[at] ^= 1;
    fs::write(store, bytes).expect("written");
}
