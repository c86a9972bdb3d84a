//! The program under test, and the checks of how it ended.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};

use crate::device::{Device, WaitEnd};
use crate::s3::set_aws_variables;

/// The binary, and the log's directory on the mounted device.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub(crate) binary: OsString,
    pub(crate) dir: PathBuf,
    /// The `AWS_*` variables.
    pub(crate) env: Vec<(&'static str, String)>,
}

/// The way to end the program after a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// It is killed as soon as the power is off.
    Kill,
    /// It has to notice by itself that the disk has failed.
    Wait,
}

impl Program {
    /// Uses the release binary, or the one that `PROGLOG_BIN` names.
    pub(crate) fn new(mount: &Path) -> Program {
        let release = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../target/release/proglog");
        let binary = std::env::var_os("PROGLOG_BIN").unwrap_or_else(|| OsString::from(release));
        Program { binary, dir: mount.join("log"), env: Vec::new() }
    }

    pub(crate) fn is_there(&self) -> Result<(), String> {
        let version = Command::new(&self.binary).arg("--version").output();
        match version {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => Err(format!("{} is no proglog: {output:?}", self.binary.display())),
            Err(error) => Err(format!(
                "can't run {}: {error}\nhint: cargo build --release --locked, or name another binary \
                 with PROGLOG_BIN",
                self.binary.display()
            )),
        }
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        set_aws_variables(&mut command, &self.env);
        command.arg("--dir").arg(&self.dir).args(args);
        command.env_remove("PROGLOG_DIR").env("NO_COLOR", "1");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    pub(crate) fn output(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("the program runs")
    }
}

/// Returns exit status and output, for a message.
pub(crate) fn said(output: &Output) -> String {
    format!(
        "{}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Waits until the power is cut or the program has ended, and makes sure that the program ends.
pub(crate) fn end(child: &mut Child, device: &Device, ending: Ending) -> Result<(), String> {
    let mut waited = device.wait_for_cut();
    if waited == WaitEnd::Cut && ending == Ending::Wait {
        waited = device.wait_for_end();
    }
    if waited != WaitEnd::Over {
        child.kill().map_err(|error| format!("can't kill it: {error}"))?;
    }
    if waited == WaitEnd::Stuck { Err("it hangs, and was killed".to_owned()) } else { Ok(()) }
}

/// Checks how the program ended: with success or, after a cut, with exit code 1 or a kill. It may never panic, nor
/// report damage.
pub(crate) fn check_end(status: ExitStatus, stderr: &str, is_cut: bool) -> Result<(), String> {
    let is_fine = match status.code() {
        Some(0) => true,
        Some(1) => is_cut,
        Some(_) => false,
        None => is_cut,
    };
    if is_fine && !stderr.contains("panicked") {
        return Ok(());
    }
    Err(format!("it ended with {status}: {stderr}"))
}
