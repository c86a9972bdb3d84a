//! Standard output as `read` writes to it: the exact bytes, or for a terminal, text that can't control it.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::text::format::RecordFormat;
use crate::text::printable::printable;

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

// Shows records on a terminal so that none can control it, or hide other records.
//
// Tabs and line ends pass, and so do colors if each record ends its line. Any other control character appears as an
// escape, such as `\u001b`.

const RESET_COLORS: &str = "\x1b[0m";

/// The state between two writes. A sequence that is split between them appears as text.
#[derive(Debug)]
pub(super) struct TerminalText {
    /// Whether colors pass. They mustn't if records share a line, since a color lasts until the end of its line.
    allows_colors: bool,
    /// Whether a carriage return is held back. Unless a line feed follows, it would let text overwrite its line.
    holds_return: bool,
    /// Whether a color is set. It ends with its line, since black on black would hide the later records.
    has_color: bool,
}

impl TerminalText {
    pub(super) const fn new(allows_colors: bool) -> Self {
        TerminalText { allows_colors, holds_return: false, has_color: false }
    }

    pub(super) fn write(&mut self, bytes: &[u8], out: &mut impl Write) -> io::Result<()> {
        for chunk in bytes.utf8_chunks() {
            let mut text = chunk.valid();
            while !text.is_empty() {
                text = &text[self.write_start(text, out)?..];
            }
            for &byte in chunk.invalid() {
                self.release_return(out)?;
                // These are control characters in terminals that don't use UTF-8.
                if byte < 0xA0 { write!(out, "\\x{byte:02x}")? } else { out.write_all(&[byte])? }
            }
        }
        Ok(())
    }

    /// Writes what is held back, and leaves the terminal with its own colors.
    pub(super) fn finish(&mut self, out: &mut impl Write) -> io::Result<()> {
        self.release_return(out)?;
        self.reset_colors(out)
    }

    /// Writes the first line end, color or run of other characters in `text`, and returns its length.
    fn write_start(&mut self, text: &str, out: &mut impl Write) -> io::Result<usize> {
        if text.starts_with('\n') {
            self.reset_colors(out)?;
            out.write_all(if self.holds_return { b"\r\n" } else { b"\n" })?;
            self.holds_return = false;
            return Ok(1);
        }
        self.release_return(out)?;
        if text.starts_with('\r') {
            self.holds_return = true;
            return Ok(1);
        }
        if self.allows_colors
            && let Some(color) = leading_color(text)
        {
            self.has_color = color != RESET_COLORS;
            return out.write_all(color.as_bytes()).map(|()| color.len());
        }
        let end = text.match_indices(['\n', '\r', '\x1b']).find(|(at, _)| *at > 0);
        let run = end.map_or(text, |(at, _)| &text[..at]);
        out.write_all(printable(run).as_bytes()).map(|()| run.len())
    }

    fn release_return(&mut self, out: &mut impl Write) -> io::Result<()> {
        if std::mem::take(&mut self.holds_return) { out.write_all(b"\\r") } else { Ok(()) }
    }

    fn reset_colors(&mut self, out: &mut impl Write) -> io::Result<()> {
        if std::mem::take(&mut self.has_color) {
            out.write_all(RESET_COLORS.as_bytes())?;
        }
        Ok(())
    }
}

/// The sequence at the start of `text` that sets colors or a style (SGR), if there is one.
fn leading_color(text: &str) -> Option<&str> {
    let is_parameter = |c: char| c.is_ascii_digit() || c == ';' || c == ':';
    let rest = text.strip_prefix("\x1b[")?.trim_start_matches(is_parameter).strip_prefix('m')?;
    Some(&text[..text.len() - rest.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(writes: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        let mut terminal = TerminalText::new(true);
        for bytes in writes {
            terminal.write(bytes, &mut out).expect("a Vec takes all");
        }
        terminal.finish(&mut out).expect("a Vec takes all");
        out
    }

    #[test]
    fn text_colors_and_line_ends_pass() {
        for bytes in [&b"a\tb\n"[..], "ä€\r\n".as_bytes(), b"\x1b[1;38:5:9mred\x1b[0m\n", b"\xe4"]
        {
            assert_eq!(shown(&[bytes]), bytes);
        }
        assert_eq!(shown(&[b"a\r", b"\n"]), b"a\r\n");
    }

    #[test]
    fn other_controls_appear_as_text() {
        for (bytes, text) in [
            (&b"\x1b[2J\x1b[H"[..], r"\u001b[2J\u001b[H"),
            (b"\x1b]0;title\x07", r"\u001b]0;title\u0007"),
            (b"\x1b[>4;2m", r"\u001b[>4;2m"),
            (b"a\rb\x08\r", r"a\rb\u0008\r"),
            (b"\xc2\x9b2J", r"\u009b2J"),
            (b"\r\x9b2J", r"\r\x9b2J"),
        ] {
            assert_eq!(String::from_utf8_lossy(&shown(&[bytes])), text);
        }
    }

    #[test]
    fn two_writes_make_no_sequence() {
        assert_eq!(shown(&[b"\x1b[", b"2J"]), br"\u001b[2J");
        assert_eq!(shown(&[b"\xc2", b"\x9b"]), b"\xc2\\x9b");
    }

    #[test]
    fn a_color_ends_with_its_line() {
        assert_eq!(shown(&[b"\x1b[8ma", b"\n", b"b\n"]), b"\x1b[8ma\x1b[0m\nb\n");
        assert_eq!(shown(&[b"\x1b[30m"]), b"\x1b[30m\x1b[0m");
    }
}
