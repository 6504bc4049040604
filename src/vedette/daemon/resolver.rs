//! Resolves host names without blocking the loop.
//!
//! A lookup takes seconds when a name server doesn't answer, and its result is still used. Slow lookups have
//! a limit of their own, so they don't hold up the others.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::types::ids::ResolveId;
use crate::types::input::Input;

/// Lookups that run at the same time and aren't slow.
const QUICK: usize = 16;
/// Slow lookups that run at the same time.
const SLOW: usize = 112;
/// All lookups that run at the same time. Each needs a thread.
pub(crate) const MAX_LOOKUPS: usize = QUICK + SLOW;
/// A lookup that takes longer is slow.
const SLOW_AFTER: Duration = Duration::from_millis(250);
/// Lookups that may run or wait. Further ones fail at once.
const MAX_PENDING: usize = 4096;

/// The resolver. Clones share their limits.
#[derive(Clone)]
pub(crate) struct Resolver(Rc<Lookups>);

struct Lookups {
    quick: Semaphore,
    slow: Semaphore,
    pending: Cell<usize>,
    /// Names whose last lookup was slow. Their next one counts as slow from the beginning.
    slow_names: RefCell<BTreeSet<String>>,
}

impl Resolver {
    pub(crate) fn new() -> Self {
        Self(Rc::new(Lookups {
            quick: Semaphore::new(QUICK),
            slow: Semaphore::new(SLOW),
            pending: Cell::new(0),
            slow_names: RefCell::default(),
        }))
    }

    /// Resolves `host` and passes the result to `deliver`, after this function has returned.
    pub(crate) fn resolve(&self, id: ResolveId, host: String, deliver: impl FnOnce(Input) + 'static) {
        let lookups = self.0.clone();
        let is_full = lookups.pending.get() >= MAX_PENDING;
        lookups.pending.set(lookups.pending.get() + 1);
        tokio::task::spawn_local(async move {
            let ip = if is_full { None } else { lookups.look_up(host).await };
            lookups.pending.set(lookups.pending.get().saturating_sub(1));
            deliver(Input::Resolved { id, ip });
        });
    }
}

impl Lookups {
    async fn look_up(&self, host: String) -> Option<IpAddr> {
        let mut lookup = pin!(first_address(host.clone()));
        let mut begun = Instant::now();
        let is_slow = self.slow_names.borrow().contains(&host);
        let _permit = if is_slow {
            let permit = self.slow.acquire().await.ok()?;
            begun = Instant::now();
            permit
        } else {
            let quick = self.quick.acquire().await.ok()?;
            if let Ok(found) = timeout(SLOW_AFTER, &mut lookup).await {
                return found;
            }
            self.remember_slow(&host);
            tokio::select! {
                found = &mut lookup => return found,
                slow = self.slow.acquire() => {
                    drop(quick);
                    slow.ok()?
                }
            }
        };
        let found = lookup.await;
        if begun.elapsed() < SLOW_AFTER {
            self.slow_names.borrow_mut().remove(&host);
        }
        found
    }
}

impl Lookups {
    fn remember_slow(&self, host: &str) {
        let mut names = self.slow_names.borrow_mut();
        // Limit the set: names that are no longer looked up would otherwise stay in it for ever.
        if names.len() >= MAX_PENDING {
            names.clear();
        }
        names.insert(host.to_owned());
    }
}

async fn first_address(host: String) -> Option<IpAddr> {
    let found = crate::dns::lookup(&host, 0).await.ok()?;
    found.first().map(SocketAddr::ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    async fn resolve(host: &str) -> Input {
        let resolver = Resolver::new();
        let (tx, rx) = oneshot::channel();
        resolver.resolve(ResolveId(7), host.to_owned(), move |input| tx.send(input).unwrap());
        let answer = rx.await.unwrap();
        assert_eq!(resolver.0.pending.get(), 0);
        answer
    }

    #[tokio::test]
    async fn names_and_addresses_resolve_and_invalid_names_do_not() {
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let Input::Resolved { ip: Some(ip), .. } = resolve("localhost").await else {
                    panic!("no localhost")
                };
                assert!(ip.is_loopback());
                assert_eq!(
                    resolve("127.0.0.9").await,
                    Input::Resolved { id: ResolveId(7), ip: Some("127.0.0.9".parse().unwrap()) }
                );
                assert_eq!(
                    resolve("::1").await,
                    Input::Resolved { id: ResolveId(7), ip: Some("::1".parse().unwrap()) }
                );
                assert_eq!(resolve("no such host").await, Input::Resolved { id: ResolveId(7), ip: None });
            })
            .await;
    }

    #[test]
    fn slow_names_are_remembered_within_a_limit() {
        let resolver = Resolver::new();
        (0..MAX_PENDING * 2).for_each(|number| resolver.0.remember_slow(&format!("h{number}")));
        resolver.0.remember_slow("db");
        let names = resolver.0.slow_names.borrow();
        assert!(names.contains("db") && names.len() <= MAX_PENDING);
    }

    #[tokio::test]
    async fn lookups_beyond_the_limit_fail_at_once() {
        let local = tokio::task::LocalSet::new();
        local
            .run_until(async {
                let resolver = Resolver::new();
                let held = resolver.0.quick.acquire_many(QUICK as u32).await.unwrap();
                let answers = Rc::new(Cell::new(0));
                for n in 0..MAX_PENDING as u64 + 5 {
                    let answers = answers.clone();
                    resolver.resolve(ResolveId(n), "127.0.0.1".to_owned(), move |_| {
                        answers.set(answers.get() + 1);
                    });
                }
                while answers.get() < 5 {
                    tokio::task::yield_now().await;
                }
                assert_eq!(answers.get(), 5, "those beyond the limit are answered at once");
                drop(held);
                while answers.get() < MAX_PENDING + 5 {
                    tokio::task::yield_now().await;
                }
            })
            .await;
    }
}
