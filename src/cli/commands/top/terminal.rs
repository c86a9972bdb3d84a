//! The terminal: shows the view on all of it, reads keys, and restores it at the end.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

use super::draw::{Palette, draw};
use super::lines::sampler_is_gone;
use super::sampler::SampleResult;
use super::view::View;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::logging::{ScreenGuard, is_plain};
use crate::error::StableCode;

/// How long to wait for a key before checking for samples and signals.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Draws until a key or a signal ends it. Then the terminal is restored, and also after a panic.
pub(super) fn run(
    view: &mut View,
    samples: &Receiver<SampleResult>,
    stopping: &AtomicBool,
) -> Result<(), Failure> {
    let _screen = ScreenGuard::begin();
    let mut terminal = ratatui::try_init().map_err(|error| {
        // The terminal may be half initialized.
        let _ = ratatui::try_restore();
        failed(error)
    })?;
    let watched = watch(&mut terminal, view, samples, stopping);
    let restored = ratatui::try_restore().map_err(failed);
    watched.and(restored)
}

fn watch(
    terminal: &mut DefaultTerminal,
    view: &mut View,
    samples: &Receiver<SampleResult>,
    stopping: &AtomicBool,
) -> Result<(), Failure> {
    let palette = Palette { has_colors: !is_plain() };
    loop {
        terminal.draw(|frame| draw(frame, view, palette)).map_err(failed)?;
        loop {
            if stopping.load(Ordering::SeqCst) {
                return Ok(());
            }
            if event::poll(CHECK_INTERVAL).map_err(failed)? {
                match event::read().map_err(failed)? {
                    Event::Key(key) if is_enough(key) => return Ok(()),
                    Event::Resize(_, _) => break,
                    _ => {}
                }
            }
            match samples.try_recv() {
                Ok(taken) => {
                    view.take(taken);
                    break;
                }
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => return Err(sampler_is_gone()),
            }
        }
    }
}

/// Whether the key ends the program. While the terminal is in use, Ctrl-C is a key like any other.
fn is_enough(key: KeyEvent) -> bool {
    if key.kind == KeyEventKind::Release {
        return false;
    }
    match key.code {
        KeyCode::Char('q' | 'Q') | KeyCode::Esc => true,
        KeyCode::Char('c') => key.modifiers.contains(KeyModifiers::CONTROL),
        _ => false,
    }
}

fn failed(error: io::Error) -> Failure {
    Failure::new(StableCode::Io, format!("can't use the terminal: {error}"))
        .hint("`proglog top --count N` prints lines instead")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_end_it() {
        let key = |code, modifiers| is_enough(KeyEvent::new(code, modifiers));
        assert!(key(KeyCode::Char('q'), KeyModifiers::NONE));
        assert!(key(KeyCode::Esc, KeyModifiers::NONE));
        assert!(key(KeyCode::Char('c'), KeyModifiers::CONTROL));
        assert!(!key(KeyCode::Char('c'), KeyModifiers::NONE));
        assert!(!key(KeyCode::Enter, KeyModifiers::NONE));
    }
}
