//! Measures the processor time, memory, packets and thread switches of processes.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::time::{ClockId, clock_getcpuclockid, clock_gettime};
use nix::unistd::Pid;
use procfs::net::DeviceStatus;
use procfs::process::Process;

/// Returns the processor time of this process, including all threads.
pub(crate) fn own_cpu() -> Result<Duration> {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID)
        .map(Duration::from)
        .context("reading this process's processor time")
}

/// Returns the processor time of another process, including all threads.
///
/// Uses the clock of the process instead of `/proc/<pid>/stat`, whose resolution of 10 ms is
/// too coarse for measurements of half a second.
pub(crate) fn cpu_of(pid: u32) -> Result<Duration> {
    let clock = clock_getcpuclockid(Pid::from_raw(pid.cast_signed()))
        .with_context(|| format!("process {pid} has no processor clock"))?;
    clock_gettime(clock).map(Duration::from).with_context(|| format!("reading the processor time of process {pid}"))
}

/// Returns the proportional set size of a process, which divides the size of shared pages among the processes that use
/// them.
pub(crate) fn memory_of(pid: u32) -> Result<u64> {
    let context = || format!("reading the memory of process {pid}");
    let rollup = Process::new(pid.cast_signed()).and_then(|process| process.smaps_rollup()).with_context(context)?;
    rollup.memory_map_rollup.iter().find_map(|map| map.extension.map.get("Pss").copied()).with_context(context)
}

/// Returns how often the current threads of a process have got a core.
pub(crate) fn thread_switches_of(pid: u32) -> Result<u64> {
    let threads = Process::new(pid.cast_signed()).and_then(|process| process.tasks());
    let threads = threads.with_context(|| format!("listing the threads of process {pid}"))?;
    // Threads may end meanwhile.
    Ok(threads.flatten().filter_map(|thread| thread.schedstat().ok()).map(|stat| stat.pcount).sum())
}

/// Returns the number of packets in the network namespace of a process. A batch of segments counts as one packet.
pub(crate) fn packets_around(pid: u32) -> Result<u64> {
    let devices = Process::new(pid.cast_signed()).and_then(|process| process.dev_status());
    let devices = devices.with_context(|| format!("reading the network devices of process {pid}"))?;
    // Loopback counts each packet in both directions.
    let packets =
        |device: &DeviceStatus| device.sent_packets + if device.name == "lo" { 0 } else { device.recv_packets };
    Ok(devices.values().map(packets).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_cpu_and_cpu_of_agree_for_this_process() {
        crate::message::compute(1_000);
        let by_pid = cpu_of(std::process::id()).unwrap();
        let own = own_cpu().unwrap();
        assert!(own >= by_pid && own - by_pid < Duration::from_millis(100));
    }

    #[test]
    fn memory_is_measured_in_bytes() {
        assert!(memory_of(std::process::id()).unwrap() > 100_000);
    }
}
