//! One node of the cluster, on a machine and a disk of its own.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use fuser::BackgroundSession;
use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::until;
use crate::device::{Device, Health};
use crate::disk::Disk;
use crate::fuse;
use crate::needs;
use crate::network::{NAMES, address};
use crate::numbers::Numbers;
use crate::transacting;

/// A node, which runs or doesn't, and its mounted disk.
pub(crate) struct Server {
    name: &'static str,
    address: String,
    /// Where its disk is mounted.
    mount: PathBuf,
    /// What it has said, over all starts.
    messages: PathBuf,
    /// The number of lines of `messages` in which it may have fenced another node.
    n_excused_lines: usize,
    device: Device,
    session: Option<BackgroundSession>,
    process: Option<Child>,
}

impl Server {
    /// Prepares a node with an empty disk, which is mounted in `dir`.
    pub(crate) fn new(number: usize, dir: &Path) -> Result<Server, String> {
        let name = NAMES[number];
        let mut server = Server {
            name,
            address: address(number),
            mount: dir.join(name),
            messages: dir.join(format!("{name}.log")),
            n_excused_lines: 0,
            device: Device::new(Disk::empty()),
            session: None,
            process: None,
        };
        fs::create_dir_all(&server.mount).map_err(|error| format!("no directory: {error}"))?;
        server.change_disk(Device::new(Disk::empty()))?;
        Ok(server)
    }

    pub(crate) fn pretend_to_sync(&self) {
        self.device.pretend_to_sync();
    }

    /// Breaks the disk or heals it.
    pub(crate) fn change_health(&self, health: Health) -> Result<(), String> {
        self.device.set_health(health);
        Ok(())
    }

    /// The log's directory, on the disk.
    pub(crate) fn log_dir(&self) -> PathBuf {
        self.mount.join("log")
    }

    /// Starts the node. `clock` is how far its clock is off, such as `+20s`.
    pub(crate) fn start(&mut self, clock: Option<&str>) -> Result<(), String> {
        let messages = File::options().create(true).append(true).open(&self.messages);
        let messages = messages.map_err(|error| format!("no file for messages: {error}"))?;
        let list =
            (0..NAMES.len()).map(|number| format!("{}={}:8401", NAMES[number], address(number)));
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", self.name));
        // Nodes die with the thread of the harness that starts them, however it ends.
        command.args(["setpriv", "--pdeathsig", "KILL"]);
        command.arg(needs::proglog()).arg("--dir").arg(self.log_dir());
        command.args(["serve", "--insecure", "--segment-bytes", "64KiB", "--node-name", self.name]);
        // Small, so that a node which was away for some seconds needs a snapshot.
        command.args(["--wal-bytes", "1MiB", "--max-open-logs", "16", "--compact-delay", "100ms"]);
        command.args(["--initial-nodes", &list.collect::<Vec<_>>().join(",")]);
        command.args(["--http-addr", &format!("{}:8080", self.address)]);
        command.args(["--grpc-addr", &format!("{}:8400", self.address)]);
        command.args(["--kafka-addr", &format!("{}:{}", self.address, transacting::PORT)]);
        if let (Some(clock), Some(library)) = (clock, needs::clock_library()) {
            command.env("LD_PRELOAD", library).env("FAKETIME", clock);
            command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("NO_FAKE_STAT", "1");
        }
        command.env_remove("PROGLOG_DIR").env("NO_COLOR", "1");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(messages);
        self.process =
            Some(command.spawn().map_err(|error| format!("can't run nsenter: {error}"))?);
        Ok(())
    }

    pub(crate) fn signal(&self, signal: Signal) -> Result<(), String> {
        let process = self.process.as_ref().ok_or("the server doesn't run")?;
        let id = Pid::from_raw(process.id().cast_signed()).expect("a process");
        kill_process(id, signal).map_err(|error| format!("can't send a signal: {error}"))
    }

    /// Kills the node, if it runs.
    pub(crate) fn kill(&mut self) -> Result<(), String> {
        let Some(mut process) = self.process.take() else { return Ok(()) };
        let killed = process.kill().and_then(|()| process.wait());
        killed.map(drop).map_err(|error| format!("can't kill {}: {error}", self.name))
    }

