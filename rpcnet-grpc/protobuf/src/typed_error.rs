//! Finds the code and the message of a status in the data of an error.

use std::ops::RangeInclusive;

use rpcnet_schema::{EnumRepresentation, Type};

use crate::{
    msgpack::{Reader, Token},
    shape::{Shape, Types},
};

pub(crate) const CODE: &str = "grpc_code";
/// The name of the code with `rename_all = "camelCase"`.
const CAMEL_CASE_CODE: &str = "grpcCode";
pub(crate) const MESSAGE: &str = "message";
const ERROR_CODES: RangeInclusive<u8> = 1..=16;

/// The parts of a gRPC status for an error that a handler has returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypedError {
    /// The field `grpc_code` of the error or of its variant, if it is from 1 to 16.
    pub code: Option<u8>,
    /// The error's text, its field `message`, or the name of its variant or type.
    pub message: String,
    /// The full name and the encoding of the error's Protobuf message, if the `.proto` file has one.
    pub detail: Option<(String, Vec<u8>)>,
}

/// The facts about a type of errors that their encoding does not show.
pub(crate) struct ErrorType {
    name: String,
    tagging: Option<EnumRepresentation>,
}

impl ErrorType {
    pub(crate) fn new(types: &Types, ty: &Type) -> Self {
        let name = if let Type::Named(name) = ty { name } else { "the handler returned an error" };
        let tagging = if let Shape::Enum(shape) = types.shape(ty) { Some(shape.tagging.clone()) } else { None };
        Self { name: name.to_owned(), tagging }
    }

    pub(crate) fn status(&self, body: &[u8]) -> TypedError {
        let (variant, data) = self.variant(Reader(body)).unzip();
        let mut data = data.unwrap_or(Reader(body));
        let code = [CODE, CAMEL_CASE_CODE].into_iter().find_map(|name| data.find_token(name)?.integer());
        let code = code.and_then(|code| u8::try_from(code).ok()).filter(|code| ERROR_CODES.contains(code));
        let field = data.find_token(MESSAGE).and_then(Token::text);
        let text = data.token().ok().and_then(Token::text);
        let message = match (variant, field, text) {
            (Some(variant), None, Some(text)) => format!("{variant}: {text}"),
            _ => field.or(text).or(variant).unwrap_or(&self.name).to_owned(),
        };
        TypedError { code, message, detail: None }
    }

    /// Returns the name and the data of the variant, if the error is a map with a tag.
    fn variant<'a>(&self, mut error: Reader<'a>) -> Option<(&'a str, Reader<'a>)> {
        match self.tagging.as_ref()? {
            EnumRepresentation::External if error.token().ok()? == Token::Map(1) => {
                let name = error.token().ok()?.text()?;
                Some((name, error))
            }
            EnumRepresentation::Internal(tag) => Some((error.find_token(tag)?.text()?, error)),
            EnumRepresentation::Adjacent(tag, content) => {
                let data = error.find(content).map(|entry| entry.value).unwrap_or_default();
                Some((error.find_token(tag)?.text()?, Reader(data)))
            }
            _ => None,
        }
    }
}
