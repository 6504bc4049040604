//! `vedette backup` and `vedette restore`, with real servers and stores.

mod accounts;
mod bad_input;
mod breaks;
mod cluster;
mod continuous;
mod copy;
mod crossing;
mod damage;
mod data;
mod dry_runs;
mod fault_proxy;
mod faults;
mod format_1;
mod harmless;
mod import_files;
mod imports;
mod kills;
mod live;
mod logins;
mod rebuilt;
mod retention;
mod round_trip;
mod site;
mod sources;
mod stores;
mod terminal;
