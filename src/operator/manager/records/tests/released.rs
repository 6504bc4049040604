//! The tables and the RedisBackup that commit 9bb3922 stored. The types that read them are private to this crate.

use serde_json::Value;
use tempfile::TempDir;

use super::super::rows::{ActionRow, BackupRow, GroupRow, InstanceRow, Record, RecorderRow};
use super::super::tables;
use super::super::writer::Writer;
use crate::operator::types::RedisBackup;
use crate::sql::{self, Connection, Mode, Place};

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/stored/9bb3922");

/// Reads each row and writes it again. No value of the released table may be lost.
async fn rewrite<R: Record>(released: &mut Connection, upgraded: &mut Connection) {
    let all = format!("SELECT * FROM {} ORDER BY {}", R::TABLE, R::KEY);
    for row in upgraded.query(&all, &[]).await.unwrap() {
        tables::replace(upgraded, &tables::parse::<R>(row).unwrap()).await.unwrap();
    }
    let (before, after) =
        (released.query(&all, &[]).await.unwrap(), upgraded.query(&all, &[]).await.unwrap());
    assert!(!before.is_empty() && before.len() == after.len(), "{}: {before:?}, {after:?}", R::TABLE);
    for (before, after) in before.iter().zip(&after) {
        for (column, value) in before {
            assert_eq!(after.get(column), Some(value), "{}.{column}", R::TABLE);
        }
    }
}

#[tokio::test]
async fn the_released_tables_keep_each_value() {
    let folder = TempDir::new().unwrap();
    let [released, upgraded] = ["released", "upgraded"].map(|name| {
        let path = folder.path().join(name);
        std::fs::write(&path, std::fs::read(format!("{STORED}/records.sqlite")).unwrap()).unwrap();
        Place::Sqlite(path)
    });
    let _recorder = Writer::open(&upgraded, "shop").await.unwrap();
    let released = &mut sql::connect(&released, Mode::Write).await.unwrap();
    let upgraded = &mut sql::connect(&upgraded, Mode::Write).await.unwrap();
    rewrite::<GroupRow>(released, upgraded).await;
    rewrite::<InstanceRow>(released, upgraded).await;
    rewrite::<BackupRow>(released, upgraded).await;
    rewrite::<ActionRow>(released, upgraded).await;
    rewrite::<RecorderRow>(released, upgraded).await;
}

#[test]
fn the_released_redis_backup_keeps_each_value() {
    let text = std::fs::read_to_string(format!("{STORED}/redisbackup.json")).unwrap();
    let stored: Value = serde_json::from_str(&text).unwrap();
    let mut read = serde_json::to_value(serde_json::from_str::<RedisBackup>(&text).unwrap()).unwrap();
    // The API server stores no field that is null.
    read["status"]["snapshot"].as_object_mut().unwrap().retain(|_, value| !value.is_null());
    assert_eq!([&read["spec"], &read["status"]], [&stored["spec"], &stored["status"]]);
}
