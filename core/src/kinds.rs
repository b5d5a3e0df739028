//! How a machine's notices get their names, levels and numbers (one table a machine), and their texts.

/// Name, level and pattern of each kind, in the order of their numbers.
macro_rules! kinds {
    ($($name:literal $level:ident $pattern:pat,)*) => {
        impl Notice {
            const NAMES: &'static [&'static str] = &[$($name),*];
        }

        impl $crate::machine::Noticed for Notice {
            const KINDS: &'static [&'static str] = Self::NAMES;

            fn kind(&self) -> usize {
                match self {
                    $($pattern => const { $crate::kinds::place(Self::NAMES, $name) },)*
                }
            }

            fn level(&self) -> $crate::machine::Level {
                match self {
                    $($pattern => $crate::machine::Level::$level,)*
                }
            }

            fn words(&self, put: &mut dyn FnMut(u64)) {
                self.put_words(put);
            }
        }
    };
}

/// Implements `Display` for each enum: a row is a pattern, and what `write!` takes for it.
macro_rules! texts {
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
macro_rules! with_texts {
    ($($(#[$about:meta])* pub enum $name:ident {$(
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
            $name { $(Self::$variant $(($only))? $({ $($field),* })? => $text $(, $value)*;)* }
        }
    )*};
}

/// Declares a machine's notices with their [`kinds!`] and texts: a row is a name, a level and a row of
/// [`with_texts!`], with the values that are hashed in brackets before the text. Each has a method `put_words`.
macro_rules! notices {
    ($(#[$about:meta])* pub enum Notice; $(
        $(#[$doc:meta])* $name:literal $level:ident $variant:ident
        $(($only:ident: $only_type:ty))? $({ $($field:ident: $type:ty),* $(,)? })?
        [$($hashed:expr),*] => $text:literal $(, $value:expr)*;
    )*) => {
        $crate::kinds::with_texts! {
            $(#[$about])*
            pub enum Notice {
                $($(#[$doc])* $variant $(($only: $only_type))? $({ $($field: $type),* })? => $text $(, $value)*;)*
            }
        }

        $crate::kinds::kinds! { $($name $level Self::$variant { .. },)* }

        impl Notice {
            #[allow(unused_variables, reason = "not every field is hashed")]
            fn put_words(&self, put: &mut dyn FnMut(u64)) {
                match self {
                    $(Self::$variant $(($only))? $({ $($field),* })? => { $($hashed.put_words(put);)* })*
                }
            }
        }
    };
}

pub(crate) use {kinds, notices, texts, with_texts};

/// The number of a name.
pub(crate) const fn place(names: &[&str], name: &str) -> usize {
    let mut at = 0;
    while at < names.len() {
        if names[at].eq_ignore_ascii_case(name) {
            return at;
        }
        at += 1;
    }
    panic!("every kind has a name")
}
