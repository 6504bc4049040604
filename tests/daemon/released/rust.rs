//! The public Rust items. The compiler checks them: each recorded file uses all items of one release.

#![allow(warnings, clippy::all, reason = "the recorded code is generated, and never runs")]

fn is<T: ?Sized>(_: &T) {}

fn any<T>() -> T {
    unreachable!()
}

include!("../../released/offered/rust/9bb3922.rs");
include!("../../released/offered/rust/8afec87.rs");
include!("../../released/offered/rust/d2ae309.rs");

// Callers of commit 096e3a9 write `..Default::default()` for these types, which a private field forbids.
const _: fn() = || {
    vedette::config::Directives { ..Default::default() };
    vedette::types::explanation::Server { ..Default::default() };
};
