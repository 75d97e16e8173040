//! The metadata of requests and responses.

mod propagation;

use std::{fmt, sync::Arc};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;

use self::propagation::Reach;
use crate::{ErrorKind, Executed, RpcError};

/// Names and values that are sent with requests and responses, such as a tenant, a token or a request id.
///
/// A caller sets the metadata of its requests with the client's `with_metadata`. Handlers read it with
/// [`Context::metadata`](crate::Context::metadata), and add metadata to the response with
/// [`Context::insert_response_metadata`](crate::Context::insert_response_metadata), which the caller reads from
/// [`CapturedMetadata`].
///
/// A handler's own calls do not send the metadata of its request, so a token for one server does not reach others. The
/// exceptions are the priority, the trace, and the entries that the server [propagates](Metadata::insert_propagated).
///
/// Names consist of ASCII letters, digits, `-`, `_` and `.`, with at most 64 bytes. As in HTTP, upper and lower case
/// are the same, and names are sent in lower case. Values are text or bytes. The encoded size is limited to
/// [`Metadata::MAX_BYTES`]. Use metadata for small values that concern many methods, and arguments for everything else.
///
/// A request or response can have up to 64 entries, with 8 KiB in total.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     async fn greet(&self, name: String) -> Result<String, String>;
/// }
/// # }
/// # use greeting::*;
/// use rpcnet::{Context, InProcess, Metadata, RpcError};
///
/// struct MyGreeting;
///
/// impl Greeting for MyGreeting {
///     async fn greet(&self, name: String) -> Result<String, String> {
///         let context = Context::current().expect("handlers have a context");
///         let tenant = context.metadata().text("tenant").unwrap_or("unknown").to_owned();
///         context.insert_response_metadata("served-by", "worker-7").map_err(|error| error.to_string())?;
///         Ok(format!("Hello, {name} of {tenant}!"))
///     }
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let client = GreetingClient::new(InProcess::new(GreetingServer::new(MyGreeting)));
///
/// let mut metadata = Metadata::new();
/// metadata.insert("tenant", "blue")?;
/// let answered = rpcnet::CapturedMetadata::new();
///
/// let client = client.with_metadata(metadata).with_response_metadata(&answered);
/// assert_eq!(client.greet("Ada".into()).await?, "Hello, Ada of blue!");
/// assert_eq!(answered.get().text("served-by"), Some("worker-7"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The entries, sorted by name. Reference-counted, so that cloning is cheap. `None` if there are none, so that
    /// calls without metadata allocate nothing.
    entries: Option<Arc<Vec<Entry>>>,
}

#[derive(Clone, Eq)]
struct Entry {
    name: Box<str>,
    value: Bytes,
    reach: Reach,
}

/// Entries are equal if they are sent in the same way.
impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        let [own_mark, other_mark] = [self, other].map(|entry| entry.reach != Reach::Server);
        (&self.name, &self.value, own_mark) == (&other.name, &other.value, other_mark)
    }
}

const PRIORITY: &str = "rpcnet-priority";

/// The name of W3C Baggage. If this entry is propagated, it gets only the room that the others leave.
const BAGGAGE: &str = "baggage";

impl Metadata {
    /// The maximum encoded size: names, values, and three bytes for each entry.
    pub const MAX_BYTES: usize = 8 * 1024;

    /// The maximum size of the metadata that a gateway passes to a server in the same process. It holds the 16 KiB of
    /// headers that gRPC servers accept, and entries of interceptors.
    #[doc(hidden)]
    pub const LOCAL_BYTES_MAX: usize = 20 * 1024;

    /// The maximum number of entries.
    pub const MAX_ENTRIES: usize = 64;

