//! Object storages on loopback, with static keys: an S3 server, and the emulator of Azure.

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hmac::{Hmac, Mac as _};
use tempfile::TempDir;

use super::{Certs, Port, Process, external, poll};

pub const ACCESS_KEY: &str = "tester";
pub const SECRET_KEY: &str = "secret-of-the-store";
/// The only bucket or container.
pub const BUCKET: &str = "backups";

/// Variables of the environment, with their values.
pub type Variables = Vec<(&'static str, String)>;

/// A command that inherits only PATH, and so no keys, endpoints or proxies of this machine.
pub fn isolated(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    command
}

/// The variables that lead a client to the S3 server at `endpoint`.
pub fn s3_variables(endpoint: String) -> Variables {
    vec![
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_REGION", "us-east-1".to_owned()),
        ("AWS_ACCESS_KEY_ID", ACCESS_KEY.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.to_owned()),
    ]
}

fn wait_for_port(process: &mut Process, port: &Port) {
    poll("the store listens", || {
        assert_eq!(process.ended(), None, "the store has ended");
        TcpStream::connect(("127.0.0.1", port.number()))
    });
}

/// Versity's S3 gateway. It checks signatures and the sizes of parts, and keeps each object as a file.
#[derive(Debug)]
pub struct S3 {
    pub process: Process,
    pub dir: TempDir,
    port: Port,
}

impl S3 {
    /// Starts the server. With `certs` it accepts only TLS.
    pub fn start(certs: Option<&Certs>) -> Self {
        let (dir, port) = (TempDir::with_prefix("vedette-s3").unwrap(), Port::reserve());
        let [objects, attributes] = ["objects", "attributes"].map(|name| dir.path().join(name));
        fs::create_dir_all(objects.join(BUCKET)).unwrap();
        fs::create_dir(&attributes).unwrap();
        let mut command = isolated(external("s3-server").join("versitygw"));
        command.env("ROOT_ACCESS_KEY", ACCESS_KEY).env("ROOT_SECRET_KEY", SECRET_KEY);
        command.args(["--quiet", "--port", &format!("127.0.0.1:{}", port.number())]);
        if let Some(certs) = certs {
            command.arg("--cert").arg(certs.dir().join("node.crt"));
            command.arg("--key").arg(certs.dir().join("node.key"));
        }
        // Not every file system has extended attributes.
        command.args(["posix", "--sidecar"]).args([attributes, objects]);
        let mut process = Process::spawn("S3 server", command, dir.path());
        wait_for_port(&mut process, &port);
        Self { process, dir, port }
    }

    pub const fn port(&self) -> u16 {
        self.port.number()
    }

    /// The folder with the objects of the bucket. The parts of open uploads are in its subfolder `.sgwtmp`.
    pub fn bucket(&self) -> PathBuf {
        self.dir.path().join("objects").join(BUCKET)
    }

    /// kill -9.
    pub fn kill(&mut self) {
        self.process.kill();
    }
}

/// Azurite's Blob service. It checks signatures.
#[derive(Debug)]
pub struct Azure {
    pub process: Process,
    pub dir: TempDir,
    port: Port,
}

impl Azure {
    pub fn start() -> Self {
        let (dir, port) = (TempDir::with_prefix("vedette-azure").unwrap(), Port::reserve());
        let mut command = isolated(external("azurite").join("node_modules/.bin/azurite-blob"));
        command.env("AZURITE_ACCOUNTS", format!("{ACCESS_KEY}:{}", BASE64_STANDARD.encode(SECRET_KEY)));
        command.args(["--disableTelemetry", "--silent", "--skipApiVersionCheck", "--blobHost", "127.0.0.1"]);
        command.args(["--blobPort", &port.number().to_string()]).current_dir(dir.path());
        let mut process = Process::spawn("Azurite", command, dir.path());
        wait_for_port(&mut process, &port);
        let azure = Self { process, dir, port };
        azure.create_container();
        azure
    }

    fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}/{ACCESS_KEY}", self.port.number())
    }

    fn create_container(&self) {
        let date = jiff::Timestamp::now().strftime("%a, %d %b %Y %H:%M:%S GMT");
        let headers = [format!("x-ms-date:{date}"), "x-ms-version:2023-11-03".to_owned()];
        // The signed text has a line for each of eleven standard headers, which this request doesn't have.
        let resource = format!("/{ACCESS_KEY}/{ACCESS_KEY}/{BUCKET}\nrestype:container");
        let signed = format!("PUT{}{}\n{resource}", "\n".repeat(12), headers.join("\n"));
        let mac = Hmac::<sha2::Sha256>::new_from_slice(SECRET_KEY.as_bytes()).unwrap().chain_update(signed);
        let signature = BASE64_STANDARD.encode(mac.finalize().into_bytes());
        let output = isolated("curl")
            .args(["--disable", "-sS", "--fail-with-body", "-X", "PUT", "-H", &headers[0], "-H", &headers[1]])
            .args(["-H", &format!("Authorization: SharedKey {ACCESS_KEY}:{signature}")])
            .arg(format!("{}/{BUCKET}?restype=container", self.endpoint()))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// The variables that lead a client to this server.
    pub fn variables(&self) -> Variables {
        vec![
            ("AZURE_STORAGE_ENDPOINT", self.endpoint()),
            ("AZURE_STORAGE_ACCOUNT_NAME", ACCESS_KEY.to_owned()),
            ("AZURE_STORAGE_ACCOUNT_KEY", BASE64_STANDARD.encode(SECRET_KEY)),
        ]
    }
}
