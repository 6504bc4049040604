//! Proves to the operator that a caller has read the Secret with a group's password. The operator's port has no TLS, so
//! it gets neither the password nor the caller's token.

use serde_json::Value;

use crate::operator::render;
use crate::operator::types::RedisGroup;
use crate::protocol::signature;

/// The header with a proof. The proxy of the API server would remove `Authorization`, and log a query.
pub(crate) const PROOF: &str = "x-vedette-proof";
/// A proof is valid this many milliseconds before and after its time, because clocks differ.
const VALID_FOR: u64 = 60_000;

/// The name of the Secret with the password of the default user, and its key. It also exists without `auth.enabled`.
pub(crate) fn password_place(group: &RedisGroup) -> (String, &str) {
    let (auth, usual) = (&group.spec.auth, format!("{}-auth", group.name()));
    // The user's own Secret can have the usual name. The operator then leaves it as it is.
    let key = auth.secret_key.as_deref().filter(|_| auth.secret_name.as_ref() == Some(&usual));
    (usual, key.unwrap_or("password"))
}

/// What only a reader of that Secret knows.
#[derive(Clone)]
pub(crate) struct SecretKey {
    pub(in crate::operator) password: String,
    /// It has the random uid of the Secret, so neither the port nor a proof helps to guess a weak password.
    key: String,
}

impl SecretKey {
    /// `None` if the Secret has no password.
    pub(crate) fn of(group: &RedisGroup, secret: &Value) -> Option<Self> {
        let password = render::text(secret, password_place(group).1)?;
        Some(Self {
            key: format!("{} {} {password}", secret["metadata"]["uid"].as_str()?, group.uid()),
            password,
        })
    }

    /// The proof for the slow log of one instance.
    ///
    /// `recipient` is the namespace of a Pod that was found by the operator's label. Any namespace can have such a Pod,
    /// and the real operator must not accept what that Pod has got. It is empty for a configured address.
    pub(crate) fn prove(&self, instance: &str, recipient: &str, now: i64) -> String {
        signature::sign(&self.key, &subject(instance, recipient), &now.to_string())
    }

    /// Whether the operator that runs in `namespace` accepts a proof.
    pub(in crate::operator) fn accepts(
        &self,
        proof: &str,
        instance: &str,
        namespace: &str,
        now: i64,
    ) -> bool {
        let signed = |recipient| signature::verify(&self.key, &subject(instance, recipient), proof);
        let at = signed(namespace).or_else(|| signed("")).and_then(|at| at.parse::<i64>().ok());
        at.is_some_and(|at| at.abs_diff(now) <= VALID_FOR)
    }
}

fn subject(instance: &str, recipient: &str) -> String {
    format!("slowlog {recipient} {instance}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_proof_is_valid_for_one_secret_one_instance_one_operator_and_one_minute() {
        let key = |uid: &str, password: &str| {
            SecretKey::of(
                &RedisGroup::default(),
                &json!({"metadata": {"uid": uid}, "data": {"password": password}}),
            )
        };
        let own = key("1", "YQ==").unwrap();
        let accepts = |proof: &str| own.accepts(proof, "cache-0", "ops", 100_000);
        assert!(accepts(&own.prove("cache-0", "ops", 40_000)) && accepts(&own.prove("cache-0", "", 160_000)));
        for wrong in [
            String::new(),
            own.prove("cache-1", "ops", 100_000),
            own.prove("cache-0", "blog", 100_000),
            own.prove("cache-0", "ops", 39_999),
            own.prove("cache-0", "ops", 160_001),
            own.prove("cache-0", "ops", 1).replacen("1,", "100000,", 1),
            key("2", "YQ==").unwrap().prove("cache-0", "ops", 100_000),
            key("1", "Yg==").unwrap().prove("cache-0", "ops", 100_000),
        ] {
            assert!(!accepts(&wrong), "{wrong}");
        }
        assert!(key("1", "").is_none());
    }
}