    /// Creates empty metadata.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the value of `name` for the called server only, and replaces any existing value.
    ///
    /// # Errors
    ///
    /// Returns [`ErrorKind::Configuration`] and changes nothing if the name is invalid, or if the metadata would exceed
    /// [`Metadata::MAX_BYTES`] or [`Metadata::MAX_ENTRIES`].
    pub fn insert(&mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Result<(), RpcError> {
        self.insert_entry(name.into(), value.into(), Reach::Server)
    }

    /// Sets the value of `name`, and marks the entry to be passed on. Use it for values that describe the whole
    /// operation, such as a request id.
    ///
    /// | who marks the entry | effect |
    /// |---|---|
    /// | a server's [interceptor](crate::interceptors::Interceptor) | the calls of the handler inherit it, unless they set another value |
    /// | a caller, for `traceparent`, `tracestate` or `baggage` | the same |
    /// | a caller, for any other name | directors pass it to workers, except `authorization`, `proxy-authorization`, `cookie` and `x-api-key`. The calls of a handler inherit it only if its server has [`PropagateMetadata`](crate::interceptors::PropagateMetadata) for the name |
    ///
    /// If an inherited entry does not fit into the metadata of a call, that call fails. The trace is left out instead.
    /// The entry `baggage` gets the room that the others leave, and loses whole members.
    ///
    /// ```
    /// # fn main() -> Result<(), rpcnet::RpcError> {
    /// let mut metadata = rpcnet::Metadata::new();
    /// metadata.insert("authorization", "Bearer secret")?;
    /// metadata.insert_propagated("request-id", "7f3a")?;
    /// assert!(metadata.is_propagated("request-id") && !metadata.is_propagated("authorization"));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Metadata::insert`].
    pub fn insert_propagated(&mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Result<(), RpcError> {
        let name = name.into().to_ascii_lowercase();
        let reach = Reach::of_marked(&name);
        self.insert_entry(name, value.into(), reach)
    }

    /// Inserts an entry like [`Self::insert_propagated`], but a call should rather lose it than fail.
    #[doc(hidden)]
    pub fn insert_telemetry(&mut self, name: String, value: Bytes) {
        let _ = self.insert_entry(name, value, Reach::Telemetry);
    }

    fn insert_entry(&mut self, name: String, value: Bytes, reach: Reach) -> Result<(), RpcError> {
        let is_from_gateway = self.bytes() > Self::MAX_BYTES;
        self.insert_up_to(name, value, reach, if is_from_gateway { Self::LOCAL_BYTES_MAX } else { Self::MAX_BYTES })
    }

    /// Inserts a header of a gateway's request if the metadata then has at most `most` bytes. Beyond
    /// [`Self::MAX_BYTES`], it cannot be sent. Marks the W3C headers.
    #[doc(hidden)]
    pub fn insert_header(&mut self, name: String, value: Bytes, most: usize) -> Result<(), RpcError> {
        let reach = if Self::is_w3c_header(&name) { Reach::Telemetry } else { Reach::Server };
        self.insert_up_to(name, value, reach, most)
    }

    fn insert_up_to(&mut self, mut name: String, value: Bytes, reach: Reach, most: usize) -> Result<(), RpcError> {
        name.make_ascii_lowercase();
        check_name(&name)?;
        if reach.is_inherited() && name == BAGGAGE {
            self.insert_baggage(value, most);
            return Ok(());
        }
        if name == BAGGAGE || !self.is_propagated(BAGGAGE) {
            return self.insert_whole(name, value, reach, most);
        }
        let mut others = self.clone();
        let baggage = others.remove(BAGGAGE).unwrap_or_default();
        others.insert_whole(name, value, reach, most)?;
        others.insert_baggage(baggage, most);
        *self = others;
        Ok(())
    }

    /// Replaces the baggage with the members of `list` that fit.
    fn insert_baggage(&mut self, list: Bytes, most: usize) {
        self.remove(BAGGAGE);
        // A gateway's metadata can be larger than a request's, but the handler's calls send its propagated entries.
        let propagated = self.entries().iter().filter(|entry| entry.reach.is_inherited());
        let propagated_bytes: usize = propagated.map(|entry| entry_bytes(&entry.name, &entry.value)).sum();
        let free = most.saturating_sub(self.bytes()).min(Self::MAX_BYTES.saturating_sub(propagated_bytes));
        let room = free.saturating_sub(entry_bytes(BAGGAGE, &[]));
        let is_whole = list.len() <= room;
        let list = if is_whole { list } else { Self::members_within(&list, room).into() };
        if is_whole || !list.is_empty() {
            // This fails only if there is no room for another entry.
            let _ = self.insert_whole(BAGGAGE.to_owned(), list, Reach::Telemetry, most);
        }
    }

    /// Returns the members of a comma-separated list that fit into `room` bytes, in their order.
    #[doc(hidden)]
    pub fn members_within(list: &[u8], room: usize) -> Vec<u8> {
        let mut kept = Vec::new();
        for member in list.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|member| !member.is_empty()) {
            if kept.len() + member.len() <= room {
                kept.extend_from_slice(member);
                kept.push(b',');
            }
        }
        kept.pop();
        kept
    }

    fn insert_whole(&mut self, name: String, value: Bytes, reach: Reach, most: usize) -> Result<(), RpcError> {
        let before = self.get(&name).map_or(0, |value| entry_bytes(&name, value));
        let bytes = self.bytes() - before + entry_bytes(&name, &value);
        if bytes > most {
            return Err(refused(format!(
                "metadata would have {bytes} bytes with `{name}`, but the maximum is {most}: pass large values as arguments"
            )));
        }
        if self.get(&name).is_none() && self.len() >= Self::MAX_ENTRIES {
            let most = Self::MAX_ENTRIES;
            return Err(refused(format!("cannot add `{name}`: metadata can have up to {most} entries")));
        }
        let entries = Arc::make_mut(self.entries.get_or_insert_default());
        match entries.binary_search_by(|entry| (*entry.name).cmp(&name)) {
            Ok(at) => (entries[at].value, entries[at].reach) = (value, reach),
            Err(at) => entries.insert(at, Entry { name: name.into(), value, reach }),
        }
        Ok(())
    }

    /// Creates metadata with the priority of a call. The default priority is 0.
    ///
    /// Of the calls that wait for a [slot](crate::ServerBuilder::slots), those with a higher priority go first. The
    /// calls of a handler have the priority of its own call, unless they set one. It is the entry `rpcnet-priority`.
    pub fn from_priority(priority: i8) -> Self {
        let entry = Entry { name: PRIORITY.into(), value: priority.to_string().into(), reach: Reach::Server };
        Self { entries: Some(Arc::new(vec![entry])) }
    }

    /// Returns the [priority](Self::from_priority), or `None` if there is no valid one.
    pub fn priority(&self) -> Option<i8> {
        self.text(PRIORITY)?.trim().parse().ok()
    }

    /// Returns the value of `name`.
    pub fn get(&self, name: &str) -> Option<&Bytes> {
        let at = self.find(name)?;
        Some(&self.entries()[at].value)
    }

    /// Returns the value of `name` if it is valid UTF-8.
    pub fn text(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.get(name)?).ok()
    }

