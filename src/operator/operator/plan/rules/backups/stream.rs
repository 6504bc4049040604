//! The RedisBackup that describes a continuous backup. It has no owner, so the manager finds the store of a deleted group.

use serde_json::{Value, json};

use super::records;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::times;
use crate::operator::plan::rules::rivals;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::backups::{OF_JOB, record};
use crate::operator::types::{
    RedisBackup, RedisGroup, RestorableStatus, STREAM_NOTE, StreamNote, stream_record_name,
};
use crate::types::restorable::{Flush, MOST_FLUSHES};

/// A cluster is flushed by one command for each shard. As for `--before`, those within this time count as one.
const ONE_FLUSH_MS: u64 = 60_000;

/// The write that brings the RedisBackup up to date with the group's next status.
pub(in crate::operator) fn step(
    group: &RedisGroup,
    seen: &Observed,
    restorable: Option<&RestorableStatus>,
) -> Option<Step> {
    if group.spec.paused || rivals::problem(seen).is_some() || seen.backups.records.is_err() {
        return None;
    }
    let (restorable, name) = (restorable?.clone(), stream_record_name(group.name()));
    let existing = seen.backups.record(&name);
    let known = existing
        .and_then(RedisBackup::stream_note)
        .filter(|known| known.restorable.store == restorable.store && known.namespace == group.namespace());
    let server = seen.servers.reports().next().map(|(_, report)| report.product.clone());
    let note = StreamNote {
        namespace: group.namespace().to_owned(),
        spec: spec(group),
        server: server.or_else(|| known.as_ref()?.server.clone()),
        flushes: flushes(group, seen, known.as_ref(), &restorable),
        restorable,
    };
    let text = json!(note).to_string();
    match existing {
        // Without the first annotation, an older operator would take a backup for it.
        None => Some(Step::Create(record(group, &name, &json!({(OF_JOB): name, (STREAM_NOTE): text})))),
        Some(backup) => (backup.annotation(STREAM_NOTE).is_some() && known != Some(note))
            .then(|| records::annotate(group, backup, STREAM_NOTE, text)),
    }
}

/// A follower knows only the flushes since its start.
fn flushes(
    group: &RedisGroup,
    seen: &Observed,
    known: Option<&StreamNote>,
    restorable: &RestorableStatus,
) -> Vec<Flush> {
    let reported = seen.backups.follower.answer.iter().flatten().flat_map(|answer| &answer.flushes);
    let mut all: Vec<Flush> =
        known.into_iter().flat_map(|known| &known.flushes).chain(reported).cloned().collect();
    all.retain(|flush| times::written_ms(flush.before_ms) >= restorable.from);
    all.sort();
    let within = if group.is_cluster() { ONE_FLUSH_MS } else { 0 };
    all.dedup_by(|later, first| {
        later.command == first.command && later.before_ms - first.before_ms <= within
    });
    all.split_off(all.len().saturating_sub(MOST_FLUSHES))
}

/// Templates can be large, and can have secrets in their variables.
fn spec(group: &RedisGroup) -> Value {
    let mut spec = group.spec.clone();
    (spec.source, spec.template) = (None, None);
    spec.backup.iter_mut().for_each(|backup| backup.template = None);
    spec.forwarder.iter_mut().for_each(|forwarder| forwarder.template = None);
    let mut spec = json!(spec);
    remove_unset(&mut spec);
    spec
}

fn remove_unset(value: &mut Value) {
    if let Some(fields) = value.as_object_mut() {
        fields.values_mut().for_each(remove_unset);
        fields.retain(|_, field| ![Value::Null, json!([]), json!({})].contains(field));
    }
    value.as_array_mut().into_iter().flatten().for_each(remove_unset);
}
