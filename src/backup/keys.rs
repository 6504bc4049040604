//! The keys of age. No message repeats a key that may be a private one.

use std::path::Path;

use age::{pq, x25519};

use super::Error;
use crate::files::{self, LARGEST_SECRET, text};

/// Most public keys of one snapshot.
const MOST_RECIPIENTS: usize = 64;
const KEY_ADVICE: &str = "give the line 'age1...' that 'age-keygen -y FILE' prints";

/// The public keys that a snapshot is encrypted to. Empty: it isn't encrypted.
#[derive(Clone, Debug, Default)]
pub struct Recipients(Vec<String>);

impl Recipients {
    /// A value may be the text of a recipients file, as `age -R` reads it: a key on each line, with empty lines and
    /// comment lines. Outside comments, commas separate keys, too.
    pub fn parse(values: &[String]) -> Result<Self, Error> {
        let mut keys = Vec::new();
        for value in values {
            for part in without_comments(value).split(',') {
                let before = keys.len();
                let lines = part.lines().map(text::trim).filter(|line| !line.is_empty());
                keys.extend(lines.map(str::to_ascii_lowercase));
                // An empty value comes from a command that has failed. It must not turn encryption off, or drop a key.
                if keys.len() == before {
                    return Err(Error::Usage(format!(
                        "key {} of --encrypt-to is empty or only a comment; {KEY_ADVICE}",
                        before + 1
                    )));
                }
            }
        }
        if keys.len() > MOST_RECIPIENTS {
            return Err(Error::Usage(format!("--encrypt-to takes at most {MOST_RECIPIENTS} keys")));
        }
        let recipients = Self(keys);
        recipients.encryptor()?;
        Ok(recipients)
    }

    pub fn names(&self) -> &[String] {
        &self.0
    }

    /// Each one has a new key for its file.
    pub(super) fn encryptor(&self) -> Result<Option<age::Encryptor>, Error> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let keys: Vec<_> = self.0.iter().zip(1..).map(recipient).collect::<Result<_, _>>()?;
        let encryptor = age::Encryptor::with_recipients(keys.iter().map(AsRef::as_ref));
        encryptor
            .map(Some)
            .map_err(|error| Error::Usage(format!("the keys of --encrypt-to can't be used: {error}")))
    }
}

fn without_comments(value: &str) -> String {
    let lines = value.split(['\n', '\r']).filter(|line| !text::trim(line).starts_with('#'));
    Vec::from_iter(lines).join("\n")
}

fn recipient((key, number): (&String, usize)) -> Result<Box<dyn age::Recipient>, Error> {
    #[expect(deprecated, reason = "age-keygen makes such keys by default")]
    if let Ok(key) = key.parse::<x25519::Recipient>() {
        return Ok(Box::new(key));
    }
    if let Ok(key) = key.parse::<pq::Recipient>() {
        return Ok(Box::new(key));
    }
    let is_plain = key.starts_with("age1") && key.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let shown = if is_plain { format!(", '{key}',") } else { String::new() };
    let what = if key.contains("secret-key") { "a private key" } else { "no public key of age" };
    Err(Error::Usage(format!("key {number} of --encrypt-to{shown} is {what}; {KEY_ADVICE}")))
}

/// The private keys of one file, by their public keys.
#[derive(Default)]
pub struct Identities {
    /// The file, for messages. `None` if none was given.
    file: Option<String>,
    keys: Vec<(String, Box<dyn age::Identity + Send + Sync>)>,
}

impl Identities {
    /// A new key that is saved nowhere.
    pub fn generate() -> (Self, Recipients) {
        let key = pq::Identity::generate();
        let public = key.to_public().to_string();
        (Self { file: None, keys: vec![(public.clone(), Box::new(key))] }, Recipients(vec![public]))
    }

    /// Without a file there are no keys.
    pub fn read(path: Option<&Path>) -> Result<Self, Error> {
        let Some(path) = path else { return Ok(Self::default()) };
        let file = path.display().to_string();
        if file.to_ascii_uppercase().contains("AGE-SECRET-KEY-") {
            return Err(Error::Usage("--identity takes the name of a file, not the key itself".to_owned()));
        }
        let unusable =
            |why: String| Error::Usage(format!("failed to read the identity file '{file}': {why}"));
        let bytes =
            files::read_file_or_pipe(path, LARGEST_SECRET).map_err(|error| unusable(error.to_string()))?;
        Ok(Self { keys: Self::parse(&bytes).map_err(unusable)?.keys, file: Some(file) })
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        let decoded = text::decode(bytes).map_err(|error| error.to_string())?;
        let mut found = Self::default();
        for (line, number) in String::from_utf8_lossy(&decoded).lines().map(text::trim).zip(1..) {
            if let Ok(key) = line.parse::<x25519::Identity>() {
                found.keys.push((key.to_public().to_string(), Box::new(key)));
            } else if let Ok(key) = line.parse::<pq::Identity>() {
                found.keys.push((key.to_public().to_string(), Box::new(key)));
            } else if line.starts_with("age-encryption.org") || line.starts_with("-----BEGIN AGE") {
                return Err("it is encrypted; use --identity <(age -d FILE)".to_owned());
            } else if !line.is_empty() && !line.starts_with('#') {
                return Err(format!(
                    "line {number} is no private key of age, which begins with AGE-SECRET-KEY-"
                ));
            }
        }
        if found.keys.is_empty() { Err("it has no key".to_owned()) } else { Ok(found) }
    }

