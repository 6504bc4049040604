//! The files of the web pages, which the program contains. Both pages use the style sheet and the components in `ui/`.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

pub const HTML: &str = "text/html; charset=utf-8";
pub const SCRIPT: &str = "text/javascript; charset=utf-8";
pub const STYLE: &str = "text/css; charset=utf-8";

/// The name, the type and the content of a file.
pub type File = (&'static str, &'static str, &'static [u8]);

const SHARED: &[File] = &[
    ("style.css", STYLE, include_bytes!("ui/style.css")),
    ("icon.svg", "image/svg+xml", include_bytes!("ui/icon.svg")),
    ("dom.js", SCRIPT, include_bytes!("ui/dom.js")),
    ("keys.js", SCRIPT, include_bytes!("ui/keys.js")),
    ("findings.js", SCRIPT, include_bytes!("ui/findings.js")),
    ("restorable.js", SCRIPT, include_bytes!("ui/restorable.js")),
    ("topology.js", SCRIPT, include_bytes!("ui/topology.js")),
];

/// Answers with one of a page's `own` files, or with a shared one.
pub fn file(own: &[File], name: &str) -> Response {
    match own.iter().chain(SHARED).find(|(known, ..)| *known == name) {
        Some((_, kind, content)) => ([(header::CONTENT_TYPE, *kind)], *content).into_response(),
        None => (StatusCode::NOT_FOUND, "no such file\n").into_response(),
    }
}
