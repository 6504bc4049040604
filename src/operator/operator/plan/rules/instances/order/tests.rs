//! Random groups, with a model of the StatefulSet controller, the kubelet and the fleet.

use proptest::prelude::*;

use super::*;

/// A group that has not changed for this many steps of the model has come to rest.
const STEPS: usize = 400;

fn pod(ordinal: i32) -> impl Strategy<Value = Pod> {
    any::<[bool; 5]>().prop_map(move |[is_updated, is_ready, is_in_sync, may_run, is_leaving]| Pod {
        ordinal,
        is_updated,
        is_ready: is_ready && may_run,
        is_in_sync: is_in_sync && may_run,
        may_run,
        is_leaving,
    })
}

fn instances() -> impl Strategy<Value = Instances> {
    (0..6_i32, 0..6_i32, any::<[bool; 3]>(), proptest::option::of(0..6_i32)).prop_flat_map(
        |(wanted, replicas, [can_restart, is_observed, is_manual], primary)| {
            let pods: Vec<_> = (0..6).map(|ordinal| proptest::option::of(pod(ordinal))).collect();
            pods.prop_map(move |pods| Instances {
                wanted: if can_restart { wanted } else { wanted.max(1) },
                replicas,
                can_restart,
                is_observed,
                is_manual,
                pods: pods.into_iter().flatten().collect(),
                primary,
                ..ready(0)
            })
        },
    )
}

impl Instances {
    fn away(&self) -> usize {
        let expected = self.replicas.min(self.wanted.max(1));
        let lags = |ordinal| self.pods.iter().any(|pod| pod.ordinal == ordinal && !pod.is_in_sync);
        (0..expected).filter(|ordinal| !self.is_ready(*ordinal) || lags(*ordinal)).count()
    }

    /// One event outside the operator, chosen by `choice`. False if nothing is left to happen.
    fn advance(&mut self, choice: usize) -> bool {
        type Event = Box<dyn FnOnce(&mut Instances)>;
        let mut events: Vec<Event> = Vec::new();
        if !self.is_observed {
            events.push(Box::new(|all| all.is_observed = true));
        }
        for ordinal in 0..self.replicas {
            if !self.pods.iter().any(|pod| pod.ordinal == ordinal) {
                events.push(Box::new(move |all| {
                    let is_updated = true;
                    all.pods.push(Pod {
                        ordinal,
                        is_updated,
                        is_ready: false,
                        is_in_sync: false,
                        may_run: true,
                        is_leaving: false,
                    });
                }));
            }
        }
        for (index, pod) in self.pods.iter().enumerate() {
            if pod.is_leaving {
                events.push(Box::new(move |all| {
                    all.pods.remove(index);
                }));
            } else if pod.ordinal >= self.replicas {
                events.push(Box::new(move |all| all.pods[index].is_leaving = true));
            } else if !pod.may_run && pod.is_updated {
                events.push(Box::new(move |all| all.pods[index].may_run = true));
            } else if !pod.is_ready && pod.may_run {
                events.push(Box::new(move |all| all.pods[index].is_ready = true));
            } else if !pod.is_in_sync && pod.may_run {
                events.push(Box::new(move |all| all.pods[index].is_in_sync = true));
            }
        }
        if !self.primary.is_some_and(|primary| self.is_ready(primary))
            && let Some(next) = self.pods.iter().find(|pod| pod.is_ready && !pod.is_leaving)
        {
            let next = next.ordinal;
            events.push(Box::new(move |all| all.primary = Some(next)));
        }
        if let Next::Wait(Waiting::Switchover(primary)) = self.next() {
            let index = self.pods.iter().position(|pod| pod.ordinal == primary).unwrap();
            events.push(Box::new(move |all| all.pods[index].is_leaving = true));
        }
        if events.is_empty() {
            return false;
        }
        events.remove(choice % events.len())(self);
        true
    }

