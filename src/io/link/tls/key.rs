//! Reads private keys. Supports encrypted ones in PKCS#8, and in OpenSSL's traditional format with
//! `Proc-Type: 4,ENCRYPTED`.

use std::path::Path;

use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockDecryptMut, KeyIvInit};
use md5::{Digest as _, Md5};
use pem::Pem;
use pkcs8::EncryptedPrivateKeyInfo;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer};

use crate::files::read_pem;

/// Length of the salt. It is the first part of the initialization vector.
const SALT: usize = 8;
const WRONG_PASSWORD: &str = "the password in the configuration doesn't decrypt it";

/// Reads the first private key of a PEM file. `pass` decrypts it, and is ignored if it isn't encrypted.
pub(super) fn load(path: &Path, pass: Option<&str>) -> Result<PrivateKeyDer<'static>, String> {
    let text = read_pem(path).map_err(|error| error.to_string())?;
    let sections = pem::parse_many(&text).unwrap_or_default();
    let key = sections.iter().find(|section| section.tag().ends_with("PRIVATE KEY"));
    let Some(key) = key.filter(|key| is_encrypted(key)) else {
        return PrivateKeyDer::from_pem_slice(&text).map_err(|error| error.to_string());
    };
    let Some(pass) = pass.filter(|pass| !pass.is_empty()) else {
        return Err("it is encrypted: set 'tls-key-file-pass' or 'tls-client-key-file-pass'".to_owned());
    };
    match key.tag() {
        "ENCRYPTED PRIVATE KEY" => decrypt_pkcs8(key.contents(), pass).map(PrivateKeyDer::Pkcs8),
        "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(PrivatePkcs1KeyDer::from(decrypt(key, pass)?))),
        "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(PrivateSec1KeyDer::from(decrypt(key, pass)?))),
        other => Err(format!("keys of the type '{other}' are not supported")),
    }
}

fn is_encrypted(key: &Pem) -> bool {
    let marked = key.headers().get("Proc-Type").is_some_and(|kind| kind.ends_with("ENCRYPTED"));
    marked || key.tag().starts_with("ENCRYPTED")
}

fn decrypt_pkcs8(der: &[u8], pass: &str) -> Result<PrivatePkcs8KeyDer<'static>, String> {
    use pkcs8::Error::EncryptedPrivateKey;
    use pkcs8::pkcs5::Error::DecryptFailed;

    let opened = EncryptedPrivateKeyInfo::try_from(der).and_then(|key| key.decrypt(pass));
    match opened {
        Ok(key) => Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec())),
        Err(EncryptedPrivateKey(DecryptFailed)) => Err(WRONG_PASSWORD.to_owned()),
        Err(error) => Err(format!(
            "it is encrypted with an algorithm that is not supported ({error}); 'openssl pkcs8 -topk8 -v2 aes-256-cbc' converts it"
        )),
    }
}

/// Decrypts a key in the traditional format.
fn decrypt(key: &Pem, pass: &str) -> Result<Vec<u8>, String> {
    let info = key.headers().get("DEK-Info").unwrap_or_default();
    let (cipher, vector) = info.split_once(',').unwrap_or((info, ""));
    let vector = from_hex(vector.trim()).ok_or("its header 'DEK-Info' is malformed")?;
    match cipher.trim() {
        "AES-128-CBC" => open::<Decryptor<aes::Aes128>>(key.contents(), pass, &vector, 16),
        "AES-192-CBC" => open::<Decryptor<aes::Aes192>>(key.contents(), pass, &vector, 24),
        "AES-256-CBC" => open::<Decryptor<aes::Aes256>>(key.contents(), pass, &vector, 32),
        "DES-EDE3-CBC" => open::<Decryptor<des::TdesEde3>>(key.contents(), pass, &vector, 24),
        other => Err(format!("it is encrypted with '{other}', which is not supported")),
    }
}

fn open<C: BlockDecryptMut + KeyIvInit>(
    contents: &[u8],
    pass: &str,
    vector: &[u8],
    length: usize,
) -> Result<Vec<u8>, String> {
    let salt = vector.get(..SALT).unwrap_or(vector);
    let key = derive(pass, salt, length);
    let cipher = C::new_from_slices(&key, vector).map_err(|_| "its header 'DEK-Info' is malformed")?;
    let mut text = contents.to_vec();
    let opened = cipher.decrypt_padded_mut::<Pkcs7>(&mut text).map_err(|_| WRONG_PASSWORD)?;
    Ok(opened.to_vec())
}

/// OpenSSL's `EVP_BytesToKey` with MD5 and one round.
fn derive(pass: &str, salt: &[u8], length: usize) -> Vec<u8> {
    let (mut key, mut last) = (Vec::new(), Vec::new());
    while key.len() < length {
        last = Md5::new().chain_update(&last).chain_update(pass).chain_update(salt).finalize().to_vec();
        key.extend_from_slice(&last);
    }
    key.truncate(length);
    key
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    digits.chunks(2).map(|pair| u8::try_from(pair.first()? * 16 + pair.get(1)?).ok()).collect()
}
