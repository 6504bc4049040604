//! Clients of object storages, from a URL and the environment.

mod profile;
pub(crate) mod transport;

use std::env;
use std::path::Path;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3, Checksum};
use object_store::azure::{AzureConfigKey as Azure, MicrosoftAzureBuilder};
use object_store::client::{DnsFuture, DnsResolver, HttpError, HttpErrorKind};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Google};
use object_store::{BackoffConfig, Certificate, ClientOptions, ObjectStore, RetryConfig};

use self::transport::Connector;
use super::Error;
use crate::dns;
use crate::files::text::trim;

/// Timeout for the beginning of an answer, and for each further piece.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// A request is repeated for so long. That is once if it gets no answer.
const RETRY_TIMEOUT: Duration = Duration::from_secs(100);
const ROLE_UNUSED: &str =
    "; AWS_ROLE_ARN counts only with AWS_WEB_IDENTITY_TOKEN_FILE and without AWS_ACCESS_KEY_ID";
const PROFILE_UNUSED: &str =
    "; AWS_PROFILE counts only without keys in the environment, and without --instance-credentials";
const AZURE_IDENTITY: &str = "; a workload identity needs AZURE_CLIENT_ID, AZURE_TENANT_ID and AZURE_FEDERATED_TOKEN_FILE, \
                              which a Pod gets by the label azure.workload.identity/use=true";

/// The connection to a bucket or a folder.
pub(super) struct Client {
    plain: Arc<dyn ObjectStore>,
    /// A bucket with Object Lock demands a checksum header, and some compatible servers refuse it.
    with_checksums: OnceLock<Arc<dyn ObjectStore>>,
    s3: Option<AmazonS3Builder>,
    /// Ends the message if the store is out of reach. It names a setting that may be the cause.
    pub(super) hint: &'static str,
}

impl Client {
    pub(super) fn new(objects: impl ObjectStore) -> Self {
        Self { plain: Arc::new(objects), with_checksums: OnceLock::new(), s3: None, hint: "" }
    }

    pub(super) fn of_s3(builder: AmazonS3Builder) -> object_store::Result<Self> {
        Ok(Self { s3: Some(builder.clone()), ..Self::new(builder.build()?) })
    }

    pub(super) fn objects(&self) -> &Arc<dyn ObjectStore> {
        self.with_checksums.get().unwrap_or(&self.plain)
    }

    /// Sends checksums from now on, if this refusal of a write demands them. Then the write should be repeated.
    pub(super) fn adapt_to(&self, error: &object_store::Error) -> bool {
        let text = cause(error).to_ascii_lowercase();
        let is_demanded =
            ["content-md5", "x-amz-checksum", "object lock"].iter().any(|word| text.contains(word));
        let builder = self.s3.clone().filter(|_| is_demanded);
        let built =
            builder.and_then(|builder| builder.with_checksum_algorithm(Checksum::SHA256).build().ok());
        built.map(|built| self.with_checksums.get_or_init(|| Arc::new(built))).is_some()
    }
}

/// What the user has allowed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Allowed {
    pub http: bool,
    /// Asking the cloud's metadata address for keys.
    pub instance_credentials: bool,
}

/// A client of one bucket. It opens no connection yet.
pub(super) fn connect(
    scheme: &str,
    bucket: &str,
    allowed: Allowed,
    added: &[(String, String)],
) -> Result<Client, Error> {
    let variables =
        env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    build(scheme, bucket, allowed, &variables.chain(added.iter().cloned()).collect::<Vec<_>>())
}