    /// Returns whether `name` is [propagated](Metadata::insert_propagated). In a handler, this tells whether its calls
    /// inherit the entry.
    pub fn is_propagated(&self, name: &str) -> bool {
        self.find(name).is_some_and(|at| self.entries()[at].reach.is_inherited())
    }

    /// Removes the value of `name` and returns it.
    pub fn remove(&mut self, name: &str) -> Option<Bytes> {
        let at = self.find(name)?;
        let entries = Arc::make_mut(self.entries.as_mut()?);
        let Entry { value, .. } = entries.remove(at);
        if entries.is_empty() {
            self.entries = None;
        }
        Some(value)
    }

    /// Returns an iterator over names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.entries().iter().map(|entry| (&*entry.name, &entry.value))
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries().len()
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_none()
    }

    /// Adds the entries of `later`, which replace equal names. A request checks the limits when it is sent.
    #[doc(hidden)]
    #[must_use]
    pub fn merged(&self, later: Self) -> Self {
        if self.is_empty() {
            return later;
        }
        let (mut entries, mut earlier) = (Vec::new(), self.entries().iter().peekable());
        for entry in later.entries() {
            while let Some(before) = earlier.next_if(|before| before.name <= entry.name) {
                entries.extend((before.name != entry.name).then(|| before.clone()));
            }
            entries.push(entry.clone());
        }
        entries.extend(earlier.cloned());
        Self { entries: Some(Arc::new(entries)) }
    }

    /// Encodes the metadata as the value of a field in a frame header. Returns an empty value for empty metadata.
    #[inline]
    pub(crate) fn encode(&self) -> Bytes {
        if self.is_empty() { Bytes::new() } else { self.encode_entries() }
    }

    /// Encodes the metadata of a request. Fails if merged, inherited or a gateway's entries exceed the limits.
    #[inline]
    pub(crate) fn encode_request(&self) -> Result<Bytes, RpcError> {
        match self.encode() {
            field if field.len() <= Self::MAX_BYTES && self.len() <= Self::MAX_ENTRIES => Ok(field),
            _ => Err(refused(format!(
                "the metadata exceeds {} bytes or {} entries, with any inherited ones: send only some entries",
                Self::MAX_BYTES,
                Self::MAX_ENTRIES
            ))),
        }
    }

    fn encode_entries(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.bytes());
        for Entry { name, value, reach } in self.entries() {
            // `insert` and `decode` have checked the lengths.
            out.put_u8(name.len() as u8 | if *reach == Reach::Server { 0 } else { PROPAGATED });
            out.put_slice(name.as_bytes());
            out.put_u16_le(value.len() as u16);
            out.put_slice(value);
        }
        out.freeze()
    }

    /// Decodes the result of [`Metadata::encode`]. Returns `None` if the field is invalid.
    pub(crate) fn decode(mut field: &[u8]) -> Option<Self> {
        if field.len() > Self::MAX_BYTES {
            return None;
        }
        let mut entries: Vec<Entry> = Vec::new();
        while field.has_remaining() {
            let first = field.try_get_u8().ok()?;
            let name = field.split_off(..usize::from(first & !PROPAGATED))?;
            let name = std::str::from_utf8(name).ok().filter(|name| is_name(name))?;
            // The names must be in ascending order, so that decoding takes linear time for any input.
            if entries.len() >= Self::MAX_ENTRIES || entries.last().is_some_and(|last| *last.name >= *name) {
                return None;
            }
            let length = usize::from(field.try_get_u16_le().ok()?);
            // The value is copied, so that the entry does not keep the whole packet buffer in memory.
            let value = Bytes::copy_from_slice(field.split_off(..length)?);
            let reach = if first & PROPAGATED == 0 { Reach::Server } else { Reach::of_marked(name) };
            entries.push(Entry { name: name.into(), value, reach });
        }
        Some(Self { entries: (!entries.is_empty()).then(|| Arc::new(entries)) })
    }

    fn entries(&self) -> &[Entry] {
        self.entries.as_deref().map_or(&[], Vec::as_slice)
    }

    fn find(&self, name: &str) -> Option<usize> {
        let name = || name.bytes().map(|byte| byte.to_ascii_lowercase());
        self.entries().binary_search_by(|entry| entry.name.bytes().cmp(name())).ok()
    }

    /// Returns the approximate memory usage.
    #[inline]
    pub(crate) fn memory_bytes(&self) -> usize {
        if self.is_empty() { 0 } else { self.len() * ENTRY_MEMORY_BYTES + self.bytes() }
    }

    fn bytes(&self) -> usize {
        self.iter().map(|(name, value)| entry_bytes(name, value)).sum()
    }
}

