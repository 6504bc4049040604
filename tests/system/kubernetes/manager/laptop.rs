//! `kubectl vedette ui`, with a kubeconfig as people have it, against the real operator.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::thread;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::api::{ok, refused};
use crate::k8s::manager::{Manager, editor, person};
use crate::k8s::site::{NAMESPACE, Site};
use crate::support::{Host, Port, eventually, external, poll};

const GROUP: &str = "namespaces/shop/groups/cache";

/// An HTTP proxy that leads each tunnel to `target`. It ends with the test's process.
fn tunnel(host: &Host, target: String) -> u16 {
    let listener = host.run(|| TcpListener::bind("127.0.0.1:0")).unwrap();
    let (port, host) = (listener.local_addr().unwrap().port(), host.clone());
    let copy = |mut from: TcpStream, mut to: TcpStream| {
        thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(std::net::Shutdown::Both)));
    };
    thread::spawn(move || {
        host.enter();
        for mut client in listener.incoming().map(Result::unwrap) {
            let head: Vec<String> = BufReader::new(&client)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let Ok(server) = TcpStream::connect(&target) else { continue };
            if head.first().is_some_and(|line| line.starts_with("CONNECT api.example.org:443 ")) {
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
                copy(client.try_clone().unwrap(), server.try_clone().unwrap());
                copy(server, client);
            }
        }
    });
    port
}

/// The user's plugin prints the file `credential`. Each token seems to expire at once, so it runs for each request.
fn write_login(dir: &Path, context: &str, token: Option<&str>) {
    let version = "client.authentication.k8s.io/v1";
    let script =
        format!("grep token {}/credential || {{ echo 'Run corp login' >&2; false; }}", dir.display());
    let plugin = json!({"apiVersion": version, "command": "sh", "args": ["-c", script], "interactiveMode": "Never", "env": [{"name": "KEY", "value": "s3cret"}]});
    let login = json!({"current-context": context, "users": [{"name": "ada", "user": {"exec": plugin}}]});
    let status = json!({"token": token, "expirationTimestamp": "2020-01-01T00:00:00Z"});
    let credential =
        token.map(|_| json!({"apiVersion": version, "kind": "ExecCredential", "status": status}));
    fs::write(dir.join("credential"), json!(credential).to_string()).unwrap();
    fs::write(dir.join("login"), login.to_string()).unwrap();
}

/// Writes a login of `auth-provider: oidc` whose token has expired. Its issuer gives out `token`.
fn write_oidc_login(host: &Host, dir: &Path, token: &str) {
    let listener = host.run(|| TcpListener::bind("127.0.0.1:0").unwrap());
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let answer = json!({"token_endpoint": issuer, "access_token": "any", "id_token": token, "refresh_token": "second"}).to_string();
    thread::spawn(move || {
        for mut client in listener.incoming().map(Result::unwrap) {
            BufReader::new(&client).read_line(&mut String::new()).unwrap();
            write!(
                client,
                "HTTP/1.0 200 OK\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{answer}",
                answer.len()
            )
            .unwrap();
            let _ = io::copy(&mut client, &mut io::sink());
        }
    });
    // The middle part is {"exp":1}.
    let config = json!({"idp-issuer-url": issuer, "client-id": "kubectl", "id-token": "e30.eyJleHAiOjF9.x", "refresh-token": "first"});
    let user = json!({"name": "ada", "user": {"auth-provider": {"name": "oidc", "config": config}}});
    fs::write(dir.join("login"), json!({"current-context": "another", "users": [user]}).to_string()).unwrap();
}

/// Starts the plugin through kubectl. The API server has a name and is behind a proxy, and the kubeconfig has two files.
fn start(site: &Site, dir: &Path) -> Manager {
    let host = site.plane.place().unwrap();
    let proxy = tunnel(host, site.plane.address().trim_start_matches("https://").to_owned());
    let cluster = json!({
        "server": "https://api.example.org", "tls-server-name": host.address(),
        "certificate-authority": site.plane.authority(), "proxy-url": format!("http://127.0.0.1:{proxy}"),
    });
    let context =
        json!({"name": "work", "context": {"cluster": "work", "user": "ada", "namespace": NAMESPACE}});
    let clusters = json!({"current-context": "", "clusters": [{"name": "work", "cluster": cluster}], "contexts": [context]});
    fs::write(dir.join("clusters"), clusters.to_string()).unwrap();
    write_login(dir, "work", Some("expired"));
    symlink(env!("CARGO_BIN_EXE_vedette"), dir.join("kubectl-vedette")).unwrap();
    let browser = dir.join("browser");
    fs::write(&browser, "#!/bin/sh\ncd \"$(dirname \"$0\")\" && echo \"$@\" > new && mv new opened\n")
        .unwrap();
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o755)).unwrap();

    let port = Port::reserve();
    let mut command = Command::new(external("kubernetes").join("kubectl"));
    command.args(["vedette", "-n", "blog", "ui", "--port", &port.number().to_string()]);
    command.arg(format!("--operator={}:9355", host.address()));
    command.env(
        "KUBECONFIG",
        ["clusters", "missing", "login"].map(|name| dir.join(name).display().to_string()).join(":"),
    );
    command.env(
        "PATH",
        format!("{}:{}:{}", dir.display(), external("kubernetes").display(), std::env::var("PATH").unwrap()),
    );
    command.env("BROWSER", browser).env("TMPDIR", dir);
    Manager::spawn(Some(host), command, port)
}

