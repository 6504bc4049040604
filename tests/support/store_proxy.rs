//! An HTTP proxy before an S3 server, which counts writes and adds faults.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use super::Port;

/// What the proxy does with requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    #[default]
    None,
    /// The server executes this many writes. The last of them gets no reply, and neither does any later request.
    SilentAfterWrites(usize),
    /// The parts of uploads get no reply.
    SilentForParts,
    /// The second part of each upload is refused.
    RefuseSecondPart,
}

#[derive(Debug, Default)]
struct State {
    fault: Fault,
    /// The number of PUT, POST and DELETE requests that reached the server.
    writes: usize,
    unanswered: Vec<TcpStream>,
    is_closed: bool,
}

/// Forwards requests from a port of loopback until it is dropped.
#[derive(Debug)]
pub struct StoreProxy {
    port: Port,
    state: Arc<Mutex<State>>,
}

impl StoreProxy {
    pub fn start(target: u16) -> Self {
        let (port, state) = (Port::reserve(), Arc::<Mutex<State>>::default());
        let listener = TcpListener::bind(("127.0.0.1", port.number())).unwrap();
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.lock().unwrap().is_closed {
                    return;
                }
                let state = Arc::clone(&shared);
                thread::spawn(move || serve(client, target, &state));
            }
        });
        Self { port, state }
    }

    pub const fn port(&self) -> u16 {
        self.port.number()
    }

    /// Sets the fault, closes the connections that wait for a reply, and begins to count anew.
    pub fn set(&self, fault: Fault) {
        *self.state.lock().unwrap() = State { fault, ..State::default() };
    }

    /// Whether a request has got no reply.
    pub fn is_silent(&self) -> bool {
        !self.state.lock().unwrap().unanswered.is_empty()
    }
}

impl Drop for StoreProxy {
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            state.is_closed = true;
        }
        let _ = TcpStream::connect(("127.0.0.1", self.port()));
    }
}

/// Serves one request. The S3 server closes each connection after its reply, too.
fn serve(mut client: TcpStream, target: u16, state: &Mutex<State>) -> io::Result<()> {
    let request = read_request(&client)?;
    let line = request.lines().next().unwrap_or_else(|| Ok(String::new()))?;
    // The lock orders the requests, so no write passes the last one.
    let mut state = state.lock().unwrap();
    let is_over = |state: &State| state.fault == Fault::SilentAfterWrites(state.writes);
    let reply = match state.fault {
        _ if is_over(&state) => None,
        Fault::SilentForParts if line.contains("partNumber=") => None,
        Fault::RefuseSecondPart if line.contains("partNumber=2") => {
            Some(b"HTTP/1.1 400 Quota Exceeded\r\nConnection: close\r\nContent-Length: 0\r\n\r\n".to_vec())
        }
        _ => {
            let (mut server, mut reply) = (TcpStream::connect(("127.0.0.1", target))?, Vec::new());
            server.write_all(&request)?;
            server.read_to_end(&mut reply)?;
            state.writes += usize::from(!line.starts_with("GET") && !line.starts_with("HEAD"));
            (!is_over(&state)).then_some(reply)
        }
    };
    let Some(reply) = reply else {
        state.unanswered.push(client);
        return Ok(());
    };
    drop(state);
    client.write_all(&reply)
}

fn read_request(client: &TcpStream) -> io::Result<Vec<u8>> {
    let (mut reader, mut request, mut length) = (BufReader::new(client), Vec::new(), 0);
    while !request.ends_with(b"\r\n\r\n") {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
        request.extend(line.bytes());
    }
    let head = request.len();
    request.resize(head + length, 0);
    reader.read_exact(&mut request[head..])?;
    Ok(request)
}
