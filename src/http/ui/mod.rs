//! The web page: a few files that the program contains. There is no build step and no library; `main.js` is the
//! entry. All views have the same HTML, and `main.js` shows the one that the path names.

use axum::Router;
use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use super::routes::State;

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Names, types and contents.
const FILES: &[(&str, &str, &[u8])] = &[
    ("style.css", "text/css; charset=utf-8", include_bytes!("style.css")),
    ("icon.svg", "image/svg+xml", include_bytes!("icon.svg")),
    ("main.js", SCRIPT, include_bytes!("main.js")),
    ("dom.js", SCRIPT, include_bytes!("dom.js")),
    ("store.js", SCRIPT, include_bytes!("store.js")),
    ("groups.js", SCRIPT, include_bytes!("groups.js")),
    ("group.js", SCRIPT, include_bytes!("group.js")),
    ("topology.js", SCRIPT, include_bytes!("topology.js")),
    ("failovers.js", SCRIPT, include_bytes!("failovers.js")),
    ("phases.js", SCRIPT, include_bytes!("phases.js")),
    ("doctor.js", SCRIPT, include_bytes!("doctor.js")),
    ("actions.js", SCRIPT, include_bytes!("actions.js")),
];

pub(super) fn router() -> Router<State> {
    let page = || get(|| async { ([(header::CONTENT_TYPE, HTML)], include_str!("index.html")) });
    Router::new()
        .route("/", page())
        .route("/groups/{name}", page())
        .route("/failovers", page())
        .route("/failovers/{name}/{epoch}", page())
        .route("/doctor", page())
        .route("/ui/{file}", get(file))
}

async fn file(Path(name): Path<String>) -> Response {
    match FILES.iter().find(|(known, ..)| *known == name) {
        Some((_, kind, content)) => ([(header::CONTENT_TYPE, *kind)], *content).into_response(),
        None => (StatusCode::NOT_FOUND, "no such file\n").into_response(),
    }
}
