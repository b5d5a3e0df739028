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

pub(crate) use {kinds, texts};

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
