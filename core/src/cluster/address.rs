//! The address of a cluster, and the options with which it can be opened.

use std::path::Path;

use crate::options::values::switch;
use crate::options::{Role, StoreOptions};
use crate::runtime::error::{Error, Result, unsupported};
use crate::runtime::paths::CLUSTER_SCHEME;
use crate::types::status::Status;

const NAME_SERVER_PORT: u16 = 9876;
/// The options that an address can have. Keys must not be there, because addresses are logged.
const OPTIONS: [&str; 4] = ["preset", "producer_group", "cluster_timeout_ms", "cluster_lease_ms"];
/// The options that only an address has.
const OWN_OPTIONS: [&str; 7] = [
    "cluster",
    "tls",
    "tls_ca_file",
    "tls_cert_file",
    "tls_key_file",
    "tls_server_name",
    "tls_verify",
];

/// `rocketmq://host:port,host:port?option=value&option=value`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) name_servers: Vec<String>,
    options: Vec<(String, String)>,
}

impl Address {
    /// No error repeats the text, which may have a password by mistake.
    pub(super) fn parse(path: &Path) -> Result<Self> {
        let text = path.to_string_lossy();
        let text =
            text.trim().get(CLUSTER_SCHEME.len()..).unwrap_or_default().trim_start_matches('/');
        let (hosts, options) = text.split_once('?').unwrap_or((text, ""));
        if hosts.contains('@') {
            return Err(illegal("has a user name").advise("set access_key and secret_key"));
        }
        let hosts = hosts.trim_end_matches('/').split([',', ';']).map(str::trim);
        let name_servers: Vec<_> =
            hosts.filter(|host| !host.is_empty()).map(with_port).collect::<Result<_>>()?;
        if name_servers.is_empty() {
            return Err(illegal("names no name server").advise("write rocketmq://HOST:9876"));
        }
        let known = [&OPTIONS[..], &OWN_OPTIONS].concat();
        let option = |pair: &str| match pair.split_once('=') {
            Some((name, value)) if known.contains(&name) => Ok((name.into(), value.into())),
            _ => Err(illegal("has an unknown option")
                .advise(format!("it can have {}", known.join(", ")))),
        };
        let options = options.split('&').filter(|pair| !pair.is_empty()).map(option);
        let address = Self { name_servers, options: options.collect::<Result<_>>()? };
        address.check_tls().map(|()| address)
    }

    /// A mistake must not leave the connections without encryption.
    fn check_tls(&self) -> Result<()> {
        for (name, value) in &self.options {
            if ["tls", "tls_verify"].contains(&&**name) && switch(value).is_err() {
                return Err(illegal(&format!("must have {name}=true or {name}=false")));
            }
            if name.starts_with("tls_") && self.option("tls").is_none() {
                return Err(illegal(&format!("has {name}, but not tls=true")));
            }
        }
        Ok(())
    }

    /// The last value of an option, unless it is empty.
    pub(super) fn option(&self, name: &str) -> Option<&str> {
        let found = self.options.iter().rev().find(|(other, _)| other == name);
        found.map(|(_, value)| &**value).filter(|value| !value.is_empty())
    }

    pub(super) fn is_on(&self, name: &str, default: bool) -> bool {
        self.option(name).and_then(|value| switch(value).ok()).unwrap_or(default)
    }

    /// The options of the program, with those of the address. Options for files have no effect, but
    /// those that would mean something else are refused.
    pub(super) fn options(&self, given: &StoreOptions) -> Result<StoreOptions> {
        let mut options = given.clone();
        let mut named = self.options.iter().filter(|(name, _)| OPTIONS.contains(&&**name));
        named.try_for_each(|(name, value)| options.set(name, value))?;
        options.validate()?;
        if options.role != Role::None {
            return Err(unsupported("the option role"));
        }
        if !options.consume_queue_enable {
            return Err(unsupported("the option consume_queue_enable = false"));
        }
        Ok(options)
    }

    pub(super) fn text(&self) -> String {
        format!("{CLUSTER_SCHEME}/{}", self.name_servers.join(","))
    }
}

fn with_port(host: &str) -> Result<String> {
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !host.ends_with(']') => (name, port.parse().ok()),
        _ => (host, Some(NAME_SERVER_PORT)),
    };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]%".contains(&byte);
    match port.filter(|port| *port > 0 && !name.is_empty() && name.bytes().all(is_plain)) {
        Some(port) => Ok(format!("{name}:{port}")),
        None => Err(illegal("has a wrong host or port").advise("write rocketmq://HOST:9876")),
    }
}

fn illegal(what: &str) -> Error {
    Error::new(Status::InvalidArgument, format!("the address of the cluster {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::paths::is_cluster;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (text, wanted) in [
            ("rocketmq://a:1", "a:1"),
            ("rocketmq:/a", "a:9876"),
            (" RocketMQ://a:1;b:2/ \r\n", "a:1,b:2"),
            ("rocketmq://[::1], 10.0.0.1:7,?preset=jobs", "[::1]:9876,10.0.0.1:7"),
        ] {
            assert!(is_cluster(Path::new(text)));
            assert_eq!(Address::parse(Path::new(text)).unwrap().name_servers.join(","), wanted);
        }
        for directory in ["rocketmq", "./rocketmq://a", "rocketmq:a"] {
            assert!(!is_cluster(Path::new(directory)));
        }
    }

    #[test]
    fn a_wrong_address_is_refused_without_its_text() {
        let hosts = ["", "ada:pears@a", "a:pears", "a/pears", ":1", "a:0"];
        let options = ["a?secret_key=pears", "a?tls=pears", "a?tls_ca_file=pears"];
        for text in hosts.into_iter().chain(options) {
            let error = Address::parse(Path::new(&format!("rocketmq://{text}"))).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument);
            assert!(!error.to_string().contains("pears"), "{error}");
        }
    }
}
