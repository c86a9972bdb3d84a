//! Connection slots for each address, so that one client can't take all connections.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use super::connection_slots::ConnectionSlots;

/// The slots of each address that has a connection.
#[derive(Debug)]
pub(crate) struct AddressSlots {
    /// Kept alive by the connections from the address.
    slots: HashMap<IpAddr, Weak<ConnectionSlots>>,
    n_slots: usize,
    max_queued: usize,
}

impl AddressSlots {
    /// Gives each address `n_slots` concurrent connections, and a queue of `max_queued`.
    pub(crate) fn new(n_slots: usize, max_queued: usize) -> AddressSlots {
        AddressSlots { slots: HashMap::new(), n_slots, max_queued }
    }

    pub(crate) fn of(&mut self, address: IpAddr) -> Arc<ConnectionSlots> {
        let address = network(address);
        if let Some(slots) = self.slots.get(&address).and_then(Weak::upgrade) {
            return slots;
        }
        self.slots.retain(|_, slots| slots.strong_count() > 0);
        let slots = ConnectionSlots::new(self.n_slots, self.max_queued);
        self.slots.insert(address, Arc::downgrade(&slots));
        slots
    }
}

/// Maps an IPv6 address to its /64 prefix, since a client usually owns all of it.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let [a, b, c, d, ..] = address.segments();
            IpAddr::from([a, b, c, d, 0, 0, 0, 0])
        }
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::super::connection_slots::{ConnectionSlot, SlotClaim};
    use super::*;

    fn take(slots: &mut AddressSlots, address: &str) -> Option<ConnectionSlot> {
        match slots.of(address.parse().expect(address)).claim() {
            SlotClaim::Slot(slot) => Some(slot),
            _ => None,
        }
    }

    #[test]
    fn each_address_has_its_own_slots() {
        let mut slots = AddressSlots::new(2, 0);
        let first = take(&mut slots, "192.0.2.1").expect("a slot");
        // The same address, IPv4-mapped.
        let _second = take(&mut slots, "::ffff:192.0.2.1").expect("a slot");
        assert!(take(&mut slots, "192.0.2.1").is_none());
        assert!(take(&mut slots, "192.0.2.2").is_some());
        drop(first);
        assert!(take(&mut slots, "192.0.2.1").is_some());
    }

    #[test]
    fn a_network_of_ipv6_is_one_client() {
        let mut slots = AddressSlots::new(1, 0);
        let _first = take(&mut slots, "2001:db8::1").expect("a slot");
        assert!(take(&mut slots, "2001:db8::ffff:1:2").is_none());
        assert!(take(&mut slots, "2001:db8:0:1::1").is_some());
    }

    #[test]
    fn addresses_that_are_gone_are_forgotten() {
        let mut slots = AddressSlots::new(1, 0);
        for host in 0..10 {
            drop(take(&mut slots, &format!("192.0.2.{host}")));
        }
        assert_eq!(slots.slots.len(), 1);
    }
}
