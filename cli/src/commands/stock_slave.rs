//! `stock-slave`: lets a broker of RocketMQ copy a store and serve its messages.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use cairnlog::bindings::{PropertiesFile, attach_slave};
use cairnlog::{Store, StoreOptions};

use crate::arguments::StockSlave;
use crate::broker;
use crate::failure::{Failure, Outcome};
use crate::output::Output;
use crate::sys::interrupt;

/// How often to look whether the broker was started.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Files in `config/` without which a broker serves no client.
const SETTINGS: [&str; 2] = ["topics.json", "subscriptionGroup.json"];
const BROKER_CONF: &str = "broker.conf";
const NAME_SERVER_CONF: &str = "namesrv.conf";

pub(crate) fn run(command: &StockSlave, options: &StoreOptions) -> Outcome {
    let reader = Store::open_reader(&command.dir, options)?;
    let status = reader.replication_status()?.filter(|status| !status.address.is_empty());
    let master = status.map(|status| status.address).ok_or_else(|| {
        let why = "no program has this store open with the option role = async_master";
        Failure::failed(command.dir.display(), why)
    })?;
    let target = broker::path_text(&command.target)?;
    let mut output = Output::new();
    if !Path::new(&target).join(BROKER_CONF).exists() {
        check_is_free(Path::new(&target))?;
        prepare(&mut output, command, &target, &master, reader.segment_size_bytes())?;
    }
    output.line("Start the name server and the slave with RocketMQ's own commands:")?;
    for (program, file) in [("mqnamesrv", NAME_SERVER_CONF), ("mqbroker", BROKER_CONF)] {
        broker::print_start(&mut output, program, &target, file, target.is_ascii())?;
    }
    output.line("Waiting for the slave, to tell it where its master is.")?;
    output.flush()?;
    let slave = format!("127.0.0.1:{}", command.port);
    while let Err(error) = attach_slave(&slave, &master) {
        if error.os_code().is_none() {
            return Err(error.into());
        }
        interrupt::check()?;
        thread::sleep(POLL_INTERVAL);
    }
    output.line(format!("The slave {slave} copies the store."))?;
    output.line(format!("Consumers find it with the name server 127.0.0.1:{}.", command.names))?;
    output.line("For new topics and for retries, open the store with this option:")?;
    output.line(format!("  stock_slave_address = {slave}"))?;
    output.flush()
}

/// Fails if the directory has other files than those that an interrupted call left.
fn check_is_free(target: &Path) -> Outcome {
    let entries = fs::read_dir(target).into_iter().flatten().flatten();
    let mut names = entries.map(|entry| entry.file_name());
    let is_own = |name: &str| {
        name == "store" || name.starts_with(NAME_SERVER_CONF) || name == "broker.conf.tmp"
    };
    match names.find(|name| !name.to_str().is_some_and(is_own)) {
        Some(name) => {
            let why = format!("it has other files ({}): name a new one", name.display());
            Err(Failure::failed(target.display(), why))
        }
        None => Ok(()),
    }
}

/// Writes the configuration of name server and slave, and the settings that the slave needs before
/// its first connection.
fn prepare(
    output: &mut Output,
    command: &StockSlave,
    target: &str,
    master: &str,
    segment_bytes: u64,
) -> Outcome {
    let store = Path::new(target).join("store");
    let config = store.join("config");
    // A broker creates its files as the umask allows.
    crate::sys::files::create_closed_directory(&config)
        .map_err(|error| Failure::write(config.display(), &error))?;
    for (name, settings) in SETTINGS.into_iter().zip(cairnlog::bindings::broker_settings(master)?) {
        broker::write_and_keep(output, &store, &config.join(name), &settings)?;
    }
    let mut write = |name: &str, settings: &[(&str, &str)]| {
        let mut file = PropertiesFile::default();
        settings.iter().for_each(|(name, value)| file.set(name, value));
        broker::write_and_keep(output, &store, &Path::new(target).join(name), &file.to_bytes())
    };
    let StockSlave { port, names, .. } = command;
    write(
        NAME_SERVER_CONF,
        &[
            ("listenPort", &names.to_string()),
            ("kvConfigPath", &format!("{target}/namesrv/kvConfig.json")),
            ("configStorePath", &format!("{target}/namesrv/namesrv.properties")),
            ("supportActingMaster", "true"),
        ],
    )?;
    // This file comes last: it says that the others are complete.
    write(
        BROKER_CONF,
        &[
            ("brokerClusterName", "cairnlog"),
            ("brokerName", &broker::name_of(&command.dir)),
            ("brokerId", "1"),
            ("brokerRole", "SLAVE"),
            ("brokerIP1", "127.0.0.1"),
            ("brokerIP2", "127.0.0.1"),
            ("namesrvAddr", &format!("127.0.0.1:{names}")),
            ("listenPort", &port.to_string()),
            ("haListenPort", &(port + 1).to_string()),
            ("storePathRootDir", &format!("{target}/store")),
            ("storePathCommitLog", &format!("{target}/store/commitlog")),
            ("mappedFileSizeCommitLog", &segment_bytes.to_string()),
            ("slaveReadEnable", "true"),
            ("enableSlaveActingMaster", "true"),
            ("autoCreateTopicEnable", "false"),
        ],
    )
}