fn entry_bytes(name: &str, value: &[u8]) -> usize {
    ENTRY_OVERHEAD_BYTES + name.len() + value.len()
}

fn is_name(name: &str) -> bool {
    let fits = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.');
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(fits)
}

fn check_name(name: &str) -> Result<(), RpcError> {
    if is_name(name) {
        return Ok(());
    }
    Err(refused(format!(
        "invalid metadata name `{name}`: use 1 to {NAME_BYTES_MAX} ASCII letters, digits, `-`, `_` and `.`"
    )))
}

fn refused(message: String) -> RpcError {
    RpcError::new(ErrorKind::Configuration, Executed::No, message)
}

impl fmt::Debug for Metadata {
    /// Shows only the lengths of the values, which may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lengths = self.iter().map(|(name, value)| (name, format!("{} bytes", value.len())));
        f.debug_map().entries(lengths).finish()
    }
}

/// Captures the [`Metadata`] of a response. Pass it to a client's `with_response_metadata`, and read it after the call.
///
/// The metadata is available when the call has returned its value or its stream of responses. The next call removes the
/// metadata, so use a `CapturedMetadata` for one call at a time. The metadata is empty if the call has failed without a
/// response. Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct CapturedMetadata {
    received: Arc<Mutex<Received>>,
}

