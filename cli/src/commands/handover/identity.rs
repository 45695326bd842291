//! The name of the broker, its addresses and its ports.

use std::net::{IpAddr, SocketAddr};

use cairnlog::StoreOptions;

use super::plan::Plan;
use super::survey::Survey;
use crate::arguments::{DEFAULT_BROKER, DEFAULT_NAME_SERVER, Handover};
use crate::broker;
use crate::failure::{Failure, Outcome};

/// A broker also serves clients on the port that is lower by this.
const SECOND_PORT_BELOW: i32 = 2;

/// Fails if no broker works with the name or the port of the command line.
pub(super) fn check(command: &Handover) -> Outcome {
    if let Some(name) = command.name.as_deref().filter(|name| !broker::is_usable_name(name)) {
        return Err(Failure::Usage(format!(
            "--name {name:?}: the name of a broker must not be empty or have spaces or @, because \
             POP consumers could not acknowledge messages"
        )));
    }
    if command.address.port() == u16::MAX {
        let why = "--address: the highest port is 65534, because a broker also needs the next one";
        return Err(Failure::Usage(why.to_owned()));
    }
    Ok(())
}

pub(super) fn decide(plan: &mut Plan, command: &Handover, options: &StoreOptions, survey: &Survey) {
    plan.offer("brokerClusterName", "DefaultCluster");
    name(plan, command, survey);
    plan.require("brokerId", 0);
    let earlier_port = plan.number("listenPort");
    let address = command.address;
    let is_chosen = command.address.to_string() != DEFAULT_BROKER;
    plan.set("brokerIP1", address.ip(), is_chosen);
    // Slaves connect to this address. Without it, a broker takes that of any interface.
    let ip = plan.get("brokerIP1").unwrap_or_default().to_owned();
    plan.set("brokerIP2", &ip, is_chosen);
    plan.set("listenPort", address.port(), is_chosen || earlier_port.is_none());
    let port = plan.number("listenPort").unwrap_or_default();
    ports(plan, options, port, earlier_port);
    plan.set("namesrvAddr", &command.namesrv, command.namesrv != DEFAULT_NAME_SERVER);

    if address.ip().is_unspecified() {
        plan.warn(format!("clients on other machines cannot reach a broker at {ip}"));
    }
    let own = ip.trim().parse::<IpAddr>().ok().zip(u16::try_from(port).ok()).map(SocketAddr::from);
    let named = options.named_store_host();
    // A broker listens on all addresses, so on its own machine it also has those that stores draw.
    let has_drawn = own.is_some_and(|own| own.to_string() == DEFAULT_BROKER);
    if named.map_or(!has_drawn, |named| own != Some(named)) {
        let host = named.map_or("127.x.x.x:10911".to_owned(), |named| named.to_string());
        plan.differs(format!(
            "has another address than the ids of the stored messages ({host}), so a client cannot \
             find them by id"
        ));
    }
}

fn name(plan: &mut Plan, command: &Handover, survey: &Survey) {
    let earlier = plan.get("brokerName").map(str::trim).filter(|it| broker::is_usable_name(it));
    let name = command.name.as_deref().or(earlier).map(str::to_owned).unwrap_or_else(|| {
        let mut name = broker::name_of(&command.dir);
        while survey.topics.contains(&name) {
            name.push_str("-broker");
        }
        name
    });
    // An earlier broker has listed the topic of its own name.
    if earlier != Some(&name) && survey.topics.contains(&name) {
        plan.warn(format!("a broker named {name} treats the topic {name} as a system topic"));
    }
    plan.require("brokerName", name);
}

/// Chooses the port for slaves, which must not be one of the two for clients.
fn ports(plan: &mut Plan, options: &StoreOptions, port: i32, earlier_port: Option<i32>) {
    let second = port.saturating_sub(SECOND_PORT_BELOW).max(0);
    let own = i32::try_from(options.ha_listen_port).unwrap_or_default();
    // With port 0, a broker takes any free port.
    let next = if port > 0 { port.saturating_add(1) } else { own };
    let is_chosen = options.ha_listen_port != StoreOptions::default().ha_listen_port;
    let earlier =
        if earlier_port.is_none_or(|it| it == port) { plan.number("haListenPort") } else { None };
    let for_slaves = match is_chosen.then_some(own).or(earlier).filter(|port| *port > 0) {
        Some(taken) if taken == port || taken == second => {
            plan.warn(format!("slaves must use port {next}, because clients use port {taken}"));
            next
        }
        wanted => wanted.unwrap_or(next),
    };
    plan.require("haListenPort", for_slaves);
    plan.differs(format!(
        "listens on the ports {second}, {port} and {for_slaves}, by default for all machines and \
         without a password"
    ));
}
