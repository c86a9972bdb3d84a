//! Reads a new password: from a file, from standard input, or from a terminal that doesn't show it.

use std::io::{self, BufRead, IsTerminal, Read, Write, stdin};
use std::path::Path;

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use signal_hook::low_level::emulate_default_handler;

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::{self, stderr};
use crate::cli::system::signals::on_stop;
use crate::error::StableCode;
use crate::security::{MAX_PASSWORD_BYTES, Password, PasswordError, Secret};
use crate::text::printable::printable;

/// More than the longest password takes in any encoding, so that a longer input is rejected and not cut.
const MAX_INPUT_BYTES: usize = 4 * MAX_PASSWORD_BYTES;

pub(super) fn read(name: &str, file: Option<&Path>) -> Result<Password, Failure> {
    match file {
        Some(path) => Password::read(path).map_err(unusable),
        None if stdin().is_terminal() => ask(name),
        None => {
            let mut bytes = Vec::with_capacity(MAX_INPUT_BYTES);
            let mut input = streams::stdin().take(MAX_INPUT_BYTES as u64);
            input.read_to_end(&mut bytes).map_err(unreadable)?;
            Password::of_line(&bytes.into()).map_err(unusable)
        }
    }
}

/// Asks twice, because nobody can see a typo.
fn ask(name: &str) -> Result<Password, Failure> {
    let _hidden = HiddenInput::begin()?;
    let first = prompt(&format!("Password for {}: ", printable(name)))?;
    if first != prompt("The same password again: ")? {
        return Err(Failure::new(StableCode::Password, "the two passwords differ"));
    }
    Ok(first)
}

fn prompt(question: &str) -> Result<Password, Failure> {
    // If standard error is closed, the password can still be typed.
    let _ = stderr().write_all(question.as_bytes());
    let mut line = Vec::with_capacity(MAX_INPUT_BYTES);
    let mut input = stdin().lock().take(MAX_INPUT_BYTES as u64);
    input.read_until(b'\n', &mut line).map_err(unreadable)?;
    Password::of_line(&Secret::from(line)).map_err(unusable)
}

/// Keeps the terminal from showing what is typed, until this is dropped or a signal ends the program.
struct HiddenInput(Termios);

impl HiddenInput {
    fn begin() -> Result<HiddenInput, Failure> {
        let before = tcgetattr(stdin()).map_err(unreadable)?;
        let on_signal = HiddenInput(before.clone());
        on_stop(move |signal| {
            drop(on_signal);
            let _ = emulate_default_handler(signal);
        })?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(stdin(), OptionalActions::Now, &hidden).map_err(unreadable)?;
        Ok(HiddenInput(before))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // Input that wasn't read is discarded, so that the shell doesn't get a part of a password.
        let _ = tcsetattr(stdin(), OptionalActions::Flush, &self.0);
    }
}

fn unusable(error: PasswordError) -> Failure {
    Failure::new(StableCode::Password, error.to_string())
}

fn unreadable(error: impl Into<io::Error>) -> Failure {
    Failure::new(StableCode::Io, format!("can't read the password: {}", error.into()))
}
