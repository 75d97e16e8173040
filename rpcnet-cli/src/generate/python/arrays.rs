//! Writes the annotations and the helpers for NumPy's arrays. Only a module with a tensor imports NumPy.

use rpcnet_schema::{Primitive, Type, TypeDefinition};

use super::Module;
use crate::generate::{
    arrays::{NumberLists, element_name},
    input::Input,
};

/// The names that the helpers define.
pub(super) const NAMES: [&str; 4] = ["_numpy", "_NDArray", ANY_ARRAY, "_equal"];

const ANY_ARRAY: &str = "_NumpyArray";

/// Returns whether any method or type has a tensor.
pub(super) fn has_tensors(input: &Input) -> bool {
    let roots = input.services.iter().flat_map(|(service, _)| service.roots());
    contains_tensor(input, roots.chain(input.types.types.values().flat_map(TypeDefinition::parts)))
}

fn contains_tensor<'t>(input: &'t Input, types: impl IntoIterator<Item = &'t Type>) -> bool {
    input.types.reachable(types).into_iter().any(|ty| matches!(ty, Type::TensorOf(_)))
}

/// Returns the annotation of a received tensor.
pub(super) fn tensor_annotation(element: Primitive) -> Result<String, String> {
    let name =
        element_name(element).ok_or_else(|| format!("tensors of `{element}` are not supported: update rpcnet"))?;
    Ok(format!("_NDArray[_numpy.{}]", name.to_lowercase()))
}

impl Module<'_> {
    /// Returns the annotation of the arrays that can be sent as a list of numbers.
    pub(super) fn array_annotation(&self, ty: &Type) -> Option<String> {
        let NumberLists { rank, .. } = NumberLists::of(&self.input.types, ty)?;
        Some((1..rank).fold(ANY_ARRAY.to_owned(), |row, _| format!("{ANY_ARRAY} | _typing.Sequence[{row}]")))
    }

    /// Returns the methods of a dataclass with fields of these types. Its own `==` would raise for an array.
    pub(super) fn comparison<'t>(&'t self, fields: impl IntoIterator<Item = &'t Type>) -> &'static str {
        if self.has_tensors && contains_tensor(self.input, fields) { COMPARISON } else { "" }
    }

    /// Returns the imports and definitions that `body` needs.
    pub(super) fn array_helpers(&self, body: &str) -> String {
        let helpers = [
            (self.has_tensors, IMPORTS),
            (body.contains(ANY_ARRAY), PROTOCOL),
            (self.has_tensors && body.contains("_equal(self, other)"), EQUAL),
        ];
        helpers.into_iter().filter_map(|(is_needed, code)| is_needed.then_some(code)).collect()
    }
}

const IMPORTS: &str = "
import numpy as _numpy
from numpy.typing import NDArray as _NDArray
";

const PROTOCOL: &str = r#"

class _NumpyArray(typing.Protocol):
    """A NumPy array, which can be sent in place of a list of numbers."""

    @builtins.property
    def __array_interface__(self) -> typing.Any: ...
    def __len__(self) -> int: ...
"#;

const COMPARISON: &str = "
def __eq__(self, other: builtins.object) -> builtins.bool:
    return _equal(self, other) if type(other) is type(self) else NotImplemented
";

const EQUAL: &str = r#"

def _equal(left: typing.Any, right: typing.Any) -> bool:
    """Compares values that may contain arrays, whose own `==` returns an array."""
    if isinstance(left, _numpy.ndarray) or isinstance(right, _numpy.ndarray):
        return left is right or _numpy.array_equal(left, right)
    if type(left) is not type(right):
        return bool(left == right)
    if isinstance(left, (list, tuple)):
        return len(left) == len(right) and all(map(_equal, left, right))
    if isinstance(left, dict):
        return left.keys() == right.keys() and all(_equal(left[key], right[key]) for key in left)
    if dataclasses.is_dataclass(left):
        return all(_equal(getattr(left, field.name), getattr(right, field.name)) for field in dataclasses.fields(left))
    return bool(left == right)
"#;
