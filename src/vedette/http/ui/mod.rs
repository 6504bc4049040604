//! The web page: a few files that the program contains. There is no build step and no library; `main.js` is the
//! entry. All views have the same HTML, and `main.js` shows the one that the path names.

use axum::Router;
use axum::extract::Path;
use axum::http::header;
use axum::routing::get;

use super::routes::State;
use crate::web::assets::{self, File, HTML, SCRIPT};

const FILES: &[File] = &[
    ("main.js", SCRIPT, include_bytes!("main.js")),
    ("store.js", SCRIPT, include_bytes!("store.js")),
    ("groups.js", SCRIPT, include_bytes!("groups.js")),
    ("group.js", SCRIPT, include_bytes!("group.js")),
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
        .route("/ui/{file}", get(|Path(name): Path<String>| async move { assets::file(FILES, &name) }))
}
