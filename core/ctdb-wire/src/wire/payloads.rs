//! Enums of payloads, from tables: a number in the packet says which variant its payload is.

/// Declares such an enum from two lists of numbers: those without a payload, and those with one. Any other number is
/// `Raw`, unless the method that `streams` names says that it carries records.
macro_rules! payloads {
    (
        $(#[$about:meta])* pub enum $payloads:ident by $key:ident: $number:ident;
        without { $($(#[$bare_doc:meta])* $bare:ident = $bare_number:ident,)* }
        with { $($(#[$doc:meta])* $name:ident($data:ty) = $name_number:ident,)* }
        $(streams { $(#[$stream_doc:meta])* $stream:ident if $is_stream:ident })?
    ) => {
        $(#[$about])*
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        pub enum $payloads {
            $($(#[$bare_doc])* #[doc = concat!("[`", stringify!($number), "::", stringify!($bare_number), "`]")] $bare,)*
            $($(#[$doc])* #[doc = concat!("[`", stringify!($number), "::", stringify!($name_number), "`]")] $name($data),)*
            $($(#[$stream_doc])* $stream {
                /// The stream they belong to.
                $key: $number,
                /// The records.
                records: RecordBuffer,
            },)?
            /// A number that has no variant here.
            Raw {
                /// The number.
                $key: $number,
                /// The payload as it came.
                data: Vec<u8>,
            },
        }

        impl $payloads {
            /// The number that says what this is.
            #[must_use]
            pub const fn $key(&self) -> $number {
                match self {
                    $(Self::$bare => $number::$bare_number,)*
                    $(Self::$name(_) => $number::$name_number,)*
                    $(Self::$stream { $key, .. } => *$key,)?
                    Self::Raw { $key, .. } => *$key,
                }
            }

            /// Appends the payload.
            pub fn encode(&self, out: &mut Writer<'_>) {
                match self {
                    $(Self::$bare => {})*
                    $(Self::$name(data) => data.encode(out),)*
                    $(Self::$stream { records, .. } => records.encode(out),)?
                    Self::Raw { data, .. } => out.bytes(data),
                }
            }

            /// Reads all of a payload. ctdbd answers -1 to a control of a wrong size, so that is an error here.
            ///
            /// # Errors
            /// If the payload is not exactly what belongs to this number.
            pub fn decode($key: $number, data: &[u8]) -> Result<Self, DecodeError> {
                Ok(match $key {
                    $($number::$bare_number => {
                        Reader::new(data).finish()?;
                        Self::$bare
                    })*
                    $($number::$name_number => Self::$name(Wire::from_bytes(data)?),)*
                    $(_ if $key.$is_stream() => Self::$stream { $key, records: Wire::from_bytes(data)? },)?
                    _ => Self::Raw { $key, data: data.to_vec() },
                })
            }
        }

        /// Every number that has a variant.
        #[cfg(test)]
        const KNOWN: &[$number] = &[$($number::$bare_number,)* $($number::$name_number,)*];
    };
}

pub(super) use payloads;
