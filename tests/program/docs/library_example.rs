//! The README's example: everything after this line.

use proglog::log::{Append, Log, LogConfig, NewRecord};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let log = Log::open("events".as_ref(), LogConfig::default())?;
    let appended = log.append(&Append::new(&[NewRecord::new(b"hello")]))?;
    assert_eq!(log.read(appended.first_offset)?.value, b"hello");
    Ok(())
}
