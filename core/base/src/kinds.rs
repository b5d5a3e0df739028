//! How a machine's notices get their names, levels and numbers (one table a machine), and their texts.

/// Implements `Display` for each enum: a row is a pattern, and what `write!` takes for it.
///
/// `Name in method(arguments) { … }` implements that method instead. Its rows can use the arguments.
#[doc(hidden)]
#[macro_export]
macro_rules! __texts {
    ($(#[$doc:meta])* $name:ident in $method:ident($($argument:ident: $type:ty),*) {
        $($pattern:pat => $text:literal $(, $value:expr)*;)*
    }) => {
        $(#[$doc])*
        impl $name {
            /// Its text, with as much as the reader may see.
            #[must_use]
            pub fn $method(&self, $($argument: $type),*) -> alloc::string::String {
                match self {
                    $($pattern => alloc::format!($text $(, $value)*),)*
                }
            }
        }
    };
    ($($(#[$doc:meta])* $name:ident { $($pattern:pat => $text:literal $(, $value:expr)*;)* })*) => {$(
        $(#[$doc])*
        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                match self {
                    $($pattern => write!(f, $text $(, $value)*),)*
                }
            }
        }
    )*};
}

/// Declares enums with their [`texts!`]: a row is a variant and its text. A value in parentheses has a name here.
#[doc(hidden)]
#[macro_export]
macro_rules! __with_texts {
    ($($(#[$about:meta])* pub enum $name:ident $(in $method:ident $arguments:tt)? {$(
        $(#[$doc:meta])* $variant:ident
        $(($only:ident: $only_type:ty))? $({ $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? })?
        => $text:literal $(, $value:expr)*;
    )*})*) => {$(
        $(#[$about])*
        pub enum $name {
            $($(#[$doc])* $variant $(($only_type))? $({ $($(#[$field_doc])* $field: $type),* })?,)*
        }

        $crate::kinds::texts! {
            #[allow(unused_variables, reason = "a text need not tell every field")]
            $name $(in $method $arguments)? { $(Self::$variant $(($only))? $({ $($field),* })? => $text $(, $value)*;)* }
        }
    )*};
}

/// Declares enums of problems: a row is the name of a kind, and a row of [`with_texts!`].
#[doc(hidden)]
#[macro_export]
macro_rules! __problems {
    ($($(#[$about:meta])* pub enum $name:ident $(in $method:ident $arguments:tt)? {$(
        $(#[$doc:meta])* $kind:literal $variant:ident $({ $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? })?
        => $text:literal $(, $value:expr)*;
    )*})*) => {$(
        $crate::kinds::with_texts! {
            $(#[$about])*
            pub enum $name $(in $method $arguments)? {
                $($(#[$doc])* $variant $({ $($(#[$field_doc])* $field: $type),* })? => $text $(, $value)*;)*
            }
        }

        impl $name {
            /// The kinds of all variants.
            pub const KINDS: &'static [&'static str] = &[$($kind),*];

            /// Its kind, which is the label `kind` of the metric `standin_problem`.
            #[must_use]
            pub const fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $kind,)*
                }
            }
        }
    )*};
}

/// Declares a machine's notices, in the order of their numbers: a row is a name, a level and a row of
/// [`with_texts!`], with the values that are hashed in brackets before the text. Their types are in [`words!`].
#[doc(hidden)]
#[macro_export]
macro_rules! __notices {
    ($(#[$about:meta])* pub enum Notice $(in $method:ident $arguments:tt)?; $(
        $(#[$doc:meta])* $name:literal $level:ident $variant:ident
        $(($only:ident: $only_type:ty))? $({ $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? })?
        [$($hashed:expr),*] => $text:literal $(, $value:expr)*;
    )*) => {
        $crate::kinds::with_texts! {
            $(#[$about])*
            pub enum Notice $(in $method $arguments)? {$(
                $(#[$doc])* $variant $(($only: $only_type))? $({ $($(#[$field_doc])* $field: $type),* })?
                => $text $(, $value)*;
            )*}
        }

        impl $crate::machine::Noticed for Notice {
            const KINDS: &'static [&'static str] = &[$($name),*];

            fn kind(&self) -> usize {
                enum Kind { $($variant),* }
                match self {
                    $(Self::$variant { .. } => Kind::$variant as usize,)*
                }
            }

            fn level(&self) -> $crate::machine::Level {
                match self {
                    $(Self::$variant { .. } => $crate::machine::Level::$level,)*
                }
            }

            #[allow(unused_variables, reason = "not every field is hashed")]
            fn words(&self, put: &mut dyn FnMut(u64)) {
                match self {
                    $(Self::$variant $(($only))? $({ $($field),* })? => { $($hashed.put_words(put);)* })*
                }
            }
        }
    };
}

/// Declares the trait `Hashed` of a machine, which hashes in its own way: a row is a value, its types, and the words
/// that it makes.
#[doc(hidden)]
#[macro_export]
macro_rules! __words {
    ($($value:ident: $($kind:ty)|+ => $words:expr;)*) => {
        /// What can stand between the brackets of a notice's row.
        pub(super) trait Hashed {
            fn put_words(&self, put: &mut dyn FnMut(u64));
        }

        $($(impl Hashed for $kind {
            fn put_words(&self, put: &mut dyn FnMut(u64)) {
                let $value = self;
                let words: &[u64] = &$words;
                words.iter().for_each(|&word| put(word));
            }
        })+)*
    };
}

pub use {
    __notices as notices, __problems as problems, __texts as texts, __with_texts as with_texts,
    __words as words,
};
