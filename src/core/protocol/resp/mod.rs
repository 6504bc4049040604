//! RESP, the wire protocol, without IO: a request decoder with limits, and the encoding of requests and
//! replies.

#[doc(hidden)]
pub mod encode;
#[doc(hidden)]
pub mod inline;
mod reply;
pub mod request;

pub use self::encode::{Protocol, encode_reply, encode_request};
pub use self::reply::Reply;