fn build(
    scheme: &str,
    bucket: &str,
    allowed: Allowed,
    variables: &[(String, String)],
) -> Result<Client, Error> {
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(500),
        max_backoff: Duration::from_secs(4),
        base: 4.0,
    };
    let retry = RetryConfig { backoff, max_retries: 7, retry_timeout: RETRY_TIMEOUT };
    let authority = variables.iter().find(|(name, path)| name == "VEDETTE_STORE_CA" && !path.is_empty());
    let authority = authority.map(|(_, path)| Path::new(path));
    let built: object_store::Result<Client> = match scheme {
        "s3" => {
            let given = Settings::read("AWS_", variables)?;
            let keys: [&[S3]; 4] = [
                &[S3::AccessKeyId, S3::SecretAccessKey],
                &[S3::WebIdentityTokenFile, S3::RoleArn],
                &[S3::ContainerCredentialsRelativeUri],
                &[S3::ContainerCredentialsFullUri, S3::ContainerAuthorizationTokenFile],
            ];
            let names = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE";
            // Half a pair of keys must not be completed from a profile.
            let uses_profile = given.need_keys(&keys, &S3::SkipSignature, allowed, names).is_err()
                && given.of(keys[0]).next().is_none();
            let added = if uses_profile { profile::variables(variables)? } else { Vec::new() };
            let variables = [variables, &added].concat();
            let given = Settings::read("AWS_", &variables)?;
            given.need_keys(&keys, &S3::SkipSignature, allowed, names)?;
            let hint = if given.has(&[S3::RoleArn]) && (given.has(keys[0]) || !given.has(keys[1])) {
                ROLE_UNUSED
            } else if !uses_profile && variables.iter().any(|(name, _)| name == "AWS_PROFILE") {
                PROFILE_UNUSED
            } else {
                ""
            };
            given.check_words(&[S3::Region, S3::DefaultRegion])?;
            let options = given.client(&[S3::Endpoint, S3::S3Endpoint], allowed, authority)?;
            let start = AmazonS3Builder::new()
                .with_client_options(options)
                .with_retry(retry)
                .with_http_connector(Connector);
            // Each server has DELETE, but not each has the request for several objects.
            let start = start.with_config(S3::DisableBulkDelete, "true");
            let builder = given.apply(start, AmazonS3Builder::with_config);
            Client::of_s3(builder.with_bucket_name(bucket)).map(|client| Client { hint, ..client })
        }
        "gs" => {
            let given = Settings::read("GOOGLE_", variables)?;
            let keys: [&[Google]; 4] = [
                &[Google::ServiceAccount],
                &[Google::ServiceAccountKey],
                &[Google::ApplicationCredentials],
                &[Google::BearerToken],
            ];
            let names = "GOOGLE_APPLICATION_CREDENTIALS or GOOGLE_SERVICE_ACCOUNT_KEY";
            given.need_keys(&keys, &Google::SkipSignature, allowed, names)?;
            // The library takes the first of these that is given.
            let key = [keys[3], keys[0], keys[1], keys[2]].into_iter().find_map(|key| given.of(key).next());
            key.map_or(Ok(()), check_google_key)?;
            let options = given.client(&[Google::BaseUrl], allowed, authority)?;
            let start = GoogleCloudStorageBuilder::new()
                .with_client_options(options)
                .with_retry(retry)
                .with_http_connector(Connector);
            let builder = given.apply(start, GoogleCloudStorageBuilder::with_config);
            builder.with_bucket_name(bucket).build().map(Client::new)
        }
        "az" => {
            let given = Settings::read("AZURE_", variables)?;
            let keys: [&[Azure]; 5] = [
                &[Azure::AccessKey],
                &[Azure::SasKey],
                &[Azure::Token],
                &[Azure::ClientId, Azure::AuthorityId, Azure::ClientSecret],
                &[Azure::ClientId, Azure::AuthorityId, Azure::FederatedTokenFile],
            ];
            let names = "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY";
            let hint = if keys.iter().any(|set| given.has(set)) { "" } else { AZURE_IDENTITY };
            let checked = given.need_keys(&keys, &Azure::SkipSignature, allowed, names);
            checked.map_err(|error| error.map(|text| text + hint))?;
            if !given.has(&[Azure::AccountName]) && !given.has(&[Azure::UseEmulator]) {
                let text = format!(
                    "the storage account of az://{bucket} is unknown: set AZURE_STORAGE_ACCOUNT_NAME"
                );
                return Err(Error::Usage(text));
            }
            given.check_words(&[Azure::AccountName])?;
            let options = given.client(&[Azure::Endpoint], allowed, authority)?;
            let start = MicrosoftAzureBuilder::new()
                .with_client_options(options)
                .with_retry(retry)
                .with_http_connector(Connector);
            let builder = given.apply(start, MicrosoftAzureBuilder::with_config);
            builder.with_container_name(bucket).build().map(|store| Client { hint, ..Client::new(store) })
        }
        _ => {
            return Err(Error::Usage(format!(
                "the store begins with {scheme}://, but must be a folder, s3://, gs:// or az://; the address of a \
                 server that is compatible with S3 belongs in AWS_ENDPOINT_URL"
            )));
        }
    };
    built.map_err(|error| {
        Error::Usage(format!("the settings for {scheme}://{bucket} are wrong: {}", cause(&error)))
    })
}