#[test]
fn the_plugin_serves_its_user_alone_and_the_operator_does_what_it_asks() {
    let (site, dir) = (Site::new(8), TempDir::new().unwrap());
    site.apply("cache", json!({"replicas": 2})).unwrap();
    let manager = start(&site, dir.path());

    let opened = poll("the browser is started", || fs::read_to_string(dir.path().join("opened")));
    let page = fs::read_to_string(opened.trim()).unwrap();
    let key = &page.split_once("/#key=").unwrap().1[..40];
    assert_eq!(fs::metadata(opened.trim()).unwrap().permissions().mode() & 0o077, 0);
    assert!(
        fs::read_to_string(manager.dir().join("out.txt"))
            .unwrap()
            .contains(&format!("{}/#key={key}", manager.url()))
    );
    assert!(!opened.contains(key), "each user can read the arguments");

    let token = person(site.admin(), NAMESPACE, "ada", &editor());
    for wrong in ["", "0", &token] {
        refused(manager.get(wrong, "groups"), 401, "lacks the key");
    }
    let rebound = format!("Host: other.example\r\nAuthorization: Bearer {key}\r\n");
    refused(manager.send("GET /api/v1/groups", &rebound, ""), 421, "'other.example'");
    let port: u16 = manager.url().rsplit(':').next().unwrap().parse().unwrap();
    assert!(site.client().run(|| TcpStream::connect((site.plane.place().unwrap().address(), port))).is_err());

    refused(manager.get(key, "session"), 503, "log in again");
    write_login(dir.path(), "work", None);
    let (_, problem) = manager.get(key, "session");
    assert!(
        problem["detail"].as_str().unwrap().ends_with("the kubeconfig has failed: Run corp login."),
        "{problem}"
    );
    write_login(dir.path(), "another", Some(&token));
    let session = poll("the new login is read", || {
        Some(manager.get(key, "session")).filter(|(status, _)| *status == 200).ok_or(())
    })
    .1;
    assert_eq!(
        [&session["user"], &session["context"], &session["namespace"]],
        ["system:serviceaccount:shop:ada", "work", "blog"]
    );

    write_login(dir.path(), "work", None);
    write_oidc_login(site.plane.place().unwrap(), dir.path(), &token);
    eventually("the expired token is renewed", || {
        manager.get(key, "session").0 == 200
            && fs::read_to_string(dir.path().join("login")).unwrap().contains("refresh-token: second")
    });

    site.wait_until_ready("cache");
    eventually("the daemons and the operator have their say", || {
        let [fleet, usage] = ["fleet", "usage"].map(|part| ok(manager.get(key, &format!("{GROUP}/{part}"))));
        fleet["details"]["group"] == "cache" && usage["samples"][0]["memory"].as_u64() > Some(0)
    });
    the_requests_are_carried_out(&site, &manager, key);

    let state = || ok(manager.get(key, "groups"))["groups"][0]["state"].take();
    site.operator.stop_during(|| {
        eventually("the old status no longer counts", || state() == "Unknown");
        assert_eq!(ok(manager.get(key, GROUP))["answers"][2]["headline"], "Look at the operator");
    });
    eventually("the next operator is found", || state() == "Ready");
    super::load::check(&site);
}

fn the_requests_are_carried_out(site: &Site, manager: &Manager, key: &str) {
    let writers = site.writers("cache");
    writers.wait_for_writes();
    let ask = |action: &str, instance: Option<&str>| -> (u16, Value) {
        let revision = ok(manager.get(key, GROUP))["row"]["revision"].take();
        manager.post(
            key,
            &format!("{GROUP}/changes"),
            &json!({"action": action, "instance": instance, "revision": revision}),
        )
    };
    let old = site.primary("cache").unwrap();
    ok(ask("switchover", Some(&old)));
    eventually("the role has moved", || {
        ok(manager.get(key, GROUP))["row"]["primary"].as_str().is_some_and(|new| new != old)
    });
    site.wait_until_ready("cache");
    refused(ask("switchover", Some(&old)), 409, &format!("', not '{old}'"));

    let pods = site.pods("cache");
    ok(ask("replace", Some(&old)));
    eventually("only that Pod is new", || {
        let new: Vec<_> = site.pods("cache").into_iter().filter(|pod| !pods.contains(pod)).collect();
        new.len() == 1 && new[0].0 == old
    });
    site.wait_until_ready("cache");
    writers.end(site, "cache");

    let password = || ok(manager.get(key, &format!("{GROUP}/password")))["password"].take();
    let first = password();
    assert_eq!(first, site.password("cache"));
    ok(ask("new-password", None));
    eventually("the new password works", || password() != first && site.try_connect("cache", &old).is_ok());
}
