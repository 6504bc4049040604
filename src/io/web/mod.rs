//! What the daemon's page and the manager share: the listener, the guard, the form of errors, and the common files.

pub mod admin;
pub mod assets;
mod guard;
mod listener;
mod problem;

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;

pub use self::guard::{foreign_host, with_policy};
pub use self::listener::{Limits, Peer, bind, serve};
pub use self::problem::{FieldError, Problem};

pub fn json(value: &impl Serialize) -> Response {
    match serde_json::to_vec(value) {
        Ok(text) => ([(header::CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => Problem::internal(&error.to_string()).into_response(),
    }
}

/// The values of a query string.
pub struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub fn of(query: Option<String>) -> Self {
        let query = query.unwrap_or_default();
        Self(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// The value of that name.
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    pub fn number(&self, name: &str, most: u64) -> Result<Option<u64>, Problem> {
        let Some(text) = self.get(name) else { return Ok(None) };
        let number = text.parse().ok().filter(|number| (1..=most).contains(number));
        number
            .map(Some)
            .ok_or_else(|| Problem::invalid(&format!("'{name}' must be from 1 to {most}, not '{text}'")))
    }
}
