//! An SQLite file, or Debian's PostgreSQL or MariaDB.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;
use sqlx::any::AnyRow;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Row as _};
use tempfile::TempDir;
use vedette::config::{DatabaseUrl, HistoryPlace};

use crate::support::{Certs, Port, Process, external};

/// Contains characters that must be percent-encoded in a URL.
pub(crate) const PASSWORD: &str = "p@ss:word/secret";
pub(crate) const ENCODED: &str = "p%40ss:word%2Fsecret";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Sqlite,
    Postgres,
    MariaDb,
}

/// A database of this test.
pub(crate) struct Database {
    pub(crate) kind: Kind,
    pub(crate) folder: TempDir,
    pub(crate) certs: Certs,
    pub(crate) port: Port,
    server: Option<Process>,
}

impl Database {
    pub(crate) fn create(kind: Kind) -> Self {
        Self::granting(kind, "")
    }

    /// `more` is appended to the privileges of MariaDB's user.
    pub(crate) fn granting(kind: Kind, more: &str) -> Self {
        let folder = TempDir::with_prefix("vedette-database").unwrap();
        let database = Self { kind, folder, certs: Certs::new(), port: Port::reserve(), server: None };
        let data = database.path("data");
        let mut command = match kind {
            Kind::Sqlite => return database,
            Kind::Postgres => {
                fs::write(database.path("password"), PASSWORD).unwrap();
                let mut command = program("usr/lib/postgresql/15/bin/initdb");
                command.args([
                    "-U",
                    "vedette",
                    "--auth=scram-sha-256",
                    "--no-sync",
                    "--no-locale",
                    "-E",
                    "UTF8",
                ]);
                command.arg("--pwfile").arg(database.path("password")).arg("-D").arg(data);
                command
            }
            Kind::MariaDb => {
                // The init file must have one statement per line.
                let text = format!(
                    "CREATE DATABASE IF NOT EXISTS vedette CHARACTER SET latin1;\n\
                     CREATE USER IF NOT EXISTS vedette IDENTIFIED BY '{PASSWORD}';\n\
                     GRANT SELECT, INSERT, DELETE, CREATE{more} ON vedette.* TO vedette;\n"
                );
                fs::write(database.path("start.sql"), text).unwrap();
                let mut command = program("usr/bin/mariadb-install-db");
                command.args([
                    "--no-defaults",
                    "--auth-root-authentication-method=normal",
                    "--skip-name-resolve",
                ]);
                command.arg("--skip-test-db").arg(option("basedir", external("databases").join("usr")));
                command.arg(option("datadir", data));
                command
            }
        };
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        database
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn start(&mut self) {
        let port = self.port.number().to_string();
        let (cert, key) = (self.certs.dir().join("node.crt"), self.certs.dir().join("node.key"));
        // PostgreSQL refuses a key that others can read.
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        let command = match self.kind {
            Kind::Sqlite => return,
            Kind::Postgres => {
                let mut command = program("usr/lib/postgresql/15/bin/postgres");
                command.arg("-D").arg(self.path("data")).args([
                    "-F",
                    "-l",
                    "-h",
                    "127.0.0.1",
                    "-k",
                    "",
                    "-p",
                    &port,
                ]);
                command.arg("-c").arg(format!("ssl_cert_file={}", cert.display()));
                command.arg("-c").arg(format!("ssl_key_file={}", key.display()));
                command
            }
            Kind::MariaDb => {
                let mut command = program("usr/sbin/mariadbd");
                command.args([
                    "--no-defaults",
                    "--bind-address=127.0.0.1",
                    "--skip-name-resolve",
                    "--port",
                    &port,
                ]);
                for (name, path) in [
                    ("basedir", external("databases").join("usr")),
                    ("datadir", self.path("data")),
                    ("socket", self.path("socket")),
                    ("init-file", self.path("start.sql")),
                    ("ssl-cert", cert),
                    ("ssl-key", key),
                ] {
                    command.arg(option(name, path));
                }
                command
            }
        };
        self.server = Some(Process::spawn("the database", command, self.folder.path()));
    }

    pub(crate) fn stop(&mut self) {
        // After SIGTERM, PostgreSQL would wait for its clients.
        let signal = if self.kind == Kind::Postgres { Signal::INT } else { Signal::TERM };
        if let Some(mut server) = self.server.take() {
            server.signal(signal);
            server.wait();
        }
    }

    pub(crate) fn place(&self, options: &str) -> HistoryPlace {
        let port = self.port.number();
        let url = match self.kind {
            Kind::Sqlite => return HistoryPlace::Sqlite(self.path("history")),
            Kind::Postgres => format!("postgres://vedette:{ENCODED}@127.0.0.1:{port}/postgres{options}"),
            Kind::MariaDb => format!("mysql://vedette:{ENCODED}@127.0.0.1:{port}/vedette{options}"),
        };
        HistoryPlace::Server(DatabaseUrl::parse(&url).unwrap())
    }

    /// Runs a statement. Returns its rows, with `|` between the columns and `-` for NULL.
    pub(crate) fn query(&self, statement: &str) -> sqlx::Result<Vec<String>> {
        let url = match self.place("?sslmode=disable") {
            HistoryPlace::Server(url) => url.with_password().to_string(),
            HistoryPlace::Sqlite(path) | HistoryPlace::UrlFile(path) => {
                format!("sqlite://{}", path.display())
            }
        };
        sqlx::any::install_default_drivers();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let rows = runtime.block_on(async {
            let mut connection = AnyConnection::connect(&url).await?;
            let rows = sqlx::query(AssertSqlSafe(statement.to_owned())).fetch_all(&mut connection).await;
            connection.close().await.and(rows)
        })?;
        let cell = |row: &AnyRow, index| {
            let number = |_| row.get::<Option<i64>, _>(index).map(|number| number.to_string());
            row.try_get(index).unwrap_or_else(number).unwrap_or_else(|| "-".to_owned())
        };
        let line = |row: &AnyRow| (0..row.len()).map(|index| cell(row, index)).collect::<Vec<_>>().join("|");
        Ok(rows.iter().map(line).collect())
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // After a kill the server would leave shared memory behind.
        self.stop();
    }
}

fn option(name: &str, path: PathBuf) -> String {
    format!("--{name}={}", path.display())
}

/// The command for a database program. These programs refuse to run as root, so a user namespace maps root to user
/// 1000.
pub(crate) fn program(path: &str) -> Command {
    let folder = external("databases");
    let mut command = Command::new("unshare");
    command.args(["--map-user=1000", "--map-group=1000"]).arg(folder.join(path));
    let libraries = fs::read_dir(folder.join("usr/lib")).unwrap().flatten().map(|entry| entry.path());
    let libraries = libraries.filter(|path| path.to_string_lossy().ends_with("-linux-gnu"));
    command.env("LD_LIBRARY_PATH", libraries.last().unwrap());
    command
}
