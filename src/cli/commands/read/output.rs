//! Standard output as `read` writes to it: the exact bytes, or for a terminal, text that can't control it.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::terminal::TerminalText;
use crate::text::format::RecordFormat;

/// The writer of records.
pub(super) struct RecordOutput<'a, W> {
    out: &'a mut W,
    /// `None` if the bytes are written as they are.
    terminal: Option<TerminalText>,
    /// Whether a record was written. Another thread looks at it while `--follow` waits.
    pub(super) has_written: Arc<AtomicBool>,
}

impl<'a, W: Write> RecordOutput<'a, W> {
    /// `out` has to lead to standard output.
    pub(super) fn new(out: &'a mut W, format: &RecordFormat, delimiter: u8) -> Self {
        let allows_colors = format.ends_in_line_feed(delimiter);
        let escapes = *format != RecordFormat::Raw && io::stdout().is_terminal();
        RecordOutput {
            out,
            terminal: escapes.then_some(TerminalText::new(allows_colors)),
            has_written: Arc::default(),
        }
    }
}

impl<W: Write> Write for RecordOutput<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline(always)]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.has_written.store(true, Ordering::Relaxed);
        match &mut self.terminal {
            Some(terminal) => terminal.write(bytes, self.out),
            None => self.out.write_all(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        if let Some(terminal) = &mut self.terminal {
            terminal.finish(self.out)?;
        }
        self.out.flush()
    }
}
