//! Macros for methods that only store or convert their argument.

/// Defines builder methods that assign to one field, written as `pub fn name(argument: Type) => field = value;`.
macro_rules! setters {
    ($(
        $(#[$attribute:meta])*
        pub fn $name:ident($($argument:ident: $type:ty),*) => $($field:ident).+ = $value:expr;
    )*) => {$(
        $(#[$attribute])*
        pub fn $name(mut self, $($argument: $type),*) -> Self {
            self.$($field).+ = $value;
            self
        }
    )*};
}
pub(super) use setters;

/// Implements `From` for `$target`. Each conversion is written like a closure.
macro_rules! conversions {
    ($target:ty: $($(#[$attribute:meta])* |$argument:ident: $source:ty| $value:expr;)*) => {$(
        $(#[$attribute])*
        impl From<$source> for $target {
            fn from($argument: $source) -> Self {
                $value
            }
        }
    )*};
}
pub(crate) use conversions;
