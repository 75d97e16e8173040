//! Limits how deeply decoded values are nested, because serde follows them by recursion.
//!
//! Each struct, enum, list, tuple and map is one level. The stack for a level depends on the type and on the build, so
//! it has a limit too.

use std::{ops::RangeInclusive, ptr};

/// The default maximum. It permits 100 levels of a type that contains itself through a list, a map or an enum.
pub(crate) const DEPTH_DEFAULT: u16 = 256;

/// The containers that are decoded without a check.
pub(super) const UNCHECKED_DEPTH: u16 = 128;

/// The valid range of the maximum.
pub(crate) const DEPTH: RangeInclusive<u16> = UNCHECKED_DEPTH..=10_000;

/// How many newtypes and options count as one level. They have no bytes in a message, so a type that only contains
/// itself would otherwise recurse forever.
const WRAPPERS_PER_LEVEL: u16 = 4;

pub(super) const UNCHECKED_WRAPPERS: u16 = WRAPPERS_PER_LEVEL * UNCHECKED_DEPTH;

/// The stack for each permitted level. Small types need about 5 KiB in a debug build. The default maximum gets three
/// quarters of the 2 MiB that Rust's threads have.
const STACK_KIB_PER_LEVEL: usize = 6;

/// The limit for the values of one message.
pub(crate) struct DepthLimit<'a> {
    /// Returns the maximum. Few values are so deep that they need it.
    depth_max: &'a dyn Fn() -> u16,
    stack_start: usize,
}

impl<'a> DepthLimit<'a> {
    #[inline]
    pub(crate) fn new(depth_max: &'a dyn Fn() -> u16) -> Self {
        Self { depth_max, stack_start: stack_position() }
    }

    /// Checks that a container may follow inside `depth` others. The fields of `variants` among these and the new one
    /// are on the level of their enum.
    #[inline(always)]
    pub(super) fn enter_container(&self, depth: u16, variants: u16) -> Result<(), TooDeep> {
        if depth < UNCHECKED_DEPTH { Ok(()) } else { self.check(depth - variants) }
    }

    /// Checks that a newtype or an option may follow inside `wrappers` others.
    #[inline(always)]
    pub(super) fn enter_wrapper(&self, wrappers: u16) -> Result<(), TooDeep> {
        if wrappers < UNCHECKED_WRAPPERS { Ok(()) } else { self.check(wrappers / WRAPPERS_PER_LEVEL) }
    }

    #[cold]
    #[inline(never)]
    fn check(&self, depth: u16) -> Result<(), TooDeep> {
        let depth_max = (self.depth_max)();
        if depth >= depth_max {
            return Err(TooDeep::Levels(depth_max));
        }
        let stack_kib = self.stack_start.abs_diff(stack_position()) / 1024;
        if stack_kib > usize::from(depth_max) * STACK_KIB_PER_LEVEL {
            return Err(TooDeep::Stack(depth));
        }
        Ok(())
    }
}

#[inline(always)]
fn stack_position() -> usize {
    let local = 0_u8;
    ptr::from_ref(&local).addr()
}

/// The error for a value beyond its [`DepthLimit`].
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum TooDeep {
    #[error(
        "recursion limit exceeded: values are nested more than {0} levels deep; nest them less, or increase \
         `with_max_depth`"
    )]
    Levels(u16),
    #[error(
        "recursion limit exceeded: {0} levels of this type have used up their stack; nest values less, or increase \
         `with_max_depth` and the stack size of the threads"
    )]
    Stack(u16),
}
