//! Tests of the relays and the holds together, over in-memory pipes and with a paused clock. A test plays the clients, the
//! servers and the daemon.

mod holds;
mod replies;
mod rig;
mod subscribers;
