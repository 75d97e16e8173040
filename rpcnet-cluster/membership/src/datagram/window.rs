//! The replay window of a sender.

/// Stores the greatest counter that was received, and which of the 1,024 counters up to it were received.
#[derive(Clone, Debug)]
pub(crate) struct ReplayWindow {
    /// One more than the greatest counter received, or 0.
    next: u64,
    /// Bit `counter % 1024` is set if that counter was received. Only valid within the window.
    seen: [u64; WORDS],
}

impl ReplayWindow {
    pub(crate) fn new() -> Self {
        Self { next: 0, seen: [0; WORDS] }
    }

    /// Returns whether `counter` is new. Counters older than the window are never considered new.
    pub(crate) fn is_new(&self, counter: u64) -> bool {
        if counter >= self.next {
            return true;
        }
        self.next - counter <= WINDOW && self.word(counter) & bit(counter) == 0
    }

    /// Records a counter. Call it only for authentic datagrams, since a forged counter would move the window.
    pub(crate) fn mark(&mut self, counter: u64) {
        if counter >= self.next {
            self.slide(counter);
        }
        if self.next - counter <= WINDOW {
            self.seen[index(counter)] |= bit(counter);
        }
    }

    /// Moves the window up to `counter`.
    fn slide(&mut self, counter: u64) {
        if counter - self.next >= WINDOW {
            self.seen = [0; WORDS];
        } else {
            for skipped in self.next..=counter {
                self.seen[index(skipped)] &= !bit(skipped);
            }
        }
        self.next = counter + 1;
    }

    fn word(&self, counter: u64) -> u64 {
        self.seen[index(counter)]
    }
}

fn index(counter: u64) -> usize {
    (counter % WINDOW / 64) as usize
}

fn bit(counter: u64) -> u64 {
    1 << (counter % 64)
}

const WORDS: usize = 16;
const WINDOW: u64 = 64 * WORDS as u64;

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn counters_are_accepted_once() {
        let mut window = ReplayWindow::new();
        for counter in [0, 7, 3, 1023, 1024, 5000, 4999] {
            assert!(window.is_new(counter), "{counter}");
            window.mark(counter);
            assert!(!window.is_new(counter), "{counter}");
        }
    }

    #[test]
    fn counters_older_than_the_window_are_rejected() {
        let mut window = ReplayWindow::new();
        window.mark(2000);
        assert!(!window.is_new(2000 - 1024));
        assert!(window.is_new(2001 - 1024));
    }

    proptest! {
        #[test]
        fn recent_counters_are_accepted_once(
            counters in proptest::collection::vec(0_u64..6000, 1..400)
        ) {
            let mut window = ReplayWindow::new();
            let mut seen = HashSet::new();
            let mut highest = 0;
            for counter in counters {
                highest = highest.max(counter);
                let expected = !seen.contains(&counter) && highest - counter < WINDOW;
                prop_assert_eq!(window.is_new(counter), expected, "{}", counter);
                if expected {
                    window.mark(counter);
                    seen.insert(counter);
                }
            }
        }
    }
}
