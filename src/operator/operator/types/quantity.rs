//! Amounts of memory, CPU and storage, as Kubernetes writes them.

use serde::{Deserialize, Deserializer, Serialize};

/// The suffixes of a quantity and their factors.
const SUFFIXES: [(&str, f64); 13] = [
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("m", 0.001),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("E", 1e18),
    ("", 1.0),
];

/// An amount such as `500m`, `2Gi` or `4`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Quantity(pub String);

impl Quantity {
    /// The amount in whole units (bytes, for memory). `None` if the text isn't a quantity.
    #[must_use]
    pub fn units(&self) -> Option<u64> {
        self.amount().map(|amount| amount as u64)
    }

    pub(crate) fn amount(&self) -> Option<f64> {
        let (number, factor) =
            SUFFIXES.iter().find_map(|(suffix, factor)| Some((self.0.strip_suffix(suffix)?, factor)))?;
        let amount = number.parse::<f64>().ok()? * factor;
        (0.0..9e18).contains(&amount).then_some(amount)
    }
}

/// Numbers are valid, too: `cpu: 2`.
impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Written {
            Number(serde_json::Number),
            Text(String),
        }
        Ok(Self(match Written::deserialize(deserializer)? {
            Written::Number(number) => number.to_string(),
            Written::Text(text) => text,
        }))
    }
}

#[cfg(test)]
impl schemars::JsonSchema for Quantity {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Quantity".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "anyOf": [{"type": "integer"}, {"type": "string"}],
            "x-kubernetes-int-or-string": true,
            // Limits the cost of the rules that compare quantities.
            "maxLength": 32,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_suffixes_are_understood() {
        for (text, units) in [
            ("2Gi", Some(2 << 30)),
            ("512Mi", Some(512 << 20)),
            ("1.5Gi", Some(3 << 29)),
            ("100M", Some(100_000_000)),
            ("1e3", Some(1000)),
            ("7", Some(7)),
            ("1500m", Some(1)),
            ("", None),
            ("much", None),
            ("-1", None),
        ] {
            assert_eq!(Quantity(text.to_owned()).units(), units, "{text}");
        }
        assert_eq!(serde_json::from_str::<Quantity>("3").unwrap(), Quantity("3".to_owned()));
    }
}
