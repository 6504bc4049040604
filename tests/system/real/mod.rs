//! Tests with real processes. The data nodes are redis-server and valkey-server; the Sentinels are this
//! program and the genuine redis-sentinel and valkey-sentinel.

mod acl;
mod addressing;
mod attack;
mod backup_reports;
mod backup_timer;
mod cluster_console;
mod cluster_pods;
mod compose;
pub(crate) mod console;
mod decisions;
pub(crate) mod disk;
mod doctor;
mod failover;
mod fastdown;
mod groups;
mod history;
mod history_views;
mod hostile;
mod init;
mod maintenance;
mod metrics;
mod migration;
mod monitoring;
mod newer;
mod notifications;
mod parity;
mod reload;
mod roles;
mod scripts;
mod security;
mod settings;
mod start;
mod strict;
mod switchover;
mod valkey;
mod versions;
