//! The generated code has no warnings if additional lints are enabled.
#![deny(warnings, missing_docs, missing_debug_implementations, unused_qualifications, unreachable_pub)]
#![deny(rust_2018_idioms, future_incompatible, let_underscore, nonstandard_style)]
#![forbid(unsafe_code)]
#![deny(clippy::all, clippy::pedantic)]

/// A greeting service.
pub mod greeting {
    /// Greets.
    #[rpcnet::service(blocking)]
    pub trait Greeting {
        /// Greets one person.
        async fn greet(&self, name: String) -> Result<String, String>;
        /// Adds.
        #[expect(clippy::too_many_arguments, reason = "a sum has many terms")]
        async fn add(
            &self,
            a: u8,
            b: u8,
            c: u8,
            d: u8,
            e: u8,
            f: u8,
            g: u8,
            h: u8,
            i: u8,
            j: u8,
            k: u8,
            l: u8,
        ) -> Result<u8, String>;
        /// Has a name that violates the style lints.
        #[allow(non_snake_case)]
        async fn readURL(&self, fromURL: String) -> Result<String, String>;
    }
}