    /// Carries out a step of the operator, and checks that it was allowed.
    fn carry_out(&mut self, next: Next) -> Result<(), TestCaseError> {
        match next {
            Next::Rest | Next::Wait(_) => {}
            Next::HandOver(ordinal) | Next::SwitchOver(ordinal) => {
                let mut others = self.pods.iter().filter(|pod| pod.ordinal != ordinal && pod.is_in_sync);
                self.primary = Some(others.next().unwrap().ordinal);
            }
            Next::Scale(replicas) => {
                let removes_primary =
                    replicas > 0 && replicas < self.replicas && self.primary == Some(replicas);
                prop_assert!(!removes_primary, "{self:?}");
                let removed = self.replicas - replicas;
                prop_assert!(removed <= 1 || replicas == 0 && self.can_restart, "{self:?}");
                prop_assert!(removed <= 0 || replicas == 0 || self.away() == 0, "{self:?}");
                self.replicas = replicas;
            }
            Next::Evict(ordinal) => {
                let primary = self.primary;
                let others_are_updated = self.pods.iter().all(|pod| pod.is_updated || pod.ordinal == ordinal);
                let pod = self.pods.iter_mut().find(|pod| pod.ordinal == ordinal).unwrap();
                prop_assert!(!pod.is_updated && !pod.is_leaving, "{pod:?}");
                let was_ready = pod.is_ready;
                pod.is_leaving = true;
                prop_assert!(!was_ready || self.away() <= 1, "a second instance is taken away: {self:?}");
                prop_assert!(!was_ready || primary != Some(ordinal) || others_are_updated, "{self:?}");
                prop_assert!(!was_ready || primary != Some(ordinal) || !self.is_manual, "{self:?}");
                let has_copy = self.can_restart
                    || !was_ready
                    || self.pods.iter().any(|pod| pod.is_in_sync && !pod.is_leaving);
                prop_assert!(has_copy, "the only copy of the data is lost: {self:?}");
            }
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn every_group_comes_to_rest_without_a_second_instance_away(
        mut group in instances(),
        choices in proptest::collection::vec((any::<bool>(), any::<usize>()), STEPS),
    ) {
        for (operator_first, choice) in choices {
            let next = group.next();
            let acts = matches!(next, Next::Scale(_) | Next::Evict(_) | Next::HandOver(_));
            if acts && operator_first {
                group.carry_out(next)?;
            } else if !group.advance(choice) {
                if next == Next::Rest {
                    break;
                }
                prop_assert!(acts, "nothing can happen any more: {next:?} {group:?}");
                group.carry_out(next)?;
            }
        }
        prop_assert_eq!(group.next(), Next::Rest, "{:?}", group);
        prop_assert_eq!(group.pods.len(), usize::try_from(group.wanted).unwrap());
        prop_assert!(group.pods.iter().all(|pod| pod.is_updated && pod.is_ready));
    }
}

fn ready(count: i32) -> Instances {
    let pod = |ordinal| Pod {
        ordinal,
        is_updated: true,
        is_ready: true,
        is_in_sync: true,
        may_run: true,
        is_leaving: false,
    };
    Instances {
        wanted: count,
        replicas: count,
        min_replicas: 0,
        can_restart: false,
        have_writes_ended: true,
        is_converting: false,
        count_to_start: None,
        is_observed: true,
        is_manual: false,
        is_switchover_requested: false,
        pods: (0..count).map(pod).collect(),
        primary: Some(1),
    }
}

#[test]
fn replicas_are_replaced_first_and_the_primary_last() {
    let mut group = ready(3);
    assert_eq!(group.next(), Next::Rest);
    group.pods.iter_mut().for_each(|pod| pod.is_updated = false);
    for expected in [2, 0, 1] {
        assert_eq!(group.next(), Next::Evict(expected));
        let pod = usize::try_from(expected).unwrap();
        group.pods[pod].is_ready = false;
        group.pods[pod].is_updated = true;
        assert_eq!(group.next(), Next::Wait(Waiting::Instance(expected)));
        group.pods[pod].is_ready = true;
    }
    assert_eq!(group.next(), Next::Rest);
}

/// While the fleet is down, a new replica is ready but empty.
#[test]
fn a_ready_replica_without_a_link_stops_updates_and_scaling_down() {
    let mut group = ready(3);
    group.pods[0].is_in_sync = false;
    group.pods[1].is_updated = false;
    assert_eq!(group.next(), Next::Wait(Waiting::Link(0)));
    group.wanted = 1;
    assert_eq!(group.next(), Next::Wait(Waiting::Link(0)));
}

#[test]
fn an_outdated_replica_without_a_link_is_replaced_if_it_is_the_only_one() {
    let mut group = ready(3);
    group.pods.iter_mut().for_each(|pod| (pod.is_updated, pod.is_in_sync) = (false, pod.ordinal == 1));
    assert_eq!(group.next(), Next::Wait(Waiting::Link(0)));
    group.pods[2].is_in_sync = true;
    assert_eq!(group.next(), Next::Evict(0));
}

/// A wrong image stops the update after one replica. When it is corrected, only this replica is replaced.
#[test]
fn an_instance_that_cannot_start_stops_the_update_and_is_replaced_first() {
    let mut group = ready(3);
    group.pods.iter_mut().for_each(|pod| pod.is_updated = false);
    let broken = Pod {
        ordinal: 2,
        is_updated: true,
        is_ready: false,
        is_in_sync: false,
        may_run: false,
        is_leaving: false,
    };
    group.pods[2] = broken;
    assert_eq!(group.next(), Next::Wait(Waiting::Instance(2)));
    group.pods.iter_mut().for_each(|pod| pod.is_updated = pod.ordinal != 2);
    assert_eq!(group.next(), Next::Evict(2));
}

#[test]
fn a_single_instance_without_a_volume_gets_a_replica_before_its_update() {
    let mut group = ready(1);
    group.primary = Some(0);
    group.pods[0].is_updated = false;
    assert_eq!(group.next(), Next::Scale(2));
    group.can_restart = true;
    assert_eq!(group.next(), Next::Evict(0));
}

#[test]
fn instances_are_removed_one_by_one_from_the_end() {
    let mut group = ready(5);
    group.wanted = 3;
    group.primary = Some(4);
    assert_eq!(group.next(), Next::HandOver(4));
    group.primary = Some(1);
    assert_eq!(group.next(), Next::Scale(4));
    group.replicas = 4;
    group.pods[4].is_leaving = true;
    assert_eq!(group.next(), Next::Wait(Waiting::Instance(4)));
    group.pods.pop();
    group.primary = None;
    assert_eq!(group.next(), Next::Wait(Waiting::Primary));
    group.primary = Some(0);
    assert_eq!(group.next(), Next::Scale(3));
}

#[test]
fn an_update_adds_an_instance_if_the_primary_needs_all_its_replicas() {
    let mut group = Instances { min_replicas: 1, ..ready(2) };
    group.pods[0].is_updated = false;
    assert_eq!(group.next(), Next::Scale(3));
    let mut group = Instances { min_replicas: 1, ..ready(3) };
    group.pods[0].is_updated = false;
    assert_eq!(group.next(), Next::Evict(0));
}

#[test]
fn a_stopped_group_starts_with_the_instances_that_have_the_newest_data() {
    for wanted in [1, 5] {
        let mut group = Instances { wanted, count_to_start: Some(3), ..ready(0) };
        assert_eq!(group.next(), Next::Scale(3));
        group.replicas = 3;
        assert_eq!(group.next(), Next::Wait(Waiting::Instance(0)));
        group.pods = ready(3).pods;
        assert_eq!(group.next(), Next::Scale(if wanted == 1 { 2 } else { 5 }));
    }
}

#[test]
fn an_update_goes_on_if_only_the_probes_fail() {
    let mut group = ready(2);
    group.pods.iter_mut().for_each(|pod| (pod.is_updated, pod.is_ready) = (false, false));
    group.pods[1].is_in_sync = false;
    assert_eq!(group.next(), Next::Wait(Waiting::Instance(0)));
    group.pods[1].is_in_sync = true;
    assert_eq!(group.next(), Next::Evict(0));
    group.pods[0].is_updated = true;
    assert_eq!(group.next(), Next::Wait(Waiting::Instance(0)));
    group.pods[0].is_ready = true;
    assert_eq!(group.next(), Next::HandOver(1));
}
