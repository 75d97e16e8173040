//! Assigns numbers to the lists of field names that a message or a stream uses.
//!
//! serde passes the names of a struct one at a time, and with `skip_serializing_if`, they differ between values. So the
//! lists form a tree with one name in each node, and each field moves one step away from the root.

use std::ptr;

use super::{EncodeError, containers::Kind, write_string};
use crate::wire::{
    codec::marker::{KEPT_LIST_BYTES_MAX, LIST, LISTS_MAX, NAME_BYTES_MAX},
    proto::Encoding,
};

/// The lists of field names that the sender of a message or a stream has defined.
#[doc(hidden)]
#[derive(Debug)]
pub struct SentLists {
    /// The tree. It is empty, or starts with the root, which has no name.
    nodes: Vec<Node>,
    /// The number of lists that can still be defined. Each incomplete row reserves one.
    free: u8,
    defined: u8,
    /// The size of the encoded names in all lists.
    name_bytes: usize,
    /// The encoded lists that the current message has to start with.
    unsent: Vec<u8>,
    /// The size limit of each message, soon after which its encoding stops.
    bytes_max: usize,
}

#[derive(Debug)]
struct Node {
    name: &'static str,
    parent: usize,
    first_child: usize,
    next_sibling: usize,
    /// The number of the list that ends here.
    list: Option<u8>,
}

/// The place in the tree after some fields of a struct.
#[derive(Clone, Copy)]
pub(super) struct TreePosition {
    node: usize,
    first_child: usize,
}

impl SentLists {
    /// Creates an empty set. Without [`Encoding::Rows`], it has no room for lists, and all structs are maps.
    #[inline]
    pub(crate) fn new(encoding: Encoding) -> Self {
        let free = if encoding == Encoding::Rows { LISTS_MAX } else { 0 };
        Self { nodes: Vec::new(), free, defined: 0, name_bytes: 0, unsent: Vec::new(), bytes_max: usize::MAX }
    }

    /// Sets the size limit of each message.
    #[inline]
    pub(crate) fn with_bytes_max(mut self, bytes_max: usize) -> Self {
        self.bytes_max = bytes_max;
        self
    }

    #[inline]
    pub(crate) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Returns whether a further list can be defined.
    pub(crate) fn has_room(&self) -> bool {
        self.free > 0
    }

    /// Starts a row. Returns `None` if there would be no number for its list.
    #[inline]
    pub(super) fn begin_row(&mut self) -> Option<TreePosition> {
        self.free = self.free.checked_sub(1)?;
        Some(TreePosition { node: ROOT, first_child: ROOT + 1 })
    }

    /// Returns the place after the next field.
    #[inline(always)]
    pub(super) fn follow(&mut self, place: TreePosition, name: &'static str) -> TreePosition {
        match self.nodes.get(place.first_child) {
            // The name of a field nearly always has the same address.
            Some(node) if ptr::eq(node.name, name) => {
                TreePosition { node: place.first_child, first_child: node.first_child }
            }
            _ => self.follow_sibling(place, name),
        }
    }

    /// Compares only addresses. Comparing the names as well takes 10% more instructions for a nested document.
    #[inline(never)]
    fn follow_sibling(&mut self, place: TreePosition, name: &'static str) -> TreePosition {
        let mut index = place.first_child;
        while let Some(node) = self.nodes.get(index) {
            if ptr::eq(node.name, name) {
                return TreePosition { node: index, first_child: node.first_child };
            }
            index = node.next_sibling;
        }
        self.find_or_add(place.node, name)
    }

    #[cold]
    fn find_or_add(&mut self, parent: usize, name: &'static str) -> TreePosition {
        self.add_root();
        let mut last = None;
        let mut index = self.nodes[parent].first_child;
        while let Some(node) = self.nodes.get(index) {
            if node.name == name {
                return TreePosition { node: index, first_child: node.first_child };
            }
            last = Some(index);
            index = node.next_sibling;
        }
        let added = self.nodes.len();
        self.nodes.push(Node::new(name, parent));
        match last {
            Some(last) => self.nodes[last].next_sibling = added,
            None => self.nodes[parent].first_child = added,
        }
        TreePosition { node: added, first_child: NONE }
    }

    fn add_root(&mut self) {
        if self.nodes.is_empty() {
            // Each open stream keeps its nodes, and most items have few fields.
            self.nodes.reserve(8);
            self.nodes.push(Node::new("", NONE));
        }
    }

    /// Ends a row, and returns the number of its list.
    #[inline]
    pub(super) fn end_row(&mut self, place: TreePosition) -> Result<u8, EncodeError> {
        match self.nodes.get(place.node) {
            Some(&Node { list: Some(number), .. }) => {
                self.free += 1;
                Ok(number)
            }
            _ => self.define(place.node),
        }
    }

    #[cold]
    fn define(&mut self, last: usize) -> Result<u8, EncodeError> {
        self.add_root();
        let mut names = Vec::with_capacity(16);
        let mut index = last;
        while index != ROOT {
            names.push(self.nodes[index].name);
            index = self.nodes[index].parent;
        }
        self.unsent.reserve(16 * names.len());
        self.unsent.extend_from_slice(&LIST);
        Kind::Array.write_header(&mut self.unsent, names.len())?;
        let start = self.unsent.len();
        names.iter().rev().try_for_each(|name| write_string(&mut self.unsent, name))?;
        self.name_bytes += self.unsent.len() - start;
        let number = self.defined;
        self.defined += 1;
        self.nodes[last].list = Some(number);
        Ok(number)
    }

    /// Ends the message that starts at `start`: inserts its new lists there.
    ///
    /// Returns `false` if a name is too long for a list. The message must then be encoded again, and has no rows.
    #[inline]
    pub(super) fn end_message(&mut self, out: &mut Vec<u8>, start: usize) -> bool {
        self.unsent.is_empty() || self.insert_unsent(out, start)
    }

    fn insert_unsent(&mut self, out: &mut Vec<u8>, start: usize) -> bool {
        if self.nodes.iter().any(|node| node.name.len() > NAME_BYTES_MAX) {
            *self = Self::new(Encoding::MessagePack).with_bytes_max(self.bytes_max);
            return false;
        }
        let end = out.len();
        let length = self.unsent.len();
        out.resize(end + length, 0);
        out.copy_within(start..end, start + length);
        out[start..start + length].copy_from_slice(&self.unsent);
        self.unsent.clear();
        if self.name_bytes > KEPT_LIST_BYTES_MAX {
            *self = Self::new(Encoding::Rows).with_bytes_max(self.bytes_max);
        }
        true
    }
}

impl Node {
    fn new(name: &'static str, parent: usize) -> Self {
        Self { name, parent, first_child: NONE, next_sibling: NONE, list: None }
    }
}

const ROOT: usize = 0;
/// An index that no node has.
const NONE: usize = usize::MAX;
