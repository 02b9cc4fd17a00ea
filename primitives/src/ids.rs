//! Typed hashes that identify objects.
//!
//! Each is a [`Hash`](struct@crate::Hash) with its own type: a block id cannot be
//! confused with a state root, though both are 32 bytes.

/// Declares a newtype over [`Hash`](struct@crate::Hash) that is parsed and printed like
/// it and converts only explicitly.
macro_rules! typed_hash {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash,
            borsh::BorshSerialize, borsh::BorshDeserialize,
        )]
        pub struct $name($crate::hash::Hash);

        impl $name {
            /// All zeros: no value, such as the parent of the first block.
            pub const ZERO: Self = Self($crate::hash::Hash::ZERO);

            /// Wraps a hash.
            pub const fn new(hash: $crate::hash::Hash) -> Self {
                Self(hash)
            }

            /// Returns the untyped hash.
            pub const fn get(self) -> $crate::hash::Hash {
                self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&self.0, f)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.0)
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::text::HexError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }

        $crate::text::json_as_text!($name);
        $crate::schema::json_schema_as!($name, $crate::schema::fixed_hex($crate::hash::Hash::BYTES));
    };
}
pub(crate) use typed_hash;

typed_hash!(
    /// Hash of the genesis document, which identifies a network. Everything that is
    /// signed includes it, so a signature is valid on one network only.
    GenesisHash
);
typed_hash!(
    /// The hash of the parameters in force.
    ParametersHash
);
typed_hash!(
    /// Hash of a transaction body; known before signing.
    TransactionId
);
typed_hash!(
    /// Hash of a transaction id and one signature.
    SignedTransactionId
);
typed_hash!(
    /// Hash of a block header.
    BlockId
);
typed_hash!(
    /// The hash of a certificate.
    CertificateHash
);
typed_hash!(
    /// The root of the state tree.
    StateRoot
);

/// First eight bytes of a [`SignedTransactionId`]. It is only a hint: an attacker can create two
/// transactions with the same short id.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    borsh::BorshSerialize,
    borsh::BorshDeserialize,
)]
pub struct ShortId(u64);

impl From<SignedTransactionId> for ShortId {
    fn from(id: SignedTransactionId) -> Self {
        let hash = id.get();
        let prefix = hash.as_bytes().first_chunk().expect("a hash is longer");
        // The codec is little-endian too, so the encoding is the prefix itself.
        Self(u64::from_le_bytes(*prefix))
    }
}
