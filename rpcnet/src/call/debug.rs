//! `Debug` for types whose fields are secret, large, or do not implement `Debug`.

/// Implements `Debug` for a struct, and shows only the listed fields. Write `T: Debug` for a type parameter that a
/// listed field contains.
macro_rules! debug_fields {
    ($name:ident $(<$($parameter:ident $(: $bound:ident)?),*>)? { $($field:ident),* }) => {
        impl $(<$($parameter $(: std::fmt::$bound)?),*>)? std::fmt::Debug for $name $(<$($parameter),*>)? {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($name))$(.field(stringify!($field), &self.$field))*.finish_non_exhaustive()
            }
        }
    };
}

pub(crate) use debug_fields;
