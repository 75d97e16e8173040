//! Arrays of numbers that are sent as one block of bytes.

mod encoding;
#[cfg(feature = "schemars")]
mod json_schema;

use std::{
    fmt::{self, Debug},
    marker::PhantomData,
};

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

/// An array of numbers with up to 32 dimensions, which is sent at the cost of its bytes.
///
/// Python receives it as a NumPy array, and TypeScript as a shape and a typed array. With serde_json, it is
/// `{"shape": [2], "values": [0.5, 1.0]}`.
///
/// The elements are stored as little-endian bytes in row-major order: the last index changes fastest. Clones share
/// these bytes. Two tensors are equal if they have the same shape and the same bits.
///
/// ```
/// use rpcnet::Tensor;
///
/// let matrix = Tensor::new([2, 3], [1.0_f32, 2.0, 3.0, 4.0, 5.0, 6.0])?;
/// assert_eq!(matrix.shape(), [2, 3]);
/// assert_eq!(matrix.iter().sum::<f32>(), 21.0);
///
/// let vector = Tensor::from(matrix.to_vec());
/// assert_eq!(vector.shape(), [6]);
/// assert_eq!(vector.reshape([2, 3])?, matrix);
/// # Ok::<(), rpcnet::models::ShapeError>(())
/// ```
///
/// [`new`](Self::new), [`to_vec`](Self::to_vec) and the conversions from and to `Vec<T>` copy the elements. `clone`,
/// [`reshape`](Self::reshape), [`from_le_bytes`](Self::from_le_bytes) and [`as_le_bytes`](Self::as_le_bytes) do not.
///
/// # Other languages
///
/// All bits arrive unchanged in Rust, Python and TypeScript, and received arrays can be modified. TypeScript needs the
/// exact class, such as `BigInt64Array` for `i64`.
///
/// Python and TypeScript can also send their arrays for a `Vec<f32>` or another list of numbers. Each number is then
/// checked and encoded, and the receiver gets a list. tsc accepts a typed array for such an argument, but needs a cast
/// for fields and results.
///
/// # Limits
///
/// - A call fails if a tensor's shape does not fit its data, or if the tensor has another element type on the wire.
/// - The test of the schema lock reports a new element type, and a change between `Vec<T>` and `Tensor<T>`, as
///   breaking.
/// - Within serde's `tag`, `flatten` and `untagged`, each byte of a tensor is buffered in 32 bytes, which is also slow.
///   Put large tensors into arguments, plain structs, or enums without these attributes.
///
/// # JSON
///
/// - JSON has no NaN and no infinity, so a JSON call fails if its tensor contains either.
/// - To choose between the tensors of an untagged enum, add an entry such as `"dtype": "i32"`.
/// - If an interceptor replaces a response, its JSON has `dtype` and the bytes in `data` instead of `values`. If the
///   server lacks the feature `json`, `rpcnet call` prints that form for tensors in errors, and for tensors that are
///   flattened, untagged or directly beside a tag.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Tensor<T> {
    shape: Vec<usize>,
    data: Bytes,
    element: PhantomData<T>,
}

impl<T: TensorElement> Tensor<T> {
    /// Creates a tensor from its elements in row-major order. An empty shape stands for a single number.
    ///
    /// # Errors
    ///
    /// Returns an error if the shape does not fit the number of elements, or has more than 32 dimensions.
    pub fn new(shape: impl Into<Vec<usize>>, values: impl AsRef<[T]>) -> Result<Self, ShapeError> {
        Self::from_le_bytes(shape, T::to_bytes(values.as_ref()))
    }

    /// Creates a tensor from the little-endian bytes of its elements, without copying them.
    ///
    /// # Errors
    ///
    /// Returns an error if the shape does not fit the number of bytes, or has more than 32 dimensions.
    pub fn from_le_bytes(shape: impl Into<Vec<usize>>, data: impl Into<Bytes>) -> Result<Self, ShapeError> {
        let shape = shape.into();
        let data = data.into();
        check(&shape, size_of::<T>(), data.len())?;
        Ok(Self { shape, data, element: PhantomData })
    }

    /// Gives the same elements another shape, without copying them.
    ///
    /// # Errors
    ///
    /// Returns an error if the shape does not fit the number of elements, or has more than 32 dimensions.
    pub fn reshape(self, shape: impl Into<Vec<usize>>) -> Result<Self, ShapeError> {
        Self::from_le_bytes(shape, self.data)
    }

    /// Returns the length of each dimension.
    pub fn shape(&self) -> &[usize] {
        &self.shape
    }

    /// Returns the number of elements in all dimensions.
    pub fn len(&self) -> usize {
        self.data.len() / size_of::<T>()
    }

    /// Returns whether a dimension has the length 0.
    pub fn is_empty(&self) -> bool {
        self.data.is_empty()
    }

    /// Returns the elements in row-major order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = T> + DoubleEndedIterator + Clone + Send {
        T::from_bytes(&self.data)
    }

    /// Copies the elements in row-major order.
    pub fn to_vec(&self) -> Vec<T> {
        self.iter().collect()
    }

    /// Returns the little-endian bytes of the elements. They may not be aligned for `T`.
    pub fn as_le_bytes(&self) -> &Bytes {
        &self.data
    }
}