    /// Waits until the node has ended after a signal to stop. One that has just been started may not know signals
    /// yet.
    pub(crate) fn wait(&mut self) -> Result<(), String> {
        let name = self.name;
        let Some(process) = &mut self.process else { return Ok(()) };
        let status = until(&format!("{name} stops"), || match process.try_wait() {
            Ok(status) => status.ok_or_else(|| "it still runs".to_owned()),
            Err(error) => Err(error.to_string()),
        })?;
        self.process = None;
        if status.success() || status.signal() == Some(Signal::TERM.as_raw()) {
            return Ok(());
        }
        Err(format!("{name} ended with {status}"))
    }

    /// Cuts the power: the node is gone, and so is a part of what wasn't synced.
    pub(crate) fn cut_power(&mut self, numbers: &mut Numbers) -> Result<(), String> {
        self.kill()?;
        self.unmount()?;
        self.change_disk(self.device.after_cut(numbers))
    }

    /// Ends the node and gives it an empty disk.
    pub(crate) fn lose_disk(&mut self) -> Result<(), String> {
        self.kill()?;
        self.unmount()?;
        self.change_disk(Device::new(Disk::empty()))
    }

    /// Whether the node has ended by itself, or wasn't started.
    pub(crate) fn has_ended(&mut self) -> bool {
        self.process.take_if(|process| matches!(process.try_wait(), Ok(Some(_))));
        self.process.is_none()
    }

    fn old_wal(&self) -> PathBuf {
        self.mount.with_extension("old-wal")
    }

    /// Copies the WAL of the running node, as a snapshot of its volume would.
    pub(crate) fn save_wal(&self) -> Result<(), String> {
        self.signal(Signal::STOP)?;
        // A call that was in flight may still remove a file.
        let copy = || replace_folder(&self.log_dir().join("wal"), &self.old_wal());
        until("a copy of the WAL", copy)?;
        self.signal(Signal::CONT)
    }

    /// Kills the node, and gives it the WAL that was saved.
    pub(crate) fn restore_wal(&mut self) -> Result<(), String> {
        self.kill()?;
        replace_folder(&self.old_wal(), &self.log_dir().join("wal"))
    }

    /// Accepts the messages so far about fenced nodes, since one has run with an old WAL.
    pub(crate) fn excuse_fencing(&mut self) {
        self.n_excused_lines =
            fs::read_to_string(&self.messages).unwrap_or_default().lines().count();
    }

    /// Checks that the node has never panicked, nor fenced another one without cause.
    pub(crate) fn check_messages(&self) -> Result<(), String> {
        let messages = fs::read_to_string(&self.messages);
        let messages =
            messages.map_err(|error| format!("no messages of {}: {error}", self.name))?;
        let is_wrong = |(number, line): &(usize, &str)| {
            // The workload fences producers on purpose.
            let fences_node = line.contains("is fenced") && !line.contains("producer is fenced");
            line.contains("panicked") || fences_node && *number >= self.n_excused_lines
        };
        match messages.lines().enumerate().find(is_wrong) {
            Some((_, line)) => Err(format!("{} says: {line}", self.name)),
            None => Ok(()),
        }
    }

    /// How many snapshots it has installed.
    pub(crate) fn n_snapshots(&self) -> usize {
        fs::read_to_string(&self.messages)
            .unwrap_or_default()
            .matches("a snapshot was installed")
            .count()
    }

    /// Copies the log to a directory that stays when the disk is gone, for a person to look at.
    pub(crate) fn keep_log(&self) {
        self.device.set_health(Health::Fine);
        let to = self.mount.with_extension("disk");
        let _ = Command::new("cp").arg("-r").arg(self.log_dir()).arg(to).status();
    }

    fn change_disk(&mut self, device: Device) -> Result<(), String> {
        self.session = Some(fuse::mount(&device, &self.mount)?);
        self.device = device;
        Ok(())
    }

    /// Unmounts the disk. The kernel writes all mapped pages to it before.
    fn unmount(&mut self) -> Result<(), String> {
        self.session.take().map_or(Ok(()), fuse::unmount)
    }
}

fn replace_folder(from: &Path, to: &Path) -> Result<(), String> {
    if to.exists() {
        fs::remove_dir_all(to)
            .map_err(|error| format!("can't remove {}: {error}", to.display()))?;
    }
    match Command::new("cp").arg("-r").arg(from).arg(to).status() {
        Ok(status) if status.success() => Ok(()),
        failure => Err(format!("can't copy {}: {failure:?}", from.display())),
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // A node that waits for its disk can't be killed.
        self.device.set_health(Health::Fine);
        let _ = self.kill();
        let _ = self.unmount();
    }
}
