//! Stands for `blocking` in a web page, which cannot wait. The results of methods still name these types.

use std::{convert::Infallible, marker::PhantomData};

use crate::{CallError, MethodResult};

/// The result of a blocking call that returns a stream.
pub type BlockingCallResult<R> = Result<
    BlockingResponses<<R as MethodResult>::Ok, <R as MethodResult>::Error>,
    CallError<<R as MethodResult>::Error>,
>;

/// A type without values.
#[derive(Debug)]
pub struct BlockingResponses<T, E>(Infallible, PhantomData<(T, E)>);

impl<T, E> BlockingResponses<T, E> {
    pub(crate) fn resumptions(&self) -> u32 {
        match self.0 {}
    }
}

impl<T, E> Iterator for BlockingResponses<T, E> {
    type Item = Result<T, CallError<E>>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.0 {}
    }
}