#[derive(Debug, Default)]
struct Received {
    at_start: Metadata,
    at_end: Metadata,
}

impl CapturedMetadata {
    /// Creates a `CapturedMetadata` that is empty until a response arrives.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the metadata of the last response.
    pub fn get(&self) -> Metadata {
        self.received.lock().at_start.clone()
    }

    /// Returns the metadata that a handler has added after it had returned its stream, once that stream has ended.
    #[doc(hidden)]
    pub fn at_end(&self) -> Metadata {
        self.received.lock().at_end.clone()
    }

    /// Stores the metadata of the response that ends a stream.
    pub(crate) fn store_at_end(target: &Option<Self>, field: Option<&Bytes>) {
        if let Some((target, field)) = target.as_ref().zip(field) {
            target.received.lock().at_end = Metadata::decode(field).unwrap_or_default();
        }
    }

    /// Stores the encoded metadata of a response in `target`, if there is one. `None` removes the metadata of an
    /// earlier call. Invalid metadata is treated as empty, because the response is still valid.
    #[inline]
    pub(crate) fn store(target: &Option<Self>, field: Option<&Bytes>) {
        if let Some(target) = target {
            let at_start = field.and_then(|field| Metadata::decode(field)).unwrap_or_default();
            *target.received.lock() = Received { at_start, at_end: Metadata::default() };
        }
    }
}

const NAME_BYTES_MAX: usize = 64;

/// The bit of a name's length that marks a propagated entry.
const PROPAGATED: u8 = 0x80;

const ENTRY_OVERHEAD_BYTES: usize = 3;

