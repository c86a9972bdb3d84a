//! One round: the program works on a mounted device, the power is cut, and the log is checked.

use std::path::Path;

use serde_json::Value;

use crate::append::{self, Append};
use crate::device::{CutPlan, Device};
use crate::disk::Disk;
use crate::fuse;
use crate::model::{CheckCounts, Effects, Model, Truncation};
use crate::numbers::Numbers;
use crate::program::{Program, check_end, said};
use crate::serve::Serve;

/// The program's task in a round.
#[derive(Clone, Debug)]
enum Work {
    Append(Append),
    Serve(Serve),
    Truncate { before: u64 },
}

/// The choices for a round.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    work: Work,
    plan: CutPlan,
}

impl Round {
    pub(crate) fn choose(number: u64, model: &Model, numbers: &mut Numbers) -> Round {
        // In most rounds everything that is acknowledged has to survive. In the others, what survives has to be intact.
        let fsync = numbers.one_of(&["always", "always", "always", "never", "interval:1ms"]);
        let span = model.next - model.lowest;
        let work = if number % 5 == 4 {
            Work::Serve(Serve::choose(number, fsync, numbers))
        } else if span > 0 && numbers.one_in(6) {
            Work::Truncate { before: model.lowest + numbers.below(span + 1) }
        } else {
            Work::Append(Append::choose(number, fsync, numbers))
        };
        let max_bits = if matches!(work, Work::Truncate { .. }) { 4 } else { 9 };
        let after_ops = Some(numbers.of_any_size(max_bits));
        Round { work, plan: CutPlan { after_ops, late_writes: numbers.one_in(2) } }
    }

    /// Works on `disk` until the power is cut or the work is done. Returns what was acknowledged, the disk after the
    /// cut, and whether the cut came before the work was done.
    pub(crate) fn work(
        &self,
        disk: Disk,
        mount: &Path,
        model: &Model,
        numbers: &mut Numbers,
    ) -> Result<(Effects, Disk, bool), String> {
        let device = Device::new(disk);
        let program = Program::new(mount);
        let session = fuse::mount(&device, mount)?;
        device.arm(self.plan);
        let done = self.work_with(&program, &device, model);
        fuse::unmount(session)?;
        let left = device.read(|disk| disk.after_cut(numbers));
        Ok((done?, left, device.is_cut()))
    }

    fn work_with(
        &self,
        program: &Program,
        device: &Device,
        model: &Model,
    ) -> Result<Effects, String> {
        let mut done = Effects::default();
        match &self.work {
            Work::Append(append) => {
                let offsets = append.run(program, device)?;
                if !offsets.iter().copied().eq((model.next..).take(offsets.len())) {
                    return Err(format!("printed weren't offsets from {} on", model.next));
                }
                let lines = (0..).map(|n| append::line(append.round, n));
                done.note(append.fsync, offsets.into_iter().zip(lines))?;
            }
            Work::Serve(serve) => done.note(serve.fsync, serve.run(program, device)?)?,
            Work::Truncate { before } => {
                let before_text = before.to_string();
                let output =
                    program.output(&["truncate", "--before", &before_text, "--output", "json"]);
                let stderr = String::from_utf8_lossy(&output.stderr);
                check_end(output.status, &stderr, device.is_cut())?;
                done.truncation = Some(Truncation::AtMostTo(*before));
                if output.status.success() {
                    let document: Value = serde_json::from_slice(&output.stdout)
                        .map_err(|error| format!("truncate: {error}: {}", said(&output)))?;
                    let lowest = document["lowest_offset"].as_u64().ok_or("no lowest offset")?;
                    done.truncation = Some(Truncation::To(lowest));
                }
            }
        }
        Ok(done)
    }

    /// Mounts the disk after the cut, and checks the log.
    pub(crate) fn check(
        &self,
        disk: &Disk,
        mount: &Path,
        model: &mut Model,
        done: &Effects,
    ) -> Result<CheckCounts, String> {
        let device = Device::new(disk.clone());
        let session = fuse::mount(&device, mount)?;
        let start = model.next;
        let has_sent = |offset: u64, value: &str| match &self.work {
            Work::Append(append) => value == append::line(append.round, offset - start),
            Work::Serve(serve) => serve.has_sent(value),
            Work::Truncate { .. } => false,
        };
        let checked = model.check(&Program::new(mount), done, has_sent);
        let n_changes = device.n_ops();
        fuse::unmount(session)?;
        let checked = checked?;
        if n_changes > 0 {
            return Err(format!("reading and verifying made {n_changes} changes"));
        }
        Ok(checked)
    }
}

impl Effects {
    fn note(
        &mut self,
        fsync: &str,
        acknowledged: impl IntoIterator<Item = (u64, String)>,
    ) -> Result<(), String> {
        let records = if fsync == "always" { &mut self.durable } else { &mut self.fleeting };
        for (offset, value) in acknowledged {
            if let Some(other) = records.insert(offset, value) {
                return Err(format!("offset {offset} was given out twice, also to: {other}"));
            }
        }
        Ok(())
    }
}