/// The library's errors name no variable, and repeat a key that stands in the place of a path.
fn check_google_key((name, value): (&str, &str)) -> Result<(), Error> {
    let wrong = |why: &str| Error::Usage(format!("{name} {why}"));
    let text = match name {
        "GOOGLE_BEARER_TOKEN" => return Ok(()),
        "GOOGLE_SERVICE_ACCOUNT_KEY" => value.to_owned(),
        _ => profile::read_text(value).map_err(|error| {
            wrong(&format!(
                "must be the path of a key file ({error}); its text belongs in GOOGLE_SERVICE_ACCOUNT_KEY"
            ))
        })?,
    };
    let key: serde_json::Value = serde_json::from_str(&text).map_err(|_| wrong("gives no key in JSON"))?;
    match key["type"].as_str() {
        None | Some("service_account" | "authorized_user") => Ok(()),
        Some(kind) => Err(wrong(&format!(
            "gives a key of the type '{kind}', which vedette can't use: on Google's machines and Pods, remove it and \
             add --instance-credentials; elsewhere set GOOGLE_SERVICE_ACCOUNT_KEY or GOOGLE_BEARER_TOKEN in its place"
        ))),
    }
}

/// The environment variables of one cloud, with the keys that they stand for.
struct Settings<'a, K>(Vec<(K, &'a str, &'a str)>);

impl<'a, K: FromStr + PartialEq + Copy> Settings<'a, K> {
    /// Values lose the blanks and line ends that Secrets and files often add. The library would panic on them.
    fn read(prefix: &str, variables: &'a [(String, String)]) -> Result<Self, Error> {
        let mut found = Vec::new();
        for (name, value) in variables.iter().filter(|(name, _)| name.starts_with(prefix)) {
            let (Ok(key), value) = (name.to_ascii_lowercase().parse(), trim(value)) else { continue };
            let is_document = value.starts_with('{') || value.starts_with("-----");
            if !is_document && value.contains(char::is_control) {
                return Err(Error::Usage(format!("{name} contains a line end or another control character")));
            }
            if !value.is_empty() {
                found.push((key, name.as_str(), value));
            }
        }
        Ok(Self(found))
    }

    fn of<'b>(&'b self, keys: &'b [K]) -> impl Iterator<Item = (&'a str, &'a str)> + 'b {
        self.0.iter().filter(|(key, ..)| keys.contains(key)).map(|(_, name, value)| (*name, *value))
    }

    fn has(&self, keys: &[K]) -> bool {
        keys.iter().all(|key| self.of(&[*key]).next().is_some())
    }

    /// Without keys the library would ask the metadata address, and elsewhere than in a cloud wait for it in vain.
    fn need_keys(&self, sets: &[&[K]], unsigned: &K, allowed: Allowed, names: &str) -> Result<(), Error> {
        let has_keys = sets.iter().any(|set| self.has(set));
        if has_keys || allowed.instance_credentials || self.of(&[*unsigned]).any(|(_, value)| value == "true")
        {
            return Ok(());
        }
        Err(Error::Usage(format!(
            "there are no keys for the store: set {names}, or add --instance-credentials to use the role of this \
             machine or Pod"
        )))
    }

    /// Checks values that become a part of a host name.
    fn check_words(&self, keys: &[K]) -> Result<(), Error> {
        let is_word =
            |value: &str| value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        match self.of(keys).find(|(_, value)| !is_word(value)) {
            Some((name, value)) => Err(Error::Usage(format!("{name} is '{value}', but must be one word"))),
            None => Ok(()),
        }
    }

