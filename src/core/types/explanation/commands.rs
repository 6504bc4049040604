//! The commands of remedies, written so that they work as pasted into a shell.

use std::fmt::Write as _;

use super::access::KubernetesNames;
use super::facts::{Facts, Node};
use crate::protocol::glob;

/// A text as one word for a shell. Characters that a terminal might interpret are written as escapes.
#[doc(hidden)]
pub fn shell_word(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.,:/@+".contains(letter);
    let is_visible = |letter: char| letter == ' ' || letter.is_ascii_graphic() || letter.is_alphanumeric();
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if text.chars().all(|letter| is_visible(letter) && letter != '\'') {
        return format!("'{text}'");
    }
    let mut word = String::from("$'");
    for byte in text.bytes() {
        if is_plain(byte.into()) {
            word.push(byte.into());
        } else {
            // Writing to a String can't fail.
            let _ = write!(word, "\\x{byte:02x}");
        }
    }
    word + "'"
}

fn joined(words: &[&str]) -> String {
    words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}

/// The host in `host:port`.
pub(super) fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host.trim_matches(['[', ']']))
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').map_or("6379", |(_, port)| port)
}

/// `redis-cli` with the options that name a node.
#[must_use]
pub fn redis_cli(address: &str) -> String {
    // A daemon without any connection doesn't know its own host.
    let host = Some(host(address)).filter(|host| !host.is_empty()).unwrap_or("localhost");
    match port(address) {
        "6379" => joined(&["redis-cli", "-h", host]),
        port => joined(&["redis-cli", "-h", host, "-p", port]),
    }
}

/// `redis-cli` for a daemon at this address.
#[must_use]
pub fn daemon_cli_at(address: &str) -> String {
    joined(&["redis-cli", "-h", host(address), "-p", port(address), "sentinel"])
}

/// Stops the commands after it, with a hint, if a variable is not set.
pub(super) fn needs(variable: &str, what: &str) -> String {
    format!(": \"${{{variable}:?export the {what}}}\"")
}

/// One command of the shell, so that it stops at the first error.
pub(super) fn chain(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().collect::<Vec<_>>().join(" &&\n")
}

impl Facts {
    /// `redis-cli` for a node or a daemon, followed by these words.
    fn cli(&self, address: &str, words: &[&str]) -> String {
        let files = self.access.tls.iter().flatten().flat_map(|(option, path)| [option.as_str(), path]);
        let tls = self.access.tls.as_ref().map(|_| "--tls");
        // Without `-e` an error reply has the exit status 0.
        let words: Vec<&str> =
            ["-e"].into_iter().chain(tls).chain(files).chain(words.iter().copied()).collect();
        format!("{} {}", redis_cli(address), joined(&words))
    }

    pub(super) fn node_login(&self) -> Option<String> {
        self.access.node_password.then(|| needs("REDISCLI_AUTH", "password of the data nodes"))
    }

    pub(super) fn daemon_login(&self) -> Option<String> {
        self.access.daemon_password.then(|| needs("REDISCLI_AUTH", "password of the daemons"))
    }

    /// The data nodes that are up.
    #[doc(hidden)]
    pub fn nodes_up(&self) -> Vec<&Node> {
        let all = std::iter::once(&self.primary).chain(self.replicas.iter().map(|replica| &replica.node));
        all.filter(|node| !node.down).collect()
    }

    /// Sends a command to one data node. Empty on Kubernetes, where its address is of no use outside the cluster.
    pub(super) fn on_node(&self, node: &Node, words: &[&str]) -> String {
        if self.access.kubernetes.is_some() {
            return String::new();
        }
        chain(self.node_login().into_iter().chain([self.cli(&node.address, words)]))
    }

    /// Changes these data nodes, and saves the change in the files of those that have one. Empty on Kubernetes, where the
    /// next Pod would lack the change.
    pub(crate) fn change_nodes(&self, nodes: &[&Node], words: &[&str]) -> String {
        if self.access.kubernetes.is_some() {
            return String::new();
        }
        let changes = nodes.iter().map(|node| self.cli(&node.address, words));
        chain(self.node_login().into_iter().chain(changes).chain(self.saves(nodes)))
    }

    /// Lets these nodes log in to a primary with their own `requirepass`. That is in no argument. The password of the
    /// person who runs this may be another one.
    pub(super) fn set_masterauth(&self, nodes: &[&Node]) -> String {
        let steps = nodes.iter().flat_map(|node| {
            let get = self.cli(&node.address, &["config", "get", "requirepass"]);
            let set = self.cli(&node.address, &["-x", "config", "set", "masterauth"]);
            [format!("setting=$({get})"), format!("printf %s \"${{setting#requirepass?}}\" | {set}")]
        });
        let steps = steps.chain(["unset setting".to_owned()]);
        chain(self.node_login().into_iter().chain(steps).chain(self.saves(nodes)))
    }

    /// The commands that save the settings of these nodes.
    fn saves(&self, nodes: &[&Node]) -> Vec<String> {
        let with_file = nodes.iter().filter(|node| node.server.config_file.as_deref() != Some(""));
        // CONFIG REWRITE would save the node's role, and the node would no longer start parked.
        if self.strict.is_some() {
            return Vec::new();
        }
        with_file.map(|node| self.cli(&node.address, &["config", "rewrite"])).collect()
    }

