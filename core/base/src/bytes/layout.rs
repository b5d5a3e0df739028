//! Codecs from tables: a row names a record's fields in their order on the wire, and is both its encoder and its
//! decoder.
//!
//! ```text
//! layouts! {
//!     DbEntry { id, flags => pad 3 }
//!     DbMap { databases: List(8) }
//! }
//! ```
//!
//! A field is written in the [`Form`] that stands behind its colon, or else in the [`Usual`] one. `pad 3` is three
//! bytes behind the field: written as zeros, and not read. A row that leaves a field out does not compile.

use super::{DecodeError, Reader, Wire, Writer};

/// A way to write values of a type, and to read them.
pub trait Form<T> {
    fn put(&self, out: &mut Writer<'_>, value: &T);
    fn take(&self, from: &mut Reader<'_>) -> Result<T, DecodeError>;
}

/// The form that two functions make.
pub struct By<T>(pub fn(&mut Writer<'_>, &T), pub fn(&mut Reader<'_>) -> Result<T, DecodeError>);

impl<T> Form<T> for By<T> {
    #[inline(always)]
    fn put(&self, out: &mut Writer<'_>, value: &T) {
        self.0(out, value);
    }

    #[inline(always)]
    fn take(&self, from: &mut Reader<'_>) -> Result<T, DecodeError> {
        self.1(from)
    }
}

/// A [`Wire`] value as its codec has it, and a number in little endian.
pub struct Usual;

impl<T: Wire> Form<T> for Usual {
    #[inline]
    fn put(&self, out: &mut Writer<'_>, value: &T) {
        value.encode(out);
    }

    #[inline]
    fn take(&self, from: &mut Reader<'_>) -> Result<T, DecodeError> {
        T::decode(from)
    }
}

/// Implements a [`Form`] for number types, each by the method of that name in [`Writer`] and [`Reader`].
#[doc(hidden)]
#[macro_export]
macro_rules! __numbers {
    (in $form:ident; $($number:ty: $method:ident),*) => {$(
        impl $crate::bytes::layout::Form<$number> for $form {
            #[inline]
            fn put(&self, out: &mut $crate::bytes::Writer<'_>, value: &$number) {
                out.$method(*value);
            }

            #[inline]
            fn take(&self, from: &mut $crate::bytes::Reader<'_>) -> Result<$number, $crate::bytes::DecodeError> {
                from.$method()
            }
        }
    )*};
}

__numbers! { in Usual; u8: u8, u16: u16_le, u32: u32_le, u64: u64_le, i32: i32_le, i64: i64_le, f64: f64_le }

impl<const N: usize> Form<[u32; N]> for Usual {
    fn put(&self, out: &mut Writer<'_>, numbers: &[u32; N]) {
        numbers.iter().for_each(|number| out.u32_le(*number));
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<[u32; N], DecodeError> {
        let mut numbers = [0; N];
        for number in &mut numbers {
            *number = from.u32_le()?;
        }
        Ok(numbers)
    }
}

/// The form that a row names for a field, or else the table's default, or the usual one.
#[doc(hidden)]
#[macro_export]
macro_rules! __form {
    () => {
        $crate::bytes::layout::Usual
    };
    ($form:expr $(, $default:expr)?) => {
        $form
    };
}

/// Implements [`Wire`] for the struct of each row. The only field of a newtype is called `0`.
///
/// After `counted in SomeForm;` it implements that [`Form`] instead, for records that may grow: a length (u32), then
/// the fields in the same form. Unknown fields at the end are skipped. A field after `+` may be missing, and one after
/// `;` is never written; both then have their default.
#[doc(hidden)]
#[macro_export]
macro_rules! __layouts {
    (counted in $form:ident; $($name:ident { $($field:ident),* $(+ $later:ident)* $(; $unsent:ident)? })*) => {$(
        const _: () = {
            use $crate::bytes::layout::Form;
            use $crate::bytes::{DecodeError, Reader, Writer};

            impl Form<$name> for $form {
                fn put(&self, out: &mut Writer<'_>, value: &$name) {
                    let start = out.position();
                    out.u32_le(0);
                    $(self.put(out, &value.$field);)*
                    $(self.put(out, &value.$later);)*
                    out.patch_count_le(start, out.position() - start - 4);
                }

                fn take(&self, from: &mut Reader<'_>) -> Result<$name, DecodeError> {
                    let from = &mut Reader::new(from.counted_le()?);
                    Ok($name {
                        $($field: self.take(from)?,)*
                        $($later: if from.is_empty() { Default::default() } else { self.take(from)? },)*
                        $($unsent: Default::default())?
                    })
                }
            }
        };
    )*};
    ($($name:ident { $($field:tt $(: $form:expr)? $(=> pad $pad:literal)?),* })*) => {$(
        const _: () = {
            use $crate::bytes::layout::{Form, form};
            use $crate::bytes::{DecodeError, Reader, Wire, Writer};

            impl Wire for $name {
                #[inline]
                fn encode(&self, out: &mut Writer<'_>) {
                    $(form!($($form)?).put(out, &self.$field); $(out.zeros($pad);)?)*
                }

                #[inline]
                fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
                    Ok(Self { $($field: {
                        let value = form!($($form)?).take(from)?;
                        $(from.skip($pad)?;)?
                        value
                    }),* })
                }
            }
        };
    )*};
}

/// Declares a [`Form`] of an enum: a variant's number (u32), then its fields as in `layouts!`.
///
/// `lacks` gives values to the fields that this form has no room for, and `never` names variants of which nothing
/// is written. An unknown number is an error about the field that is named behind `by`.
///
/// With `impl` in place of `struct` it extends an existing form, and takes the number's type and the fields' default form.
#[doc(hidden)]
#[macro_export]
macro_rules! __variants {
    (
        impl $form_name:ident for $name:ident by $number_name:literal as $width:ident, fields $default:expr
            $(, never $($unwritten:ident),*)?;
        $($number:tt => $variant:ident { $($field:ident $(: $form:expr)?),* }
            $(lacks { $($lacked:ident: $value:expr),* })?;)*
    ) => {
        const _: () = {
            use $crate::bytes::layout::{Form, form};
            use $crate::bytes::{DecodeError, Reader, Writer};

            impl Form<$name> for $form_name {
                fn put(&self, out: &mut Writer<'_>, value: &$name) {
                    match value {
                        $($name::$variant { $($field,)* $($($lacked: _,)*)? } => {
                            Form::<$width>::put(&form!(), out, &$number);
                            $(form!($($form,)? $default).put(out, $field);)*
                        })*
                        $($($name::$unwritten { .. })|* => {})?
                    }
                }

                fn take(&self, from: &mut Reader<'_>) -> Result<$name, DecodeError> {
                    match Form::<$width>::take(&form!(), from)? {
                        $($number => Ok($name::$variant {
                            $($field: form!($($form,)? $default).take(from)?,)*
                            $($($lacked: $value,)*)?
                        }),)*
                        other => Err(DecodeError::BadValue { field: $number_name, value: other.into() }),
                    }
                }
            }
        };
    };
    ($visible:vis struct $form_name:ident for $name:ident by $number_name:literal $($rest:tt)*) => {
        $visible struct $form_name;

        $crate::bytes::layout::variants! {
            impl $form_name for $name by $number_name as u32, fields $crate::bytes::layout::Usual $($rest)*
        }
    };
}

pub use {__form as form, __layouts as layouts, __numbers as numbers, __variants as variants};
