//! Reads the JSON objects in a Lease's annotations key by key. An error names the place of the bad value.
//! Unknown keys are kept and written back.

use serde_json::{Map, Value};

use crate::types::lease::Error;

/// Limit for one annotation, in bytes. Kubernetes allows 256 KiB for all annotations of an object together.
pub(crate) const LONGEST_ANNOTATION: usize = 192 * 1024;
/// Limit for one string, in bytes.
pub(crate) const LONGEST_TEXT: usize = 512;

/// Keys of an object that this version doesn't know. They are written back unchanged.
pub type Rest = Map<String, Value>;

/// A JSON object from which the known keys are taken one by one.
pub(crate) struct Fields {
    place: String,
    map: Rest,
}

/// Parses the JSON text of an annotation.
pub(crate) fn json(place: &str, text: &str) -> Result<Value, Error> {
    if text.len() > LONGEST_ANNOTATION {
        return Err(Error::new(place, text, "is longer than 196608 bytes"));
    }
    serde_json::from_str(text).map_err(|_| Error::new(place, text, "is not valid JSON"))
}

/// The items of a list, each with its place, such as `vedette.dev/down[0]`.
pub(crate) fn items(place: &str, value: Value, most: usize) -> Result<Vec<(String, Value)>, Error> {
    let Value::Array(items) = value else {
        return Err(Error::new(place, &value.to_string(), "is not a list"));
    };
    if items.len() > most {
        return Err(Error::new(place, &items.len().to_string(), "items exceed the limit"));
    }
    Ok(items.into_iter().enumerate().map(|(at, item)| (format!("{place}[{at}]"), item)).collect())
}

/// A string of at most [`LONGEST_TEXT`] bytes.
pub(crate) fn text(place: &str, value: Value) -> Result<String, Error> {
    match value {
        Value::String(text) if text.len() <= LONGEST_TEXT => Ok(text),
        Value::String(text) => Err(Error::new(place, &text, "is longer than 512 bytes")),
        other @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_)) => {
            Err(Error::new(place, &other.to_string(), "is not a string"))
        }
    }
}

impl Fields {
    pub(crate) fn of(place: &str, value: Value) -> Result<Self, Error> {
        match value {
            Value::Object(map) => Ok(Self { place: place.to_owned(), map }),
            other
            @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_)) => {
                Err(Error::new(place, &other.to_string(), "is not an object"))
            }
        }
    }

    fn place(&self, key: &str) -> String {
        format!("{}: {key}", self.place)
    }

    /// Takes the value of an optional key, with its place.
    pub(crate) fn maybe(&mut self, key: &str) -> Option<(String, Value)> {
        let value = self.map.remove(key)?;
        Some((self.place(key), value))
    }

    fn need(&mut self, key: &str) -> Result<(String, Value), Error> {
        self.maybe(key).ok_or_else(|| Error::new(self.place(key), "", "is missing"))
    }

    pub(crate) fn text(&mut self, key: &str) -> Result<String, Error> {
        let (place, value) = self.need(key)?;
        text(&place, value)
    }

    pub(crate) fn number(&mut self, key: &str) -> Result<u64, Error> {
        let (place, value) = self.need(key)?;
        value.as_u64().ok_or_else(|| Error::new(place, &value.to_string(), "is not a whole number >= 0"))
    }

    /// Takes a string that must be one of the known values.
    pub(crate) fn word<T>(&mut self, key: &str, known: fn(&str) -> Option<T>) -> Result<T, Error> {
        let (place, value) = self.need(key)?;
        let word = text(&place, value)?;
        known(&word).ok_or_else(|| Error::new(place, &word, "is not a known value"))
    }

    /// Takes a list of at most `most` items. A missing key means an empty list.
    pub(crate) fn list(&mut self, key: &str, most: usize) -> Result<Vec<(String, Value)>, Error> {
        match self.maybe(key) {
            Some((place, value)) => items(&place, value, most),
            None => Ok(Vec::new()),
        }
    }

    pub(crate) fn texts<C: FromIterator<T>, T: From<String>>(
        &mut self,
        key: &str,
        most: usize,
    ) -> Result<C, Error> {
        self.list(key, most)?.into_iter().map(|(place, value)| text(&place, value).map(T::from)).collect()
    }

    /// The keys that were not taken.
    pub(crate) fn rest(self) -> Rest {
        self.map
    }
}
