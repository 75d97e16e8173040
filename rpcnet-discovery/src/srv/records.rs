//! Converts SRV records to workers. Does no IO.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use rpcnet_cluster::{NodeId, Tags, WorkerInfo};

use crate::reporter::WORKERS_MAX;

/// The SRV records of a name, with the addresses of their targets.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Answer {
    pub(super) records: Vec<Record>,
    /// The time after which to look up the records again. At most the lowest TTL of the records and addresses.
    pub(super) ttl: Duration,
}

/// An SRV record, with the addresses of its target.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Record {
    pub(super) target: String,
    pub(super) priority: u16,
    pub(super) weight: u16,
    pub(super) port: u16,
    /// The addresses of the target, or `None` if looking them up failed.
    pub(super) addrs: Option<Vec<IpAddr>>,
}

/// Replaces missing addresses with those in the previous records of the same target. Stops when there are more than
/// [`WORKERS_MAX`] workers.
pub(super) fn fill_in_addrs(records: &mut [Record], previous: &[Record]) {
    let known: HashMap<_, _> = previous.iter().map(|record| (&record.target, &record.addrs)).collect();
    let mut workers = 0;
    for record in records {
        if record.addrs.is_none() && workers <= WORKERS_MAX {
            record.addrs = known.get(&record.target).and_then(|addrs| (*addrs).clone());
        }
        workers += record.addrs.as_ref().map_or(0, Vec::len);
    }
}

/// Returns a worker for each address, sorted by the priority numbers of the records.
pub(super) fn workers(records: &[Record], server_name: &Arc<str>, tags: &Tags, is_tcp_only: bool) -> Vec<WorkerInfo> {
    let mut found: Vec<_> =
        records.iter().flat_map(|record| record.addrs.iter().flatten().map(move |&addr| (record, addr))).collect();
    found.sort_by_key(|(record, _)| record.priority);
    let lowest = found.first().map(|(record, _)| record.priority);
    let worker = |(record, addr): (&Record, IpAddr)| {
        let addr = SocketAddr::new(addr, record.port);
        let mut worker = match is_tcp_only {
            true => WorkerInfo::from_target(NodeId::from_addr(addr), format!("tcp://{addr}")),
            false => WorkerInfo::at(addr),
        };
        worker.server_name = Some(Arc::clone(server_name));
        // If the other tags leave no room for `capacity`, the worker gets as many calls as one with the weight 1.
        worker.tags = tags.with("capacity", &record.weight.max(1).to_string()).unwrap_or_else(|_| tags.clone());
        // Workers above the lowest priority number are marked as draining, so that they get calls only while no other
        // worker is connected. RFC 2782 demands this.
        worker.draining = Some(record.priority) != lowest;
        worker
    };
    found.into_iter().map(worker).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(priority: u16, weight: u16, addrs: &[[u8; 4]]) -> Record {
        let addrs = Some(addrs.iter().map(|&addr| addr.into()).collect());
        Record { target: format!("target-{priority}-{weight}"), priority, weight, port: 7443, addrs }
    }

    /// Returns the last byte of each worker's address, its capacity, and whether it is draining.
    fn check(records: &[Record]) -> Vec<(u8, String, bool)> {
        let workers = workers(records, &"workers.example".into(), &Tags::default(), false);
        assert!(workers.iter().all(|worker| worker.server_name.as_deref() == Some("workers.example")));
        let summary = |worker: &WorkerInfo| {
            let IpAddr::V4(addr) = worker.addr.ip() else { panic!("{worker:?}") };
            (addr.octets()[3], worker.tags.get("capacity").unwrap_or_default().to_owned(), worker.draining)
        };
        workers.iter().map(summary).collect()
    }

    #[test]
    fn workers_can_be_connected_with_tcp() {
        let workers = workers(&[record(1, 1, &[[10, 0, 0, 1]])], &"workers.example".into(), &Tags::default(), true);
        assert_eq!(workers[0].target().to_string(), "tcp://10.0.0.1:7443 (workers.example)");
    }

    #[test]
    fn weights_become_capacities() {
        let records = [record(1, 0, &[[10, 0, 0, 1]]), record(1, 30, &[[10, 0, 0, 2], [10, 0, 0, 3]])];
        assert_eq!(check(&records), [(1, "1".into(), false), (2, "30".into(), false), (3, "30".into(), false)]);
    }

    #[test]
    fn only_workers_with_the_lowest_priority_number_get_calls() {
        let records = [record(20, 1, &[[10, 0, 0, 2]]), record(10, 1, &[[10, 0, 0, 1]]), record(1, 1, &[])];
        assert_eq!(check(&records), [(1, "1".into(), false), (2, "1".into(), true)]);
    }

    #[test]
    fn targets_keep_their_addresses_while_lookups_fail() {
        let previous = [record(1, 1, &[[10, 0, 0, 1]]), record(1, 2, &[[10, 0, 0, 2]])];
        let mut records = [record(1, 1, &[]), record(1, 2, &[]), record(1, 3, &[])];
        records[1].addrs = None;
        records[2].addrs = None;
        fill_in_addrs(&mut records, &previous);
        assert_eq!(check(&records), [(2, "2".into(), false)]);
    }

    #[test]
    fn stops_filling_in_addresses_when_there_are_too_many_workers() {
        let addrs = Some(vec![IpAddr::from([10, 0, 0, 1]); WORKERS_MAX]);
        let mut records = vec![Record::default(); 10];
        fill_in_addrs(&mut records, &[Record { addrs, ..Record::default() }]);
        assert_eq!(records.iter().filter(|record| record.addrs.is_some()).count(), 2);
    }
}
