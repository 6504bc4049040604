//! Which snapshots have one origin.

use super::*;
use crate::store::faulty::Bucket;

const LOOPBACK: &str = "127.0.0.1:6379";

/// A word for each snapshot, with a letter for each trace. `N=` gives a name, and `-` marks a snapshot of 9bb3922,
/// `+` one of 8afec87, and `!` claims the first snapshot. The address `l` is a loopback address.
async fn catalog(history: &str) -> Catalog {
    let mut catalog = Catalog::read(&Bucket::default().store(0)).await.unwrap();
    for (second, word) in (0..).zip(history.split(' ')) {
        let mut manifest =
            Manifest { time: jiff::Timestamp::from_second(second).unwrap(), ..Manifest::default() };
        manifest.name = second.to_string();
        if let Some(old) = word.strip_prefix('-') {
            manifest.server.address = old[..1].replace('l', LOOPBACK);
            manifest.replication_id = old[1..].to_owned();
        } else {
            catalog.claimed.clear();
            if word.starts_with('!') {
                catalog.claim_snapshot("0").unwrap();
            }
            let (is_released, word) = (word.starts_with('+'), word.trim_start_matches(['+', '!']));
            catalog.claim(word.split_once('=').map(|(name, _)| name.to_owned()));
            let origin = catalog.identify(&traces(word.rsplit('=').next().unwrap()));
            let (since, is_new) = (origin.since.min(manifest.time), origin.is_new && !is_released);
            manifest.origin = Some(Provenance { since, is_new, ..origin });
        }
        catalog.snapshots.push(manifest.into());
    }
    catalog.narrow(None).unwrap();
    catalog
}

fn traces(letters: &str) -> Traces {
    Traces {
        name: letters[..1].to_owned(),
        all: letters.chars().map(|letter| letter.to_string().replace('l', LOOPBACK)).collect(),
        is_complete: true,
    }
}

fn origins(catalog: &Catalog) -> String {
    catalog.snapshots.iter().map(|one| one.origin.as_deref().unwrap_or("?")).collect()
}

#[tokio::test]
async fn an_origin_follows_its_group_and_no_other() {
    for (what, history, expected) in [
        ("failover, restart, move", "ab1 ba2 ab3 cd3 dc4", "aaaaa"),
        ("two groups", "a1 x2 a3 x4", "axax"),
        ("a rebuild with a name", "P=a1 P=x2 x3", "PPP"),
        ("a rebuild that is declared once", "a1 x2 a=x3 x4", "aaaa"),
        ("a later name", "a1 x2 P=a3", "PxP"),
        ("two names at one address", "P=a1 T=a2", "PT"),
        ("only an earlier release", "-a1 -x2", "??"),
        ("an upgrade after moves", "-a1 -b2 -c3 c4 x5", "ccccx"),
        ("an upgrade to 8afec87 after moves", "-a1 -b2 +c3 c4 x5", "ccccx"),
        ("another group is upgraded first", "-a1 -b1 -b2 x3 x4", "bbbxx"),
        ("and then the first", "-a1 x2 a3", "axa"),
        ("a claim", "-a1 -a2 -b3 !x4", "xxbx"),
        ("an upgrade, and back", "-b1 ab1 -c1 -c2", "aaaa"),
        ("one of two groups is upgraded", "-x1 -a2 -x3 a4", "xaxa"),
    ] {
        assert_eq!(origins(&catalog(history).await), expected, "{what}");
    }
}

#[tokio::test]
async fn only_a_proof_or_a_claim_lets_an_old_snapshot_be_pruned() {
    for (history, expected) in [
        ("-a1 -a2 x3", "2"),
        ("-a1 -a2 P=x3", "2"),
        ("-a1 -a2 +x3 x4", "23"),
        ("-a1 -x2 x3", "12"),
        ("-a1 -a2 a3", "012"),
        ("-a1 -a2 -b3 !x4 x5", "0134"),
        ("-l1 -l2 al2", "12"),
        ("-l1 -l2 !al3 al4", "0123"),
    ] {
        let mut catalog = catalog(history).await;
        let own = catalog.snapshots.last().unwrap().manifest.origin.clone().unwrap();
        catalog.narrow_to(&own);
        let names: String = catalog.snapshots.iter().map(|one| &*one.manifest.name).collect();
        assert_eq!(names, expected, "{history}");
        let warning = catalog.about_foreign();
        assert_eq!(warning.is_some_and(|text| text.contains("--claim")), !catalog.foreign.is_empty());
    }
}

#[tokio::test]
async fn an_equal_owner_is_a_proof_only_if_it_is_a_uuid() {
    for (owner, is_proof) in [("nightly", false), ("0b9f6c1e-52d7-4a38-9c41-7e2d5f8a6b03", true)] {
        for history in ["-a1 -a2 T=x3", "-a1 -a2 +x3", "-l1 -l2 l3", "-a1 -a2"] {
            let mut catalog = catalog(history).await;
            catalog.snapshots.iter_mut().for_each(|one| one.manifest.owner = Some(owner.to_owned()));
            if let Some(own) = catalog.snapshots.last().unwrap().manifest.origin.clone() {
                catalog.narrow_to(&own);
            } else {
                catalog.narrow(Some("T")).unwrap();
                catalog.narrow_to_proven();
            }
            assert_eq!(catalog.foreign.len(), if is_proof { 0 } else { 2 }, "{owner}: {history}");
        }
    }
}

#[tokio::test]
async fn the_target_of_a_restore_is_no_second_group() {
    let mut catalog = catalog("-b1 x2 +a3").await;
    RESTORE.clone_into(&mut catalog.snapshots[1].manifest.taken_by);
    catalog.narrow(None).unwrap();
    assert!(!catalog.narrow_to_group(&traces("x2")) && catalog.need_one_origin().is_ok());
    assert_eq!(origins(&catalog), "axa");
}

#[tokio::test]
async fn pruning_the_evidence_changes_no_origin() {
    let mut catalog = catalog("-a1 -x2 a3 a4").await;
    catalog.snapshots.remove(2);
    catalog.snapshots.remove(0);
    catalog.narrow(None).unwrap();
    assert_eq!(origins(&catalog), "xa");
}

#[tokio::test]
async fn one_of_several_origins_is_selected_only_by_a_name_or_a_trace() {
    let mut two = catalog("a1 x2").await;
    assert!(
        !two.narrow_to_group(&traces("z3"))
            && two.narrow(Some("z")).is_err()
            && two.need_one_origin().is_err()
    );
    assert!(two.narrow_to_group(&traces("a3")) && two.need_one_origin().is_ok());
    assert!(two.about_foreign().unwrap().contains("'x'"));
    assert!(
        catalog("T=a1").await.narrow(Some("P")).is_err() && catalog("-a1").await.narrow(Some("P")).is_ok()
    );
}
