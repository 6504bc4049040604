//! Runs the commands of deploy/compose.yaml. Each container is a network namespace with its address from the file,
//! and its volume is a folder. One more namespace is the Docker host, which maps the ports by NAT, as Docker does.

use std::collections::BTreeMap;

use serde_json::Value;

use super::init::Machine;
use crate::support::{Network, Process, eventually, poll};

struct Container {
    machine: Machine,
    service: Value,
    process: Option<Process>,
}

impl Container {
    fn address(&self) -> &str {
        self.service["networks"]["default"]["ipv4_address"].as_str().unwrap()
    }

    fn start(&mut self) {
        assert_eq!(self.service["entrypoint"], serde_json::json!(["sh", "-ec"]));
        let script = self.service["command"][0].as_str().unwrap();
        let has_volume = self.service["volumes"][0].as_str().is_some_and(|volume| volume.ends_with(":/data"));
        assert_eq!(has_volume, script.contains(".conf"), "{script}");
        assert!(!script.replace("$$", "").contains('$'), "Compose would replace a variable in {script}");
        let mut command = self.machine.shell(&script.replace("$$", "$"));
        let variables = self.service["environment"].as_object().into_iter().flatten();
        command.envs(variables.map(|(name, value)| (name, value.as_str().unwrap())));
        self.process = Some(self.machine.spawn(command));
        if let Some(check) = self.service["healthcheck"]["test"].as_array() {
            let words: Vec<_> = check[1..].iter().map(|word| word.as_str().unwrap()).collect();
            eventually("the container is healthy", || self.machine.run(&words.join(" ")).0 == 0);
        }
    }

    fn replication(&self) -> String {
        self.machine.run("redis-cli info replication").1
    }
}

#[test]
fn the_group_fails_over_and_its_page_acts_through_the_mapped_port() {
    let file: Value = serde_saphyr::from_str(include_str!("../../../deploy/compose.yaml")).unwrap();
    let services = file["services"].as_object().unwrap();
    let network = Network::new(services.len() + 1);
    let docker = Machine::new(network.host(services.len()));
    let gateway = file["networks"]["default"]["ipam"]["config"][0]["gateway"].as_str().unwrap();
    docker.ok(&format!(
        "ip addr add {gateway}/24 dev eth0; echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
         nft 'add table nat; add chain nat out {{ type nat hook output priority -100; }}'
         nft 'add chain nat post {{ type nat hook postrouting priority 100; }}'
         nft add rule nat post oifname eth0 snat to {gateway}"
    ));
    let mut containers = BTreeMap::new();
    for (index, (name, service)) in services.iter().enumerate() {
        let machine = Machine::new(network.host(index));
        let mut container = Container { machine, service: service.clone(), process: None };
        let address = container.address();
        container.machine.ok(&format!("ip addr add {address}/24 dev eth0"));
        for mapping in service["ports"].as_array().into_iter().flatten() {
            let ports =
                mapping.as_str().unwrap().strip_prefix("127.0.0.1:").expect("only loopback is mapped");
            let (outside, inside) = ports.split_once(':').unwrap();
            docker.ok(&format!(
                "nft add rule nat out ip daddr 127.0.0.1 tcp dport {outside} dnat to {address}:{inside}"
            ));
        }
        container.start();
        containers.insert(name.as_str(), container);
    }
    let wait_until_healthy = |daemon: &Container| {
        eventually("the daemon has seen both replicas linked", || {
            let replicas = daemon.machine.run("redis-cli -p 26379 sentinel replicas mymaster").1;
            replicas.matches("master-link-status\nok").count() == 2
        });
        poll("doctor has no finding", || match daemon.machine.run("vedette doctor") {
            (0, text) if text.contains(" 0 fail, 0 advice") => Ok(()),
            other => Err(other),
        });
    };
    wait_until_healthy(&containers["vedette-1"]);
    let curl = "curl -sS --noproxy '*' -w ' %{http_code}'";
    for port in 9355..=9357 {
        assert!(docker.ok(&format!("{curl} http://localhost:{port}/")).contains("<title>vedette</title>"));
    }

    assert_eq!(docker.ok("redis-cli set key first"), "OK\n");

    let tokens = containers["vedette-1"].machine.read("sentinel.conf.tokens");
    let token = tokens.split_whitespace().nth(1).unwrap();
    let post = |token: &str, at: &str, path: &str| {
        format!(
            "{curl} -X POST -H 'Authorization: Bearer {token}' -H 'If-Match: \"0\"' http://{at}:9355/api/v1/{path}"
        )
    };
    assert_eq!(docker.ok(&post(token, "localhost", "token-checks")), r#"{"name":"admin"} 200"#);
    assert!(docker.ok(&post("wrong", "localhost", "token-checks")).ends_with(" 401"));
    let switch = "groups/mymaster/switchovers";
    let refused = containers["redis-2"].machine.ok(&post(token, containers["vedette-1"].address(), switch));
    assert!(refused.ends_with(" 403") && refused.contains(containers["redis-2"].address()), "{refused}");
    assert_eq!(docker.ok(&post(token, "localhost", switch)), " 202");
    let leads = |server: &Container| server.replication().matches("state=online").count() == 2;
    let new = poll("another server leads", || {
        ["redis-2", "redis-3"].into_iter().find(|name| leads(&containers[name])).ok_or("none")
    });
    containers[new]
        .machine
        .ok("test \"$(printf 'set key value\\nwait 2 60000\\n' | redis-cli | tail -n 1)\" = 2");
    ["vedette-1", "vedette-2", "vedette-3"].iter().for_each(|name| {
        let primary = containers[new].address();
        let ask = "redis-cli -p 26379 sentinel get-master-addr-by-name mymaster";
        eventually("the daemon knows the new primary", || containers[name].machine.ok(ask).contains(primary));
    });

    // `docker compose restart`: the volumes keep the roles, the data and the token.
    containers.values_mut().rev().for_each(|container| container.process = None);
    containers.values_mut().for_each(Container::start);
    eventually("the same server leads", || leads(&containers[new]));
    wait_until_healthy(&containers["vedette-1"]);
    assert_eq!(containers["redis-1"].machine.ok("redis-cli get key"), "value\n");
    assert_eq!(containers["vedette-1"].machine.read("sentinel.conf.tokens"), tokens);

    containers.get_mut(new).unwrap().process = None;
    eventually("a replica is promoted and takes writes", || {
        let mut servers = containers.iter().filter(|(name, _)| name.starts_with("redis"));
        servers.any(|(_, server)| server.machine.run("redis-cli set key other").1 == "OK\n")
    });
    eventually("the published port leads to it", || docker.run("redis-cli getset key last").1 == "other\n");
}
