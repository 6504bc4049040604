//! The manager: its API, its page and its records.

mod api;
mod chart;
mod laptop;
mod load;
mod page;
mod recorded;
mod records;
