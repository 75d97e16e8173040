//! Refuses strings in the place of binary data, where the server cannot.
//!
//! The server's decoder refuses them, except in tagged enums and flattened fields. serde buffers these values, and
//! passes the UTF-8 of a string to the handler, so that base64 would arrive as ASCII text.

use hyper::StatusCode;
use rpcnet::ErrorKind;
use rpcnet_schema::{
    MethodDescription, ServiceDescription, Type, Value,
    walk::{self, Path, Visitor},
};

use crate::problem::Problem;

/// Returns the names of the methods whose arguments need [`check`].
pub(crate) fn methods_to_check(service: &ServiceDescription) -> impl Iterator<Item = &String> {
    // Any struct can be affected, because the description merges a flattened one into its parent.
    let direct = service.types.iter().filter(|(_, definition)| definition.parts().any(has_binary));
    let affected = service.containing(direct.map(|(name, _)| name.as_str()), |_| true);
    let needs_check = move |method: &&MethodDescription| {
        method.arguments.iter().flat_map(|argument| argument.ty.names()).any(|name| affected.contains(name))
    };
    service.methods.iter().filter(needs_check).map(|method| &method.name)
}

fn has_binary(ty: &Type) -> bool {
    *ty == Type::Binary || ty.parts().into_iter().any(has_binary)
}

/// Fails if the arguments have a string in the place of binary data. The server reports all other mistakes.
pub(crate) fn check(service: &ServiceDescription, method: &MethodDescription, arguments: &str) -> Result<(), Problem> {
    let Ok(mut arguments) = serde_json::from_str(arguments) else { return Ok(()) };
    walk::arguments(service, &method.arguments, &mut arguments, &mut RefuseText)
        .map_err(|message| Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message))
}

struct RefuseText;

impl Visitor for RefuseText {
    fn value(&mut self, ty: &Type, value: &mut Value, path: &Path) -> Result<(), String> {
        if *ty == Type::Binary && value.text().is_some() {
            let expected = "expected bytes as a list of numbers, such as [104, 105]";
            return Err(format!("cannot decode the arguments: `{path}`: {expected}"));
        }
        Ok(())
    }
}