/// Creates an empty tensor with one dimension.
impl<T: TensorElement> Default for Tensor<T> {
    fn default() -> Self {
        Vec::new().into()
    }
}

/// Creates a tensor with one dimension.
impl<T: TensorElement> From<&[T]> for Tensor<T> {
    fn from(values: &[T]) -> Self {
        Self { shape: vec![values.len()], data: T::to_bytes(values).into(), element: PhantomData }
    }
}

/// Creates a tensor with one dimension.
impl<T: TensorElement> From<Vec<T>> for Tensor<T> {
    fn from(values: Vec<T>) -> Self {
        values.as_slice().into()
    }
}

impl<T: TensorElement> From<Tensor<T>> for Vec<T> {
    fn from(tensor: Tensor<T>) -> Self {
        tensor.to_vec()
    }
}

/// Shows the shape and the first elements.
impl<T: TensorElement> fmt::Debug for Tensor<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 16;
        let values = fmt::from_fn(|f| {
            let mut list = f.debug_list();
            list.entries(self.iter().take(SHOWN_MAX));
            if self.len() > SHOWN_MAX { list.finish_non_exhaustive() } else { list.finish() }
        });
        f.debug_struct("Tensor").field("shape", &self.shape).field("values", &values).finish()
    }
}

/// A number that a [`Tensor`](crate::Tensor) can contain: an integer of 8 to 64 bits, `f32` or `f64`.
#[diagnostic::on_unimplemented(
    message = "a `Tensor` cannot contain `{Self}`",
    note = "use `f32`, `f64`, `i8` to `i64`, or `u8` to `u64`"
)]
pub trait TensorElement: sealed::Number + Copy + Debug + Send + Sync + Serialize + DeserializeOwned + 'static {}

mod sealed {
    pub trait Number: Sized {
        /// The name of the type on the wire.
        const DTYPE: &'static str;
        /// The serde name by which `rpcnet-schema` recognizes a tensor of this type.
        const TENSOR_NAME: &'static str;

        fn to_bytes(values: &[Self]) -> Vec<u8>;

        fn from_bytes(bytes: &[u8]) -> impl ExactSizeIterator<Item = Self> + DoubleEndedIterator + Clone + Send;

        /// Returns `false` for infinity and NaN.
        fn fits_json(self) -> bool;
    }
}

macro_rules! elements {
    ($($Type:ident)* => $fits_json:expr) => {$(
        impl TensorElement for $Type {}

        impl sealed::Number for $Type {
            const DTYPE: &'static str = stringify!($Type);
            const TENSOR_NAME: &'static str = concat!("rpcnet::Tensor<", stringify!($Type), ">");

            #[inline]
            fn to_bytes(values: &[Self]) -> Vec<u8> {
                values.iter().map(|value| value.to_le_bytes()).collect::<Vec<_>>().into_flattened()
            }

            #[inline]
            fn from_bytes(bytes: &[u8]) -> impl ExactSizeIterator<Item = Self> + DoubleEndedIterator + Clone + Send {
                bytes.as_chunks().0.iter().copied().map(Self::from_le_bytes)
            }

            #[inline]
            fn fits_json(self) -> bool {
                let fits: fn(Self) -> bool = $fits_json;
                fits(self)
            }
        }
    )*};
}

elements!(i8 i16 i32 i64 u8 u16 u32 u64 => |_| true);
elements!(f32 f64 => Self::is_finite);

/// The maximum number of dimensions, which is also that of NumPy 1.
const RANK_MAX: usize = 32;

/// The error if a shape does not fit the data of a [`Tensor`](crate::Tensor).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct ShapeError(Misfit);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Misfit {
    #[error("a tensor can have at most {RANK_MAX} dimensions")]
    Rank,
    #[error("the shape {0:?} is too large for a tensor")]
    Overflow(Vec<usize>),
    #[error("a tensor of shape {shape:?} needs {needed} {unit}, but has {given}")]
    Length { shape: Vec<usize>, unit: &'static str, needed: usize, given: usize },
}

fn check(shape: &[usize], element_bytes: usize, data_bytes: usize) -> Result<(), ShapeError> {
    if shape.len() > RANK_MAX {
        return Err(ShapeError(Misfit::Rank));
    }
    let needed_bytes = bytes_of(shape, element_bytes).ok_or_else(|| ShapeError(Misfit::Overflow(shape.to_vec())))?;
    if needed_bytes == data_bytes {
        return Ok(());
    }
    let (unit, size) =
        if data_bytes.is_multiple_of(element_bytes) { ("elements", element_bytes) } else { ("bytes", 1) };
    let needed = needed_bytes / size;
    let given = data_bytes / size;
    Err(ShapeError(Misfit::Length { shape: shape.to_vec(), unit, needed, given }))
}

/// Returns the size of the data. As in NumPy, the strides must fit into an `isize` even if the tensor is empty.
fn bytes_of(shape: &[usize], element_bytes: usize) -> Option<usize> {
    let extent = shape.iter().try_fold(element_bytes, |bytes, &length| bytes.checked_mul(length.max(1)))?;
    isize::try_from(extent).ok()?;
    Some(if shape.contains(&0) { 0 } else { extent })
}
