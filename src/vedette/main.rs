//! Entry point of the program. Only this file knows the commit, so a new commit compiles nothing else.

use std::env;
use std::process::ExitCode;

use vedette::cli;

const CHECKOUT: Option<[u8; 7]> = cli::commit_of_checkout(env!("CARGO_MANIFEST_DIR"));

fn main() -> ExitCode {
    let checkout = CHECKOUT.map(|digits| String::from_utf8_lossy(&digits).into_owned());
    let commit = option_env!("VEDETTE_COMMIT").or(checkout.as_deref());
    cli::main(&Vec::from_iter(env::args_os()), commit)
}
