//! Watches the Pods that one group publishes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::watcher::{self, Config, Event, watcher};
use kube::{Api, ResourceExt as _};

use crate::operator::plan::{Fields, Obstacle, own_fields};
use crate::types::conditions::Reason;

/// Most Pods that a group publishes.
const MOST: usize = 1000;
/// Pods in one reply of the API server.
const PAGE: u32 = 100;
/// The wait before the Pods are listed again.
const RETRY: Duration = Duration::from_secs(3);

/// The fields of the Pods, by their names.
#[derive(Default)]
pub(super) struct Listed {
    pub(super) pods: BTreeMap<String, Fields>,
    /// Whether the list is complete and its watch runs.
    pub(super) is_current: bool,
    /// Whether a Pod was left out.
    is_overflowing: bool,
    /// Why the last list or watch has failed.
    error: Option<String>,
}

impl Listed {
    /// Returns whether the Pods must be listed again. A watch that continues after an error wouldn't show that it works.
    fn note(&mut self, event: watcher::Result<Event<Pod>>) -> bool {
        match event {
            Ok(Event::Init) => *self = Self { error: self.error.take(), ..Self::default() },
            Ok(Event::InitDone) => (self.is_current, self.error) = (true, None),
            Ok(Event::InitApply(pod) | Event::Apply(pod)) => {
                let name = pod.name_any();
                if self.pods.len() < MOST || self.pods.contains_key(&name) {
                    self.pods.insert(name, own_fields(&pod));
                } else {
                    self.is_overflowing = true;
                }
            }
            Ok(Event::Delete(pod)) => {
                return self.pods.remove(&pod.name_any()).is_some() && self.is_overflowing;
            }
            Err(error) => {
                (self.is_current, self.error) = (false, Some(error.to_string()));
                return true;
            }
        }
        false
    }

    /// Why Pods are missing.
    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        let (reason, message) = match &self.error {
            Some(error) => {
                (Reason::PodsUnknown, format!("The Pods of spec.publishPods can't be listed: {error}"))
            }
            None if self.is_overflowing => (
                Reason::TooManyPods,
                format!("Only {MOST} Pods have a hash. Narrow spec.publishPods.selector"),
            ),
            None => return None,
        };
        Some(Obstacle { reason, message })
    }
}

/// A watch, and what it has shown.
pub(super) struct Watch {
    api: Api<Pod>,
    config: Config,
    events: BoxStream<'static, watcher::Result<Event<Pod>>>,
    pub(super) listed: Listed,
}

impl Watch {
    pub(super) fn new(api: Api<Pod>, selector: &str) -> Self {
        let config = Config::default().labels(selector).page_size(PAGE);
        Self { events: watcher(api.clone(), config.clone()).boxed(), api, config, listed: Listed::default() }
    }

    /// Waits for the next event. Can be cancelled.
    pub(super) async fn advance(&mut self) {
        let Some(event) = self.events.next().await else { return std::future::pending().await };
        if self.listed.note(event) {
            let events = watcher(self.api.clone(), self.config.clone());
            let delayed = async {
                tokio::time::sleep(RETRY).await;
                events
            };
            self.events = stream::once(delayed).flatten().boxed();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(number: usize) -> Pod {
        let mut pod = Pod::default();
        pod.metadata.name = Some(format!("shop-{number}"));
        pod
    }

    #[test]
    fn surplus_pods_are_left_out_until_there_is_room() {
        let mut listed = Listed::default();
        for event in (0..=MOST).map(pod).map(Event::InitApply).chain([Event::InitDone]) {
            assert!(!listed.note(Ok(event)));
        }
        assert_eq!((listed.pods.len(), listed.obstacle().unwrap().reason), (MOST, Reason::TooManyPods));
        assert!(listed.note(Ok(Event::Delete(pod(0)))), "the Pod that was left out is found by a new list");
        assert!(listed.note(Err(watcher::Error::NoResourceVersion)) && !listed.is_current);
        for event in [Event::Init, Event::InitApply(pod(MOST)), Event::InitDone] {
            listed.note(Ok(event));
        }
        assert_eq!((listed.pods.len(), listed.obstacle()), (1, None));
    }
}
