//! Divides the gateway's memory or connections among the addresses of its clients.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering},
    },
};

use parking_lot::Mutex;
use rpcnet::RemoteCaller;

/// A limited resource. An address may use as much as it leaves free, so at most half.
pub(crate) struct Budget {
    max: usize,
    used: AtomicUsize,
    accounts: Mutex<HashMap<Option<IpAddr>, Weak<Account>>>,
}

/// The part of a budget that one address uses.
pub(crate) struct Account {
    budget: Arc<Budget>,
    used: AtomicUsize,
}

/// A guard that counts an amount for an account.
pub(crate) struct Charge {
    account: Arc<Account>,
    amount: usize,
}

/// The error returned if an address has used up its share.
pub(crate) struct Exhausted;

impl Budget {
    pub(crate) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, used: AtomicUsize::new(0), accounts: Mutex::default() })
    }

    pub(crate) fn account(self: &Arc<Self>, caller: &RemoteCaller) -> Arc<Account> {
        let mut accounts = self.accounts.lock();
        if let Some(account) = accounts.get(&caller.network()).and_then(Weak::upgrade) {
            return account;
        }
        if accounts.len() == accounts.capacity() {
            accounts.retain(|_, account| account.strong_count() > 0);
        }
        let account = Arc::new(Account { budget: Arc::clone(self), used: AtomicUsize::new(0) });
        accounts.insert(caller.network(), Arc::downgrade(&account));
        account
    }
}

impl Account {
    pub(crate) fn charge(self: &Arc<Self>, amount: usize) -> Result<Charge, Exhausted> {
        let mut charge = Charge::empty(self);
        charge.grow_to(amount)?;
        Ok(charge)
    }

    fn counters(&self) -> [&AtomicUsize; 2] {
        [&self.used, &self.budget.used]
    }
}

impl Charge {
    pub(crate) fn empty(account: &Arc<Account>) -> Self {
        Self { account: Arc::clone(account), amount: 0 }
    }

    pub(crate) fn grow_to(&mut self, amount: usize) -> Result<(), Exhausted> {
        let before = self.amount;
        if amount <= before {
            return Ok(());
        }
        let more = amount - before;
        let [own, total] = self.account.counters().map(|used| used.fetch_add(more, Ordering::Relaxed) + more);
        self.amount = amount;
        if own > self.account.budget.max.saturating_sub(total) {
            self.shrink_to(before);
            return Err(Exhausted);
        }
        Ok(())
    }

    pub(crate) fn shrink_to(&mut self, amount: usize) {
        if amount < self.amount {
            for used in self.account.counters() {
                used.fetch_sub(self.amount - amount, Ordering::Relaxed);
            }
            self.amount = amount;
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
