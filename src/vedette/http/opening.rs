//! Opens the addresses of the admin port, at the start or later.
//!
//! Failovers must not depend on the port for metrics. So the daemon also starts if an address isn't up yet, as happens at
//! boot, and opens it as soon as it can.

use std::error::Error as _;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Weak;
use std::time::Duration;

use super::api::TokenSources;
use super::{Bound, Error};
use crate::config::Config;
use crate::daemon::Driver;
use crate::telemetry::Telemetry;
use crate::types::action::Level;
use crate::web::admin::Port;

const RETRY_PERIOD: Duration = Duration::from_secs(1);

impl Bound {
    /// Opens the addresses of the `vedette admin` lines. `None` if there is no such line.
    ///
    /// Only the last line can prevent the start. Earlier versions ignored the other lines, so a file may have one that is
    /// out of date.
    pub(crate) fn configured(config: &Config, log: &Telemetry) -> Result<Option<Self>, Error> {
        let Some(last) = config.own.admin else { return Ok(None) };
        let token_sources = config.own.admin_token_sources.clone();
        let mut bound = Self { addr: last, ports: Vec::new(), pending: Vec::new(), token_sources };
        let earlier = config.own.fleet.admin.all.iter().copied().filter(|addr| *addr != last);
        for addr in std::iter::once(last).chain(earlier) {
            match Port::open(&addr.to_string()) {
                Ok(port) => {
                    bound.ports.push(port);
                    if addr != last {
                        log.line(
                            Level::Notice,
                            None,
                            &format!("The admin port listens on {addr}, besides {last}"),
                        );
                    }
                }
                Err(error) if is_worth_retrying(&error, addr, config) => {
                    bound.pending.push(addr);
                    let text = format!(
                        "{error}. The daemon runs without this address, and retries every second. If the address is \
                         wrong, correct its 'vedette admin' line"
                    );
                    log.line(Level::Warning, None, &text);
                }
                Err(error) if addr == last => return Err(error),
                Err(error) => {
                    log.line(
                        Level::Warning,
                        None,
                        &format!("{error}. Correct or remove that 'vedette admin' line"),
                    );
                }
            }
        }
        Ok(Some(bound))
    }
}

/// Whether the error can end without a change of the configuration.
fn is_worth_retrying(error: &Error, addr: SocketAddr, config: &Config) -> bool {
    let kind = error.source().and_then(|source| source.downcast_ref::<io::Error>()).map(io::Error::kind);
    if kind == Some(ErrorKind::AddrInUse) {
        let is_own_port = [config.general.port, config.general.tls.port].contains(&addr.port());
        // An outdated earlier line must not take the port of another service while that one restarts.
        return !is_own_port && config.own.admin == Some(addr);
    }
    kind == Some(ErrorKind::AddrNotAvailable)
}

/// Serves `addr` as soon as it can be opened.
pub(super) async fn serve_later(
    addr: SocketAddr,
    router: axum::Router,
    sources: TokenSources,
    driver: Weak<Driver>,
) {
    loop {
        tokio::time::sleep(RETRY_PERIOD).await;
        let Some(driver) = driver.upgrade() else { return };
        let Ok(port) = Port::open(&addr.to_string()) else { continue };
        // Until now, the address may have belonged to another machine, whose tokens must be refused.
        sources.add(addr.ip().to_canonical());
        if port.serve(router.clone()).is_ok() {
            driver.journal().line(Level::Notice, None, &format!("The admin port now listens on {addr}"));
            return;
        }
    }
}
