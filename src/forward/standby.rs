//! A subscriber's second connection, to the next primary. It is opened while no message is published. So the old
//! connection has exactly the messages before the switchover, and this one those after it.

use std::io;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;

use crate::pipe::{Connecting, Pipe, connect};
use crate::session::{Broken, Session};
use crate::shared::{CHUNK, Candidate, Primary, Shared, Window};

enum Stage {
    Connecting(Connecting),
    Subscribing(Pipe),
    /// Both connections were ready within the window. Neither is read until the switchover has ended.
    Ready(Pipe),
    Failed,
}

pub(crate) struct Standby {
    pub(crate) candidate: Rc<Candidate>,
    session: Session,
    stage: Stage,
    /// What the client gets first, if this connection takes over.
    early: BytesMut,
}

impl Standby {
    pub(crate) fn new(shared: &Shared, candidate: &Rc<Candidate>, session: Session) -> Self {
        let stage = Stage::Connecting(connect(shared, (&candidate.host, candidate.addr), Duration::ZERO));
        Self { candidate: Rc::clone(candidate), session, stage, early: BytesMut::new() }
    }

    pub(crate) const fn is_settled(&self) -> bool {
        matches!(self.stage, Stage::Ready(_) | Stage::Failed)
    }

    pub(crate) fn is_exact(&self) -> bool {
        matches!(self.stage, Stage::Ready(_)) && self.candidate.window.get() == Window::Proven
    }

    /// `is_cut`: the old connection has delivered its last message. Returns whether anything has changed.
    pub(crate) fn advance(
        &mut self,
        shared: &Shared,
        is_cut: bool,
        scratch: &mut [u8],
        cx: &mut Context<'_>,
    ) -> bool {
        if self.is_settled() {
            return false;
        }
        if self.candidate.window.get() != Window::Open {
            self.stage = Stage::Failed;
            return true;
        }
        match self.poll_subscribed(shared, scratch, cx) {
            Poll::Ready(Ok(())) if is_cut => {
                if let Stage::Subscribing(pipe) = std::mem::replace(&mut self.stage, Stage::Failed) {
                    self.stage = Stage::Ready(pipe);
                }
            }
            Poll::Ready(Ok(())) | Poll::Pending => return false,
            Poll::Ready(Err(error)) => {
                shared.warn(&format!(
                    "Failed to subscribe at the next primary '{}': {error}",
                    self.candidate.addr
                ));
                self.stage = Stage::Failed;
            }
        }
        true
    }

    fn poll_subscribed(
        &mut self,
        shared: &Shared,
        scratch: &mut [u8],
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        if let Stage::Connecting(connecting) = &mut self.stage {
            let mut pipe = ready!(connecting.as_mut().poll(cx))?;
            self.session.repeat_setup(0, &mut pipe.output);
            self.stage = Stage::Subscribing(pipe);
        }
        let Stage::Subscribing(pipe) = &mut self.stage else { return Poll::Pending };
        // The server keeps its replies in memory, so it goes on reading.
        ready!(pipe.poll_flush(cx))?;
        while self.session.awaits_own_reply() {
            let bytes = ready!(pipe.poll_read(cx, scratch));
            let why = match self.session.receive(bytes, &mut shared.common.borrow_mut(), &mut self.early) {
                Err(Broken::Refused(code)) => format!("it has replied {code}"),
                Err(Broken::Unblocked | Broken::Stuck) => "its replies can't be read".to_owned(),
                Ok(_) if bytes.is_empty() => "it has closed the connection".to_owned(),
                Ok(_) if self.early.len() > CHUNK => {
                    "it sends messages although writes are paused".to_owned()
                }
                Ok(_) => continue,
            };
            return Poll::Ready(Err(io::Error::other(why)));
        }
        Poll::Ready(Ok(()))
    }

    /// The session, the connection, and the client's next bytes. `None` if another server has become the primary.
    pub(crate) fn finish(mut self, primary: &Primary) -> Option<(Session, Pipe, BytesMut)> {
        let Stage::Ready(pipe) = self.stage else { return None };
        self.session.set_server(primary.number);
        (primary.addr == self.candidate.addr).then_some((self.session, pipe, self.early))
    }
}