    /// Whether what is encrypted to these public keys can be decrypted.
    pub(super) fn open(&self, recipients: &[String]) -> bool {
        recipients.is_empty() || self.keys.iter().any(|(public, _)| recipients.contains(public))
    }

    /// Fails unless they [open](Self::open) it.
    pub fn check(&self, what: &str, recipients: &[String]) -> Result<(), Error> {
        if self.open(recipients) {
            return Ok(());
        }
        // A post-quantum key has 2,000 letters.
        let short: Vec<String> =
            recipients.iter().take(3).map(|key| key.chars().take(62).collect()).collect();
        Err(self.mismatch(&format!("{what} is encrypted to {}", short.join(", "))))
    }

    /// The error for something that none of the keys opens. `start` says what that is.
    pub(super) fn mismatch(&self, start: &str) -> Error {
        match &self.file {
            None => Error::Usage(format!("{start}; name the file with the private key in --identity")),
            Some(file) => Error::Failed(format!("{start}, but the identity file '{file}' has another key")),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &dyn age::Identity> {
        self.keys.iter().map(|(_, key)| key.as_ref() as &dyn age::Identity)
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "age-keygen makes such keys by default")]
pub(super) mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;

    pub(crate) fn pair() -> (Recipients, Identities) {
        let key = x25519::Identity::generate();
        let identities = Identities::parse(key.to_string().expose_secret().as_bytes()).unwrap();
        (Recipients::parse(&[key.to_public().to_string()]).unwrap(), identities)
    }

    #[test]
    fn a_private_key_is_never_repeated() {
        let secret = x25519::Identity::generate().to_string().expose_secret().to_owned();
        let errors = [
            Recipients::parse(std::slice::from_ref(&secret)).unwrap_err().to_string(),
            Recipients::parse(&[format!("age1x {secret}")]).unwrap_err().to_string(),
            Identities::read(Some(Path::new(&secret))).err().unwrap().to_string(),
            Identities::parse(format!("# a key\n{secret}x").as_bytes()).err().unwrap(),
        ];
        for error in &errors {
            assert!(!error.to_uppercase().contains(&secret[20..40]), "{error}");
        }
        assert!(errors[0].contains("a private key") && errors[3].contains("line 2"), "{errors:?}");
    }

    #[test]
    fn one_value_may_have_several_keys_but_not_none() {
        let keys = [pair(), pair()].map(|(public, _)| public.names()[0].clone());
        assert_eq!(Recipients::parse(&[keys.join("\r\n") + "\n\n"]).unwrap().names(), keys);
        assert!(
            Recipients::parse(&["\n".to_owned()]).is_err() && Recipients::parse(&[String::new()]).is_err()
        );
    }

    #[test]
    fn a_file_from_windows_with_several_keys_is_read() {
        let (classic, quantum) = (x25519::Identity::generate(), pq::Identity::generate());
        let (one, two) = (classic.to_string(), quantum.to_string());
        let text = format!("\u{feff}# created\r\n{} \r\n\r\n{}", one.expose_secret(), two.expose_secret());
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let identities = Identities::parse(&bytes).unwrap();
        for public in [classic.to_public().to_string(), quantum.to_public().to_string()] {
            identities.check("it", Recipients::parse(&[public]).unwrap().names()).unwrap();
        }
        assert!(identities.check("it", pair().0.names()).is_err());
    }

    #[test]
    fn comments_are_skipped_but_never_turn_encryption_off() {
        let [ada, bob, eve] = [pair(), pair(), pair()].map(|(public, _)| public.names()[0].clone());
        for value in [
            format!("# Ada, on call\n{ada}\n\n  # Bob\n{bob}\n# revoked,{eve}"),
            format!("\u{feff}# team\r{ada}\r\n{bob}"),
            format!("{ada}, {bob}"),
            format!("{ada},\n{bob}"),
        ] {
            assert_eq!(Recipients::parse(&[value]).unwrap().names(), [&*ada, &*bob]);
        }
        for value in [format!("# {ada}"), format!("{ada},"), format!("{ada},# Bob,{bob}")] {
            assert!(Recipients::parse(&[eve.clone(), value.clone()]).is_err(), "{value}");
        }
    }
}
