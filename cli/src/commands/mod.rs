//! One file or directory per command.

pub(crate) mod append;
pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod cat;
mod cluster_groups;
pub(crate) mod consume;
pub(crate) mod delays;
pub(crate) mod doctor;
pub(crate) mod follow_broker;
mod group_row;
pub(crate) mod groups;
pub(crate) mod handover;
pub(crate) mod help;
pub(crate) mod inspect;
pub(crate) mod jobs;
pub(crate) mod options;
pub(crate) mod query;
pub(crate) mod recover;
pub(crate) mod replication;
pub(crate) mod retain;
pub(crate) mod serve;
pub(crate) mod stats;
pub(crate) mod stock_slave;
pub(crate) mod topics;
pub(crate) mod verify;
pub(crate) mod web;