    /// The remedy that sets a directive on these data nodes: a sentence, and the command.
    #[doc(hidden)]
    pub fn set_on_nodes(&self, nodes: &[&Node], name: &str, value: &str) -> (String, String) {
        let place = match nodes {
            [node] => node.address.as_str(),
            _ => "each data node",
        };
        let text = match &self.access.kubernetes {
            None if self.strict.is_some() => {
                format!("Set {name} to {value} on {place}, and write it into the configuration file by hand:")
            }
            None => format!("Set {name} to {value} on {place}:"),
            Some(_) if self.primary.server.is_of_operator() => {
                format!("Set '{name}: {value}' in spec.config of the RedisGroup.")
            }
            Some(_) => {
                format!("Set '{name} {value}' in the redis.conf of the Pods, and replace them one by one.")
            }
        };
        (text, self.change_nodes(nodes, &["config", "set", name, value]))
    }

    /// Sets an option of the group on every daemon that is up. Empty for a group from a file that Kubernetes mounts.
    #[doc(hidden)]
    pub fn set_on_daemons(&self, option: &str, value: &str) -> String {
        if let Some(names) = &self.access.kubernetes {
            let annotation = format!("vedette.dev/{option}={value}");
            let annotate =
                |service| self.kubectl(&["annotate", "--overwrite", "service", service, &annotation]);
            return names.service.as_deref().map(annotate).unwrap_or_default();
        }
        chain(self.daemon_login().into_iter().chain(self.on_daemons(&[
            "sentinel",
            "set",
            &self.group,
            option,
            value,
        ])))
    }

    fn on_daemons(&self, words: &[&str]) -> Vec<String> {
        self.daemons
            .iter()
            .filter(|daemon| !daemon.down)
            .map(|daemon| self.cli(&daemon.address, words))
            .collect()
    }

    /// Gives every daemon the password of the data nodes. It is in no argument, where other users could read it.
    pub(super) fn set_password(&self) -> String {
        let sets = self.on_daemons(&["-x", "sentinel", "set", &self.group, "auth-pass"]);
        let sets = sets.into_iter().map(|set| format!("printf %s \"$NODE_PASSWORD\" | {set}"));
        let password = needs("NODE_PASSWORD", "password of the data nodes");
        chain([password].into_iter().chain(self.daemon_login()).chain(sets))
    }

    /// Orders a failover from a genuine Sentinel.
    pub(super) fn force_sentinel(&self) -> String {
        chain(
            self.daemon_login()
                .into_iter()
                .chain(self.on_daemons(&["sentinel", "failover", &self.group]).into_iter().take(1)),
        )
    }

    /// Makes genuine Sentinels forget what is gone. Each needs some seconds to find the others again.
    pub(super) fn reset_sentinels(&self) -> String {
        let pattern = glob::escape(&self.group);
        let resets = self.on_daemons(&["sentinel", "reset", &pattern]).join(" &&\nsleep 30 &&\n");
        chain(self.daemon_login().into_iter().chain([resets]))
    }

    /// The options of vedette that reach the daemon that reports.
    pub(super) fn daemon_options(&self) -> Vec<String> {
        let own = self.daemons.first().map_or("", |daemon| daemon.address.as_str());
        let at = if host(own).is_empty() { format!("localhost:{}", port(own)) } else { own.to_owned() };
        let files = self.access.tls.iter().flatten().filter(|(option, _)| *option != "--cacertdir");
        let files = files.flat_map(|(option, path)| [option.clone(), path.clone()]);
        ["--at".to_owned(), at].into_iter().chain(files).collect()
    }

    /// A command of vedette about the group, for the daemon that reports.
    pub(super) fn vedette(&self, command: &str, options: &[&str]) -> String {
        let reach = self.daemon_options();
        let mut words = match &self.access.kubernetes {
            Some(names) => vec!["kubectl", "vedette", "-n", &names.namespace, command],
            None => vec!["vedette", command],
        };
        let is_like_option = self.group.starts_with('-');
        words.extend((!is_like_option).then_some(self.group.as_str()));
        words.extend(options);
        if self.access.kubernetes.is_none() {
            words.extend(reach.iter().map(String::as_str));
        }
        words.extend(is_like_option.then_some(["--", &self.group]).into_iter().flatten());
        chain(self.daemon_login().into_iter().chain([joined(&words)]))
    }

    /// A command of kubectl in the group's namespace. Empty without Kubernetes.
    pub(super) fn kubectl(&self, words: &[&str]) -> String {
        let command = |names: &KubernetesNames| {
            format!("kubectl -n {} {}", shell_word(&names.namespace), joined(words))
        };
        self.access.kubernetes.as_ref().map(command).unwrap_or_default()
    }

    /// Shows why the Pod of a data node doesn't work. Empty without Kubernetes.
    pub(super) fn describe_pod(&self, node: &Node) -> String {
        match self.access.kubernetes.as_ref().and_then(|names| names.pods.get(&node.address)) {
            Some(pod) => self.kubectl(&["describe", "pod", pod]),
            None => self.kubectl(&["get", "pods"]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_stays_one_word_without_control_characters() {
        for (text, word) in [
            ("orders", "orders"),
            ("", "''"),
            ("a;touch x;$b", "'a;touch x;$b'"),
            ("größe", "'größe'"),
            ("it's", r"$'it\x27s'"),
            ("e\x1b[31m\n\u{a0}", r"$'e\x1b\x5b31m\x0a\xc2\xa0'"),
        ] {
            assert_eq!(shell_word(text), word);
        }
    }
}
