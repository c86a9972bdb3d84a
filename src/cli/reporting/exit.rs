//! The exit codes, in one enum, so that the manual and the program can't disagree.

use std::process::ExitCode;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT};

use crate::error::ErrorClass;

/// The exit code of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    Damaged = 3,
    NotInLog = 4,
    Precondition = 5,
    InUse = 6,
    NeedsRecovery = 7,
    HungUp = 129,
    Interrupted = 130,
    Quit = 131,
    Terminated = 143,
}

impl Exit {
    /// Every code, in the order of the manual.
    pub(crate) const ALL: [Exit; 12] = [
        Exit::Done,
        Exit::Failed,
        Exit::Usage,
        Exit::Damaged,
        Exit::NotInLog,
        Exit::Precondition,
        Exit::InUse,
        Exit::NeedsRecovery,
        Exit::HungUp,
        Exit::Interrupted,
        Exit::Quit,
        Exit::Terminated,
    ];

    pub(crate) const fn code(self) -> u8 {
        self as u8
    }

    /// The exit code of a command that has checked several logs.
    pub(crate) fn worst(exits: impl IntoIterator<Item = Exit>) -> Exit {
        let severity = |exit: &Exit| match exit {
            Exit::Done => 0,
            Exit::NeedsRecovery => 1,
            Exit::Failed => 3,
            Exit::Damaged => 4,
            _ => 2,
        };
        exits.into_iter().max_by_key(severity).unwrap_or(Exit::Done)
    }

    /// The explanation in the manual.
    pub(crate) const fn meaning(self) -> &'static str {
        match self {
            Exit::Done => {
                "done; also if the reader of standard output has closed it, unless the command has a verdict, as `verify` has"
            }
            Exit::Failed => {
                "failed: an error of the input, the system or the network; also if `acl check` denies, \
                 `token inspect --key` rejects, `cluster status --check` finds a problem, a search is incomplete, or \
                 the command of `read` fails"
            }
            Exit::Usage => "usage: the command line, the environment or the configuration file",
            Exit::Damaged => "damaged data was found, and not printed as if it were intact",
            Exit::NotInLog => {
                "the offset is not in the log, or `read --latest` may have missed a delete"
            }
            Exit::Precondition => {
                "a precondition does not hold, such as --expect-offset, or that a named log exists"
            }
            Exit::InUse => "another writer has the directory",
            Exit::NeedsRecovery => "the data is intact but needs recovery (torn tail, stale index)",
            Exit::HungUp => {
                "append, backup or restore was stopped by SIGHUP, as when the terminal is closed; the lines that \
                 append had read are in the log"
            }
            Exit::Interrupted => {
                "append, backup or restore was stopped by SIGINT (Ctrl-C), as by SIGHUP"
            }
            Exit::Quit => "append, backup or restore was stopped by SIGQUIT, as by SIGHUP",
            Exit::Terminated => "append, backup or restore was stopped by SIGTERM, as by SIGHUP",
        }
    }

    /// The exit code after a signal that asked the program to stop.
    pub(crate) const fn by_signal(signal: i32) -> Exit {
        match signal {
            SIGHUP => Exit::HungUp,
            SIGINT => Exit::Interrupted,
            SIGQUIT => Exit::Quit,
            _ => Exit::Terminated,
        }
    }
}

impl From<ErrorClass> for Exit {
    fn from(class: ErrorClass) -> Exit {
        match class {
            ErrorClass::Failed => Exit::Failed,
            ErrorClass::Usage => Exit::Usage,
            ErrorClass::Damaged => Exit::Damaged,
            ErrorClass::NotInLog => Exit::NotInLog,
            ErrorClass::Precondition => Exit::Precondition,
            ErrorClass::InUse => Exit::InUse,
            ErrorClass::Interrupted => Exit::Interrupted,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_those_of_the_manual() {
        let codes: Vec<u8> = Exit::ALL.iter().map(|exit| exit.code()).collect();
        assert_eq!(codes, [0, 1, 2, 3, 4, 5, 6, 7, 129, 130, 131, 143]);
        for signal in [1, 2, 3, 15] {
            assert_eq!(i32::from(Exit::by_signal(signal).code()), 128 + signal);
        }
    }
}
