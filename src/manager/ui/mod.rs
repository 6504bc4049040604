//! The manager's page. There is no build step and no library; `main.js` is the entry. All addresses in the page are
//! relative, and the part after `#` names the view, so the page works under any path prefix.

use axum::Router;
use axum::extract::Path;
use axum::http::header;
use axum::routing::get;

use crate::web::assets::{self, File, HTML, SCRIPT, STYLE};

const FILES: &[File] = &[
    ("manager.css", STYLE, include_bytes!("manager.css")),
    ("main.js", SCRIPT, include_bytes!("main.js")),
];

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new()
        .route("/", get(|| async { ([(header::CONTENT_TYPE, HTML)], include_str!("index.html")) }))
        .route("/ui/{file}", get(|Path(name): Path<String>| async move { assets::file(FILES, &name) }))
}
