//! The manager's page. There is no build step and no library; `main.js` is the entry. All addresses in the page are
//! relative, and the part after `#` names the view, so the page works under any path prefix.

use axum::Router;
use axum::extract::Path;
use axum::http::header;
use axum::routing::get;

use crate::web::assets::{self, File, HTML, SCRIPT, STYLE};

const FILES: &[File] = &[
    ("manager.css", STYLE, include_bytes!("manager.css")),
    ("access.js", SCRIPT, include_bytes!("access.js")),
    ("actions.js", SCRIPT, include_bytes!("actions.js")),
    ("activity.js", SCRIPT, include_bytes!("activity.js")),
    ("api.js", SCRIPT, include_bytes!("api.js")),
    ("backups.js", SCRIPT, include_bytes!("backups.js")),
    ("bar.js", SCRIPT, include_bytes!("bar.js")),
    ("charts.js", SCRIPT, include_bytes!("charts.js")),
    ("chooser.js", SCRIPT, include_bytes!("chooser.js")),
    ("commands.js", SCRIPT, include_bytes!("commands.js")),
    ("connect.js", SCRIPT, include_bytes!("connect.js")),
    ("create.js", SCRIPT, include_bytes!("create.js")),
    ("directives.js", SCRIPT, include_bytes!("directives.js")),
    ("fields.js", SCRIPT, include_bytes!("fields.js")),
    ("group.js", SCRIPT, include_bytes!("group.js")),
    ("groups.js", SCRIPT, include_bytes!("groups.js")),
    ("layout.js", SCRIPT, include_bytes!("layout.js")),
    ("load.js", SCRIPT, include_bytes!("load.js")),
    ("main.js", SCRIPT, include_bytes!("main.js")),
    ("morph.js", SCRIPT, include_bytes!("morph.js")),
    ("parts.js", SCRIPT, include_bytes!("parts.js")),
    ("point.js", SCRIPT, include_bytes!("point.js")),
    ("preview.js", SCRIPT, include_bytes!("preview.js")),
    ("settings.js", SCRIPT, include_bytes!("settings.js")),
    ("signin.js", SCRIPT, include_bytes!("signin.js")),
    ("slowlog.js", SCRIPT, include_bytes!("slowlog.js")),
    ("spec.js", SCRIPT, include_bytes!("spec.js")),
    ("storage.js", SCRIPT, include_bytes!("storage.js")),
    ("store.js", SCRIPT, include_bytes!("store.js")),
    ("volumes.js", SCRIPT, include_bytes!("volumes.js")),
];

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new()
        .route("/", get(|| async { ([(header::CONTENT_TYPE, HTML)], include_str!("index.html")) }))
        .route("/ui/{file}", get(|Path(name): Path<String>| async move { assets::file(FILES, &name) }))
}
