//! The forwarder's own requests.

use std::io;

use crate::link::client::Error;
use crate::link::wire::Wire;
use crate::protocol::resp::Reply;

/// Sends the requests at once, and reads all replies.
pub(crate) async fn ask<const N: usize>(wire: &mut Wire, requests: [&[&str]; N]) -> io::Result<[Reply; N]> {
    for words in requests {
        wire.queue(&words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
    }
    wire.flush().await?;
    let mut replies = [const { Reply::Nil }; N];
    for reply in &mut replies {
        *reply = wire.reply().await?;
    }
    Ok(replies)
}

/// Turns an error reply into an error.
pub(crate) fn accepted(reply: Reply) -> Result<Reply, Error> {
    if let Reply::Error(text) = reply { Err(Error::of_reply(text.into_owned())) } else { Ok(reply) }
}