    /// Checks the endpoints, and returns the options of the HTTP client.
    fn client(
        &self,
        endpoints: &[K],
        allowed: Allowed,
        authority: Option<&Path>,
    ) -> Result<ClientOptions, Error> {
        for (name, value) in self.of(endpoints) {
            // A login or a signature in the URL must not be repeated.
            if value.contains(['@', '?', '#']) {
                return Err(Error::Usage(format!(
                    "{name} must have no login and no query; keys have their own variables"
                )));
            }
            let url = value.parse::<http::Uri>().ok().filter(|_| url::Url::parse(value).is_ok());
            match url.as_ref().and_then(http::Uri::scheme_str) {
                Some("https") => {}
                Some("http") if allowed.http => {}
                Some("http") => {
                    return Err(Error::Usage(format!(
                        "{name} is '{value}', which has no TLS: use https://, or add --allow-http"
                    )));
                }
                Some(_) | None => {
                    return Err(Error::Usage(format!(
                        "{name} is '{value}', but must be a URL such as https://HOST:PORT"
                    )));
                }
            }
        }
        let options = ClientOptions::new()
            .with_allow_http(allowed.http)
            .with_timeout_disabled()
            .with_read_timeout(READ_TIMEOUT)
            .with_dns_resolver(Arc::new(Resolver));
        with_roots(options, authority)
    }

    fn apply<B>(&self, builder: B, set: fn(B, K, &'a str) -> B) -> B {
        self.0.iter().fold(builder, |builder, (key, _, value)| set(builder, *key, value))
    }
}

/// Adds the machine's CA certificates, or Mozilla's if it has none. The library would read them once for each client.
fn with_roots(options: ClientOptions, authority: Option<&Path>) -> Result<ClientOptions, Error> {
    let roots = [super::endpoint::public_roots()?, further_roots(authority)?].concat();
    let usable = roots.iter().filter(|root| rustls::RootCertStore::empty().add((*root).clone()).is_ok());
    let usable = usable.filter_map(|root| Certificate::from_der(root).ok());
    Ok(usable.fold(options.with_no_system_certificates(true), ClientOptions::with_root_certificate))
}

/// The CAs in the file that `VEDETTE_STORE_CA` names. A private store may still get its keys from a public service.
fn further_roots(authority: Option<&Path>) -> Result<Vec<rustls::pki_types::CertificateDer<'static>>, Error> {
    let Some(path) = authority else {
        return Ok(Vec::new());
    };
    let found = rustls_native_certs::load_certs_from_paths(Some(path), None).certs;
    if found.is_empty() {
        return Err(Error::Usage(format!(
            "VEDETTE_STORE_CA is '{}', where no certificate can be read",
            path.display()
        )));
    }
    Ok(found)
}

#[derive(Debug)]
struct Resolver;

impl DnsResolver for Resolver {
    fn resolve(&self, host: &str) -> DnsFuture {
        let host = host.to_owned();
        Box::pin(
            async move { Ok(dns::lookup(&host, 0).await?.iter().map(std::net::SocketAddr::ip).collect()) },
        )
    }
}

fn chain(error: &object_store::Error) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error as &(dyn std::error::Error + 'static)), |error| error.source())
}

/// Whether the store didn't answer, or refused the keys.
pub(super) fn is_out_of_reach(error: &object_store::Error) -> bool {
    // S3 refuses an archived object with the status of a wrong key.
    if cause(error).contains("InvalidObjectState") {
        return false;
    }
    let is_silence = |error: &HttpError| error.kind() != HttpErrorKind::Decode;
    matches!(
        error,
        object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. }
    ) || chain(error).filter_map(|error| error.downcast_ref()).any(is_silence)
        || ["401 Unauthorized", "403 Forbidden"].iter().any(|status| cause(error).contains(status))
}

/// The innermost error, which says what happened. That of a connection gets the server's address.
pub(super) fn cause(error: &object_store::Error) -> String {
    let Some(last) = chain(error).last() else { return String::new() };
    let text = shorten(&last.to_string());
    match origin_in(&error.to_string()) {
        Some(origin) if last.is::<std::io::Error>() => format!("{text} at {origin}"),
        _ => text,
    }
}

