//! Tests of a single daemon, of the command line tools, of the documents, of the import rules in
//! `src/`, and of the fuzz corpus.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::disallowed_methods)]

mod corpus;
mod demo;
mod documents;
mod files;
mod imports;
mod manifests;
mod packing;
mod pod;
mod process;
mod released;
mod rewrite;
mod server;
mod source_rules;

use vedette_test_support as support;