/// The approximate size of an entry and its two allocations, excluding their content.
const ENTRY_MEMORY_BYTES: usize = 128;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn metadata(entries: &[(&str, &str)]) -> Metadata {
        let mut metadata = Metadata::new();
        for (name, value) in entries {
            metadata.insert(*name, Bytes::copy_from_slice(value.as_bytes())).expect("fits");
        }
        metadata
    }

    #[test]
    fn merged_entries_stay_sorted() {
        let earlier = metadata(&[("b", "1"), ("c", "1"), ("e", "1"), ("g", "1")]);
        let merged = earlier.merged(metadata(&[("a", "2"), ("c", "2"), ("d", "2"), ("f", "2")]));
        let entries: Vec<_> = merged.iter().map(|(name, value)| format!("{name}{}", value.escape_ascii())).collect();
        assert_eq!(entries, ["a2", "b1", "c2", "d2", "e1", "f2", "g1"]);
    }

    #[test]
    fn merging_keeps_earlier_entries_and_marks_until_a_request_is_too_large() -> Result<(), RpcError> {
        let mut earlier = Metadata::from_priority(1);
        earlier.insert_propagated("tenant", "blue")?;
        let merged = earlier.merged(Metadata::from_priority(-1));
        assert_eq!((merged.priority(), merged.text("tenant"), merged.len()), (Some(-1), Some("blue"), 2));
        assert!(merged.is_propagated("tenant"));
        let mut full = Metadata::new();
        (0..Metadata::MAX_ENTRIES).try_for_each(|number| full.insert(number.to_string(), ""))?;
        assert!(full.encode_request().is_ok() && merged.merged(full).encode_request().is_err());
        Ok(())
    }

    #[test]
    fn metadata_has_the_documented_encoding() {
        let encoded = metadata(&[("b", "hi"), ("a", "")]).encode();
        assert_eq!(&encoded[..], [1, b'a', 0, 0, 1, b'b', 2, 0, b'h', b'i']);
        assert_eq!(Metadata::decode(&encoded), Some(metadata(&[("a", ""), ("b", "hi")])));
        assert!(Metadata::new().encode().is_empty());
    }

    fn field(names: &[&str]) -> Bytes {
        names.iter().flat_map(|name| [&[name.len() as u8], name.as_bytes(), &[0, 0]].concat()).collect()
    }

    #[test]
    fn invalid_names_are_refused() {
        assert_eq!(Metadata::decode(&field(&["Tenant"])), None, "upper case");
        for name in ["", "a b", "ä", &"a".repeat(65)] {
            let error = Metadata::new().insert(name, "x").expect_err(name);
            assert_eq!(error.kind(), ErrorKind::Configuration);
            assert_eq!(Metadata::decode(&field(&[name])), None, "{name}");
        }
    }

    #[test]
    fn names_are_case_insensitive_and_encoded_in_lower_case() {
        let mut metadata = metadata(&[("Authorization", "old"), ("tenant", "blue")]);
        metadata.insert("AUTHORIZATION", "new").expect("fits");
        assert_eq!(metadata, self::metadata(&[("authorization", "new"), ("tenant", "blue")]));
        assert_eq!((metadata.text("authorization"), metadata.text("Authorization")), (Some("new"), Some("new")));
        metadata.insert_propagated("Trace", "7").expect("fits");
        assert!(metadata.is_propagated("TRACE"));
        assert_eq!(metadata.remove("Trace").as_deref(), Some(&b"7"[..]));
        assert_eq!(Metadata::decode(&metadata.encode()), Some(metadata));
    }

    #[test]
    fn encoded_names_must_be_unique_and_in_ascending_order() {
        assert_eq!(Metadata::decode(&field(&["a", "aa", "b"])), Some(metadata(&[("a", ""), ("aa", ""), ("b", "")])));
        for names in [["b", "a"], ["a", "a"], ["aa", "a"]] {
            assert_eq!(Metadata::decode(&field(&names)), None, "{names:?}");
        }
    }

    #[test]
    fn decodes_metadata_up_to_the_maximum_size() {
        let mut largest = metadata(&[("a", "1")]);
        largest.insert("b", vec![0; Metadata::MAX_BYTES - 9]).expect("it just fits");
        let mut field = largest.encode().to_vec();
        assert_eq!(field.len(), Metadata::MAX_BYTES);
        assert_eq!(Metadata::decode(&field), Some(largest));
        field.extend(b"\x01c\x00\x00");
        assert_eq!(Metadata::decode(&field), None);
    }

    #[test]
    fn inserting_too_much_fails_without_changes() {
        let mut large = metadata(&[("a", "1")]);
        let error = large.insert("b", vec![0; Metadata::MAX_BYTES]).expect_err("too much");
        assert!(error.to_string().contains("`b`"), "{error}");
        assert_eq!(large, metadata(&[("a", "1")]));
        large.insert("a", vec![0; Metadata::MAX_BYTES - 4]).expect("the old value does not count");
    }

    #[test]
    fn only_marked_entries_are_propagated() {
        let mut handler = metadata(&[("token", "secret")]);
        handler.insert_propagated("tenant", "red").expect("fits");
        handler.insert_propagated("trace", "7").expect("fits");
        let mut propagated = Metadata::new();
        propagated.insert_propagated("trace", "7").expect("fits");
        propagated.insert("tenant", "blue").expect("fits");
        let own = metadata(&[("tenant", "blue")]);
        assert_eq!(own.with_propagated(&handler), propagated, "own values take precedence");
        propagated.insert_propagated("tenant", "red").expect("fits");
        assert_eq!(Metadata::new().with_propagated(&handler), propagated);
        assert_eq!(Metadata::new().with_propagated(&propagated), propagated);
    }

    #[test]
    fn request_fails_when_propagated_entries_exceed_the_limit() {
        let mut handler = Metadata::new();
        for number in 0..Metadata::MAX_ENTRIES {
            handler.insert_propagated(format!("entry-{number}"), "").expect("fits");
        }
        let sent = metadata(&[("token", "secret")]).with_propagated(&handler);
        assert_eq!((sent.text("token"), sent.len()), (Some("secret"), Metadata::MAX_ENTRIES + 1));
        assert!(sent.encode_request().is_err());
    }

    #[test]
    fn baggage_gets_the_room_that_other_entries_leave() {
        let large = format!("b={}", "x".repeat(Metadata::MAX_BYTES - 20));
        let list = format!("a=1,{large},c=3");
        let mut full = Metadata::new();
        full.insert_propagated(BAGGAGE, format!("{list},d=4")).expect("shortened");
        assert_eq!((full.text(BAGGAGE), full.encode().len()), (Some(&*list), Metadata::MAX_BYTES));

        let unchanged = full.clone();
        full.insert("token", vec![0; Metadata::MAX_BYTES]).expect_err("too much, even without baggage");
        assert_eq!(full, unchanged);
        full.insert_propagated("traceparent", "7").expect("displaces a member");
        assert_eq!((full.text(BAGGAGE), full.text("traceparent")), (Some("a=1,c=3"), Some("7")));
        assert!(full.is_propagated(BAGGAGE));
    }

    #[test]
    fn inherited_baggage_does_not_displace_the_trace_context() {
        let mut handler = Metadata::new();
        handler.insert_propagated(BAGGAGE, format!("a=1,b={}", "x".repeat(8000))).expect("fits");
        handler.insert_propagated("traceparent", "7".repeat(55)).expect("fits");
        let sent = metadata(&[("token", &"t".repeat(150))]).with_propagated(&handler);
        assert_eq!((sent.text(BAGGAGE), sent.get("traceparent")), (Some("a=1"), handler.get("traceparent")));

        let mut own = Metadata::new();
        for number in 1..Metadata::MAX_ENTRIES {
            own.insert(number.to_string(), "").expect("fits");
        }
        handler.insert_propagated(BAGGAGE, "a=1").expect("fits");
        let sent = own.with_propagated(&handler);
        assert_eq!((sent.get(BAGGAGE), sent.get("traceparent")), (None, handler.get("traceparent")));
    }

    #[test]
    fn the_highest_bit_of_the_name_length_marks_a_propagated_entry() {
        let mut marked = metadata(&[("a", "")]);
        marked.insert_propagated("b", "hi").expect("fits");
        let encoded = marked.encode();
        assert_eq!(&encoded[..], [1, b'a', 0, 0, 0x81, b'b', 2, 0, b'h', b'i']);
        assert_eq!(Metadata::decode(&encoded), Some(marked.clone()));
        marked.insert("b", "hi").expect("fits");
        assert!(!marked.is_propagated("b"), "replaced");
    }

    #[test]
    fn removing_the_last_entry_makes_metadata_empty() {
        let mut metadata = metadata(&[("a", "1")]);
        assert_eq!(metadata.remove("a").as_deref(), Some(&b"1"[..]));
        assert_eq!((metadata.is_empty(), metadata.remove("a")), (true, None));
        assert_eq!(metadata, Metadata::new());
    }

    #[test]
    fn debug_does_not_show_values() {
        assert_eq!(format!("{:?}", metadata(&[("token", "secret")])), r#"{"token": "6 bytes"}"#);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_refused_or_round_trip(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let field = Bytes::from(bytes);
            if let Some(metadata) = Metadata::decode(&field) {
                prop_assert_eq!(metadata.encode(), field);
            }
        }
    }
}
