//! The API of the manager, against a real API server.
