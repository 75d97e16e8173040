//! Per-host limits, so that no single host can fill a table.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr, SocketAddr},
};

use super::random::hash;

/// How much of a table each host uses, for example in entries or bytes.
#[derive(Debug, Default)]
pub(crate) struct HostUsage {
    by_host: BTreeMap<Host, u32>,
    total: usize,
}

/// The hash of an IPv4 address, or of the /64 prefix of an IPv6 address, since a host can use all addresses of its
/// network.
pub(crate) type Host = u64;

impl HostUsage {
    /// Returns whether the host of `address` may add `amount` to a table that has room for `free` more.
    ///
    /// A host may use at most as much as is still free. So one greedy host gets half of a table, and two get a third
    /// each.
    pub(crate) fn fits(&self, address: SocketAddr, amount: usize, free: usize) -> bool {
        let used = self.by_host.get(&host(address)).copied().unwrap_or(0) as usize;
        used + amount <= free
    }

    pub(crate) fn add(&mut self, address: SocketAddr, amount: usize) {
        if amount > 0 {
            *self.by_host.entry(host(address)).or_default() += amount as u32;
            self.total += amount;
        }
    }

    pub(crate) fn remove(&mut self, address: SocketAddr, amount: usize) {
        let host = host(address);
        if let Some(used) = self.by_host.get_mut(&host) {
            debug_assert!(*used as usize >= amount, "it was added before");
            *used = used.saturating_sub(amount as u32);
            self.total = self.total.saturating_sub(amount);
            if *used == 0 {
                self.by_host.remove(&host);
            }
        }
    }

    /// Returns the host with the highest usage, and its usage.
    pub(crate) fn largest(&self) -> Option<(Host, u32)> {
        self.by_host.iter().map(|(host, used)| (*host, *used)).max_by_key(|(_, used)| *used)
    }

    /// Returns the total usage of all hosts.
    pub(crate) fn total(&self) -> usize {
        self.total
    }
}

/// Returns the host of an address.
pub(crate) fn host(address: SocketAddr) -> Host {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => hash(&ip.octets()),
        IpAddr::V6(ip) => hash(&ip.octets()[..8]),
    }
}

/// The number of signature checks that each host and each address has caused.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) by_host: HostUsage,
    by_address: BTreeMap<SocketAddr, usize>,
    /// The checks of each IPv6 address with any port, because `by_host` counts only whole IPv6 networks.
    by_ipv6: BTreeMap<Ipv6Addr, usize>,
}

impl Checks {
    pub(crate) fn add(&mut self, address: SocketAddr, amount: usize) {
        if amount > 0 {
            self.by_host.add(address, amount);
            *self.by_address.entry(address).or_default() += amount;
            if let IpAddr::V6(ip) = address.ip().to_canonical() {
                *self.by_ipv6.entry(ip).or_default() += amount;
            }
        }
    }

    /// Returns the number of checks that an address has caused.
    pub(crate) fn of(&self, address: SocketAddr) -> usize {
        self.by_address.get(&address).copied().unwrap_or_default()
    }

    /// Returns the number of checks that an IPv6 address has caused with all its ports, or 0 for IPv4.
    pub(crate) fn of_ipv6(&self, address: SocketAddr) -> usize {
        match address.ip().to_canonical() {
            IpAddr::V4(_) => 0,
            IpAddr::V6(ip) => self.by_ipv6.get(&ip).copied().unwrap_or_default(),
        }
    }

    pub(crate) fn total(&self) -> usize {
        self.by_host.total()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greedy_hosts_leave_room_for_others() {
        let mut usage = HostUsage::default();
        let capacity = 300;
        let mut fill = |address: &str| {
            let address = SocketAddr::new(address.parse().expect("an address"), 1);
            let mut added = 0;
            while usage.fits(address, 1, capacity - usage.total()) {
                usage.add(address, 1);
                added += 1;
            }
            added
        };
        assert_eq!([fill("10.0.0.1"), fill("::ffff:10.0.0.1"), fill("10.0.0.2")], [150, 0, 75]);
        assert_eq!([fill("2001:db8::1"), fill("2001:db8::2"), fill("2001:db8:0:1::1")], [38, 0, 19]);
    }

    #[test]
    fn removed_entries_no_longer_count_for_their_host() {
        let mut usage = HostUsage::default();
        let address = ([10, 0, 0, 1], 1).into();
        usage.add(address, 5);
        usage.remove(address, 2);
        assert_eq!((usage.total(), usage.fits(address, 1, 3), usage.fits(address, 1, 4)), (3, false, true));
        usage.remove(address, 3);
        assert!(usage.by_host.is_empty());
    }
}
