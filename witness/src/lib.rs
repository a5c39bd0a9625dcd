//! Internal: access to a witness, for `cluster-witness` and the library. This crate offers nothing
//! to other projects. The rule is `quorum::internal::witness`.

#[doc(hidden)]
pub mod internal;
