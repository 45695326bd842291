//! `web`: shows a store in the browser.
//!
//! The scripts in `page/` make the page from answers in JSON, and put all values into it as text. A
//! request passes the [`guard`], and gets its answer from [`views`], [`jobs`], [`life`] or
//! [`acts`]. These read the store as the other commands do. What takes long or needs a history
//! comes from [`watch`].

mod acts;
mod content;
mod guard;
mod jobs;
mod life;
mod problems;
mod ranges;
mod search;
mod site;
mod views;
mod watch;

use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use cairnlog::StoreOptions;
use oxhttp::Server;
use oxhttp::model::header::CONTENT_TYPE;
use oxhttp::model::{Body, HeaderValue, Request, Response, StatusCode};
use serde_json::json;

use self::guard::Guard;
use self::site::{Asked, Site};
use crate::arguments::Web;
use crate::failure::{Failure, Outcome, report};
use crate::open;
use crate::output::Output;
use crate::sys::interrupt;

/// How often to check for Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The limits of requests. The HTTP library allows 8 KiB for address and headers.
const MAX_CONNECTIONS: usize = 64;
const MAX_BODY_BYTES: u64 = 64 << 10;
const PATIENCE: Duration = Duration::from_secs(120);

const SCRIPT: &str = "text/javascript; charset=utf-8";
/// The files of the page: name, type and content.
const FILES: [(&str, &str, &str); 15] = [
    ("", "text/html; charset=utf-8", include_str!("page/page.html")),
    ("page.css", "text/css; charset=utf-8", include_str!("page/page.css")),
    ("icon.svg", "image/svg+xml", include_str!("page/icon.svg")),
    ("page.js", SCRIPT, include_str!("page/page.js")),
    ("body.js", SCRIPT, include_str!("page/body.js")),
    ("charts.js", SCRIPT, include_str!("page/charts.js")),
    ("dom.js", SCRIPT, include_str!("page/dom.js")),
    ("format.js", SCRIPT, include_str!("page/format.js")),
    ("job_views.js", SCRIPT, include_str!("page/job_views.js")),
    ("log_views.js", SCRIPT, include_str!("page/log_views.js")),
    ("overview.js", SCRIPT, include_str!("page/overview.js")),
    ("parts.js", SCRIPT, include_str!("page/parts.js")),
    ("pointer.js", SCRIPT, include_str!("page/pointer.js")),
    ("search.js", SCRIPT, include_str!("page/search.js")),
    ("server.js", SCRIPT, include_str!("page/server.js")),
];

pub(crate) fn run(command: &Web, options: StoreOptions) -> Outcome {
    let opened = open::reader(&command.dir, &options);
    if !opened.as_ref().is_err_and(|error| open::is_damage(error.status())) {
        open::or_empty(opened, &command.dir)?;
    }
    let guard = Arc::new(Guard::new(command)?);
    let site = Arc::new(Site::new(command.dir.clone(), options));
    let wanted = command.listen.unwrap_or(Web::USUAL);
    let cannot_listen = |error| Failure::failed(format!("cannot listen on {wanted}"), error);
    let mut address = free_address(wanted, command.listen.is_none()).map_err(cannot_listen)?;
    let own_guard = Arc::clone(&guard);
    let own_site = Arc::clone(&site);
    Server::new(move |request| respond(&own_guard, &own_site, request))
        .bind(address)
        .with_global_timeout(PATIENCE)
        .with_max_concurrent_connections(MAX_CONNECTIONS)
        .spawn()
        .map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Failure::no_thread(&error),
            _ => cannot_listen(error),
        })?;
    watch::start(&site)?;
    if !address.ip().is_loopback() {
        report(&format!(
            "other machines can connect to {address}. They need the token in the address. Nothing \
             is encrypted, so prefer ssh -L"
        ));
    }
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let mut output = Output::new();
    guard.addresses(address).try_for_each(|address| output.line(address))?;
    output.flush()?;
    if command.allow_changes {
        report("the first address only shows the store, the second one also allows changes");
    }
    loop {
        interrupt::check()?;
        thread::sleep(POLL_INTERVAL);
    }
}

/// Finds the port, because the HTTP library does not tell which one it gets for 0.
fn free_address(wanted: SocketAddr, takes_any: bool) -> io::Result<SocketAddr> {
    match TcpListener::bind(wanted) {
        Err(_) if takes_any => TcpListener::bind((wanted.ip(), 0))?.local_addr(),
        listener => listener?.local_addr(),
    }
}

fn respond(guard: &Guard, site: &Site, request: &mut Request<Body>) -> Response<Body> {
    let answered = guard.admit(request).and_then(|name| answer(site, &name, request));
    let (status, (kind, text)) = match answered {
        Ok(content) => (StatusCode::OK, content),
        Err((status, why)) => (status, ("text/plain; charset=utf-8", format!("{why}\n"))),
    };
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    guard::restrict(response.headers_mut());
    response
}

/// The type and the text of an answer. If the store fails, the answer has the field `failure`.
fn answer(
    site: &Site,
    name: &str,
    request: &mut Request<Body>,
) -> Result<(&'static str, String), guard::Refusal> {
    if let Some((_, kind, text)) = FILES.iter().find(|(file, ..)| *file == name) {
        return Ok((kind, (*text).to_owned()));
    }
    let mut fields = request.uri().query().unwrap_or_default().as_bytes().to_vec();
    if name == guard::ACT {
        fields.clear();
        let read = request.body_mut().take(MAX_BODY_BYTES + 1).read_to_end(&mut fields);
        if !read.is_ok_and(|bytes| bytes as u64 <= MAX_BODY_BYTES) {
            return Err((StatusCode::PAYLOAD_TOO_LARGE, "The request is too large."));
        }
    }
    let view = match name {
        "now" => views::now,
        "queues" => jobs::queues,
        "jobs" => jobs::jobs,
        "job" => jobs::job,
        "series" => jobs::series,
        "filters" => jobs::filters,
        "workers" => jobs::workers,
        "groups" => views::groups,
        "group" => views::group,
        "dead_letters" => views::dead_letters,
        "topics" => views::topics,
        "messages" => views::messages,
        "delayed" => views::delayed,
        "message" => life::message,
        guard::ACT => acts::act,
        _ => return Err(guard::NOT_FOUND),
    };
    let answer = view(site, &Asked::new(site, &fields));
    let answer = answer.unwrap_or_else(|failure| json!({ "failure": site::text_of(failure) }));
    Ok(("application/json", answer.to_string()))
}
