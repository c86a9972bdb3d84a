//! The README's example: everything after this line.

use proglog::log::Log;

fn main() -> std::io::Result<()> {
    let log = Log::open_default("events")?;
    let offset = log.append_value("hello")?;
    assert_eq!(log.read(offset)?.value, b"hello");
    Ok(())
}
