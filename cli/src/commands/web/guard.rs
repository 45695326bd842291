//! Which requests are allowed, and what the browser may do with an answer.

use std::net::{IpAddr, SocketAddr};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use oxhttp::model::header::ORIGIN;
use oxhttp::model::{Body, HeaderMap, HeaderValue, Method, Request, StatusCode};
use sha2::{Digest, Sha256};

use crate::arguments::Web;
use crate::failure::Failure;

/// The only request that changes the store.
pub(super) const ACT: &str = "act";
/// The header with the token for changes.
const CHANGES: &str = "cairnlog-changes";

/// A status, and the reason for it.
pub(super) type Refusal = (StatusCode, &'static str);

pub(super) const NOT_FOUND: Refusal =
    (StatusCode::NOT_FOUND, "Nothing is here. Use the address that `cairnlog web` has printed.");

pub(super) struct Guard {
    token: String,
    /// `None` without `--allow-changes`.
    changes: Option<String>,
    hosts: Vec<String>,
}

impl Guard {
    pub(super) fn new(command: &Web) -> Result<Self, Failure> {
        let changes = command.allow_changes.then(new_token).transpose()?;
        Ok(Self { token: new_token()?, changes, hosts: command.hosts.clone() })
    }

    /// The address to look at the store, and the one to change it.
    pub(super) fn addresses(&self, at: SocketAddr) -> impl Iterator<Item = String> {
        let host =
            self.hosts.first().map_or(at.to_string(), |name| format!("{name}:{}", at.port()));
        let page = format!("http://{host}/{}/", self.token);
        let changes = self.changes.as_ref().map(|token| format!("{page}?changes={token}"));
        [page].into_iter().chain(changes)
    }

    /// Returns the part of the path after the token.
    pub(super) fn admit(&self, request: &Request<Body>) -> Result<String, Refusal> {
        let forbidden = |why| Err((StatusCode::FORBIDDEN, why));
        let header = |name: &str| request.headers().get(name).map(HeaderValue::as_bytes);
        let Some(host) = request.uri().authority().filter(|host| self.is_own(host.host())) else {
            return forbidden("The name of the host is unknown. Allow it with --host.");
        };
        // A proxy may add encryption.
        let is_own = |origin: &[u8]| {
            ["http", "https"].iter().any(|scheme| origin == format!("{scheme}://{host}").as_bytes())
        };
        let origin = header(ORIGIN.as_str());
        if !origin.is_none_or(is_own) {
            return forbidden("The request comes from another site.");
        }
        let path = request.uri().path().strip_prefix('/').and_then(|path| path.split_once('/'));
        let (_, name) =
            path.filter(|(token, _)| is(token.as_bytes(), &self.token)).ok_or(NOT_FOUND)?;
        if request.method() != if name == ACT { Method::POST } else { Method::GET } {
            return Err((StatusCode::METHOD_NOT_ALLOWED, "The method is wrong."));
        }
        let may_change = header(CHANGES).zip(self.changes.as_ref());
        let may_change = origin.is_some() && may_change.is_some_and(|(given, own)| is(given, own));
        if name == ACT && !may_change {
            return forbidden("Changes need the second address of --allow-changes.");
        }
        Ok(name.to_owned())
    }

    /// Another site can let its own name lead to this machine. It cannot do that with an address.
    fn is_own(&self, host: &str) -> bool {
        let mut names = self.hosts.iter().map(String::as_str).chain(["localhost"]);
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || names.any(|name| name.eq_ignore_ascii_case(host))
    }
}

/// Forbids everything but the page's own files. No script may turn text into markup.
pub(super) fn restrict(headers: &mut HeaderMap) {
    let policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                  connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                  require-trusted-types-for 'script'; trusted-types 'none'";
    for (name, value) in [
        ("content-security-policy", policy),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "same-origin"),
        ("cache-control", "no-store"),
        ("cross-origin-resource-policy", "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

fn new_token() -> Result<String, Failure> {
    let mut bytes = [0; 18];
    getrandom::fill(&mut bytes).map_err(|error| Failure::failed("cannot make a token", error))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Compares hashes, so that the time does not tell how much of a token is right.
fn is(given: &[u8], token: &str) -> bool {
    Sha256::digest(given) == Sha256::digest(token)
}
