//! Limits a gateway's memory or connections, and can divide them among the addresses of its clients.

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

/// A limited resource. An address may use a multiple of the amount that remains free.
#[derive(Debug)]
pub struct Budget {
    max: usize,
    multiple: usize,
    used: AtomicUsize,
    accounts: Mutex<HashMap<Option<IpAddr>, Weak<Account>>>,
}

/// The part of a budget that one address uses, or a budget that all clients use together.
#[derive(Debug)]
pub struct Account {
    budget: Arc<Budget>,
    used: AtomicUsize,
    owner: Owner,
}

#[derive(Clone, Copy, Debug)]
enum Owner {
    Address,
    Everyone,
}

/// A guard that counts an amount for an account.
#[derive(Debug)]
pub struct Charge {
    account: Arc<Account>,
    amount: usize,
}

/// The error returned if an account has used up its share.
#[derive(Debug)]
pub struct Exhausted;

impl Budget {
    /// Creates a budget of which an address may use half.
    pub fn new(max: usize) -> Arc<Self> {
        Self::with_multiple(max, 1)
    }

    /// Creates a budget of which an address may use most, because it can be a proxy with many clients.
    pub fn for_shared_addresses(max: usize) -> Arc<Self> {
        Self::with_multiple(max, SHARED_ADDRESS_MULTIPLE)
    }

    fn with_multiple(max: usize, multiple: usize) -> Arc<Self> {
        Arc::new(Self { max, multiple, used: AtomicUsize::new(0), accounts: Mutex::default() })
    }

    /// Returns the account of a client's address.
    pub fn account(self: &Arc<Self>, caller: &RemoteCaller) -> Arc<Account> {
        let mut accounts = self.accounts.lock();
        if let Some(account) = accounts.get(&caller.network()).and_then(Weak::upgrade) {
            return account;
        }
        if accounts.len() == accounts.capacity() {
            accounts.retain(|_, account| account.strong_count() > 0);
        }
        let account = Arc::new(Account { budget: Arc::clone(self), used: AtomicUsize::new(0), owner: Owner::Address });
        accounts.insert(caller.network(), Arc::downgrade(&account));
        account
    }
}

impl Account {
    /// Creates the only account of a new budget, which may use all of it.
    pub fn for_everyone(max: usize) -> Arc<Self> {
        Arc::new(Self { budget: Budget::new(max), used: AtomicUsize::new(0), owner: Owner::Everyone })
    }

    /// Counts an amount until the guard is dropped.
    pub fn charge(self: &Arc<Self>, amount: usize) -> Result<Charge, Exhausted> {
        let mut charge = Charge::empty(self);
        charge.grow_to(amount)?;
        Ok(charge)
    }

    fn counters(&self) -> [&AtomicUsize; 2] {
        [&self.used, &self.budget.used]
    }

    /// Returns how much the account may use while all accounts use `total`.
    fn share(&self, total: usize) -> usize {
        match self.owner {
            Owner::Address => self.budget.max.saturating_sub(total).saturating_mul(self.budget.multiple),
            Owner::Everyone => self.budget.max,
        }
    }
}

impl Charge {
    /// Creates a guard that counts nothing yet.
    pub fn empty(account: &Arc<Account>) -> Self {
        Self { account: Arc::clone(account), amount: 0 }
    }

    /// Counts at least `amount`. Changes nothing if it fails.
    pub fn grow_to(&mut self, amount: usize) -> Result<(), Exhausted> {
        let before = self.amount;
        if amount <= before {
            return Ok(());
        }
        let more = amount - before;
        let [own, total] = self.account.counters().map(|used| used.fetch_add(more, Ordering::Relaxed) + more);
        self.amount = amount;
        if own > self.account.share(total) {
            self.shrink_to(before);
            return Err(Exhausted);
        }
        Ok(())
    }

    /// Counts at most `amount`.
    pub fn shrink_to(&mut self, amount: usize) {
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

/// Gives an address up to 6/7. The rest of the budget leaves room for the memory of the idle process.
const SHARED_ADDRESS_MULTIPLE: usize = 6;