/// The scheme, host and port of the first URL in a text. Its other parts can have a token.
fn origin_in(text: &str) -> Option<String> {
    let mut urls = text.split_whitespace().filter_map(|word| url::Url::parse(word).ok());
    urls.find(|url| url.origin().is_tuple()).map(|url| url.origin().ascii_serialization())
}

/// Keeps only the code and the message of an error document. Its other parts repeat the request, with its token.
fn shorten(text: &str) -> String {
    let text = text.replace("Server returned non-2xx status code:", "the answer is");
    let element = |name: &str| {
        let content = text.split_once(&format!("<{name}>"))?.1;
        content.split(['<', '\n']).next().filter(|content| !content.is_empty())
    };
    let start = text.split(['<', '\n']).next().unwrap_or_default().trim_end_matches([':', ' ']);
    let parts: Vec<&str> = [Some(start), element("Code"), element("Message")].into_iter().flatten().collect();
    let quotes = ["&#34;", "&#39;", "&quot;", "&apos;"];
    quotes.iter().fold(parts.join(": "), |text, quote| text.replace(quote, "'")).chars().take(400).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No connection is opened.
    fn refusal(scheme: &str, variables: &[(&str, &str)]) -> Option<String> {
        let variables: Vec<_> =
            variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        build(scheme, "bucket", Allowed::default(), &variables).err().map(|error| error.to_string())
    }

    #[test]
    fn only_the_origin_of_a_request_is_shown() {
        let text =
            "Generic S3 error: Error performing GET https://a:secret@10.0.0.9:7070/b?token=secret in 2s";
        assert_eq!(origin_in(text).as_deref(), Some("https://10.0.0.9:7070"));
    }

    #[test]
    fn without_keys_no_client_is_made() {
        let halves = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", " "), ("AZURE_CLIENT_ID", "id")];
        for scheme in ["s3", "gs", "az"] {
            assert!(refusal(scheme, &halves).unwrap().contains("--instance-credentials"));
        }
    }

    #[test]
    fn wrong_variables_are_named_without_their_secrets() {
        let with = |name, value| {
            refusal(
                "s3",
                &[("AWS_ACCESS_KEY_ID", "id\n"), ("AWS_SECRET_ACCESS_KEY", "key\r\n"), (name, value)],
            )
        };
        assert_eq!(with("AWS_ENDPOINT_URL", "https://127.0.0.1:9000\n"), None);
        for (name, value, expected) in [
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:9000", "--allow-http"),
            ("AWS_ENDPOINT_URL_S3", "127.0.0.1:9000", "must be a URL"),
            ("AWS_ENDPOINT", "https://me:hidden@127.0.0.1", "no login"),
            ("AWS_SESSION_TOKEN", "hidden\nhidden", "line end"),
            ("AWS_REGION", "EU (Frankfurt)", "one word"),
        ] {
            let error = with(name, value).unwrap();
            assert!(
                error.starts_with(name) && error.contains(expected) && !error.contains("hidden"),
                "{error}"
            );
        }
    }

    #[test]
    fn the_missing_setting_of_an_identity_is_named() {
        let azure =
            ["AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE"].map(|name| (name, "x"));
        let key = r#"{"type": "external_account", "secret": "hidden"}"#;
        for (scheme, variables, expected) in [
            ("az", &azure[..1], "azure.workload.identity/use"),
            ("az", &azure, "is unknown: set AZURE_STORAGE_ACCOUNT_NAME"),
            ("gs", &[("GOOGLE_APPLICATION_CREDENTIALS", key)], "belongs in GOOGLE_SERVICE_ACCOUNT_KEY"),
            ("gs", &[("GOOGLE_SERVICE_ACCOUNT_KEY", key)], "GOOGLE_BEARER_TOKEN"),
        ] {
            let error = refusal(scheme, variables).unwrap();
            assert!(error.contains(expected) && !error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn the_request_in_an_error_document_is_left_out() {
        let text = "Server returned non-2xx status code: 403 Forbidden: <?xml?>\n<Error><Code>Wrong</Code>\
                    <Message>No match.</Message><CanonicalRequest>x-amz-security-token:hidden</CanonicalRequest>";
        assert_eq!(shorten(text), "the answer is 403 Forbidden: Wrong: No match.");
    }
}
