//! The operator, with the shipped definition and permissions. It creates the fleet and the instances, and they
//! run as real processes.

mod access;
mod adoption;
mod autoscale;
mod backups;
mod changes;
mod complete;
mod definition;
mod disaster;
mod disk;
mod edits;
mod forwarder;
mod full;
mod installation;
mod losses;
mod many;
mod memory;
mod monitoring;
mod moving;
mod outside;
mod published;
mod requests;
mod restores;
mod shards;
mod sidecar;
mod strict;
mod surroundings;
mod upgrade;
