//! A kernel without IPv6.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use crate::forward::switchovers::with_password;
use crate::support::group::NAME;
use crate::support::{Client, Network, Port, Process, poll, vedette};

/// Runs a program under a seccomp filter that refuses IPv6 sockets, as `ipv6.disable=1` does.
const WITHOUT_IPV6: &str = r#"
import ctypes, errno, os, platform, socket, struct, sys
LOAD, EQUALS, RETURN, ERROR, ALLOW = 0x20, 0x15, 0x06, 0x50000, 0x7fff0000
NO_NEW_PRIVILEGES, SECCOMP, FILTER = 38, 22, 2
call = {"x86_64": 41, "aarch64": 198}[platform.machine()]
steps = [(LOAD, 0, 0, 0), (EQUALS, 0, 3, call), (LOAD, 0, 0, 16), (EQUALS, 0, 1, socket.AF_INET6),
         (RETURN, 0, 0, ERROR | errno.EAFNOSUPPORT), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
libc = ctypes.CDLL(None)
assert libc.prctl(NO_NEW_PRIVILEGES, 1, 0, 0, 0) == 0
assert libc.prctl(SECCOMP, FILTER, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
assert libc.socket(socket.AF_INET6, socket.SOCK_STREAM, 0) == -1
os.execvp(sys.argv[1], sys.argv[1:])
"#;

#[test]
fn a_daemon_and_a_server_listen_at_the_addresses_of_the_manifests() {
    let network = Network::new(1);
    let host = network.host(0);
    for (words, ports) in
        [(&["sentinel.conf"][..], &[26379, 9355][..]), (&["boot", "exec", "redis-server"], &[6379])]
    {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("sentinel.conf"), "port 26379\nvedette admin [::]:9355\n").unwrap();
        let mut command = Command::new("python3");
        command.args(["-c", WITHOUT_IPV6]).arg(vedette()).args(words).current_dir(&folder);
        let _process = Process::spawn_at(Some(host), words[0], command, folder.path());
        for port in ports {
            host.run(|| poll("the port is open", || TcpStream::connect((host.address(), *port))));
        }
    }
}

#[test]
fn a_proxy_listens_at_the_addresses_of_the_operator() {
    let group = with_password().start();
    let [port, admin] = [Port::reserve(), Port::reserve()];
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new("python3");
    command.args(["-c", WITHOUT_IPV6, vedette(), "forward", NAME]).args([
        format!("--at=127.0.0.1:{}", group.sentinels[0].port()),
        format!("--listen=[::]:{}", port.number()),
        format!("--admin=[::]:{}", admin.number()),
    ]);
    let _process = Process::spawn("proxy", command, directory.path());
    poll("the proxy replies", || Client::connect("127.0.0.1", port.number())?.command(&["PING"]));
    poll("the admin port is open", || TcpStream::connect(("127.0.0.1", admin.number())));
}
