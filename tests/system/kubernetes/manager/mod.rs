//! The manager: its API, its page and its records.

mod api;
mod chart;
mod laptop;
mod recorded;
mod records;
