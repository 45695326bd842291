//! A broker that is also a name server. Each topic has one queue on each broker that it lists. A
//! script can replace any answer.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use serde_json::{Value, json};

use crate::cluster::queues::SERIES_TOPIC;
use crate::files::codec::PropertyIter;
use crate::files::codec::batch::BatchItems;
use crate::protocol::remoting::{Command, Request};
use crate::sys::sync::Mutex;

pub(super) enum Reply {
    /// The broker does its work and answers.
    Usual,
    /// It does nothing, and answers with a code, fields and a body.
    With(i64, Value, Vec<u8>),
    /// It does nothing, and answers with a code and a remark.
    Refusal(i64, &'static str),
    /// It does its work, and sends these bytes in the place of the answer.
    Bytes(Vec<u8>),
    /// It does its work, and closes the connection.
    Close,
}

impl Reply {
    pub(super) fn code(code: i64) -> Self {
        Self::With(code, json!({}), Vec::new())
    }

    pub(super) fn fields(fields: Value) -> Self {
        Self::With(0, fields, Vec::new())
    }

    pub(super) fn body(body: &Value) -> Self {
        Self::With(0, json!({}), body.to_string().into_bytes())
    }
}

/// Gets the number of earlier requests of its kind, and the fields of this one.
type Script = Box<dyn FnMut(usize, &Value) -> Reply + Send>;

#[derive(Default)]
pub(super) struct State {
    /// The names and addresses of the brokers that it lists.
    pub(super) brokers: Vec<(&'static str, String)>,
    /// The bodies of the stored messages.
    pub(super) stored: Vec<String>,
    /// The key-value table of a name server.
    values: HashMap<String, Value>,
    requests: Vec<Command>,
    scripts: Vec<(Vec<i64>, usize, Script)>,
}

pub(super) struct Broker {
    pub(super) address: String,
    pub(super) state: Arc<Mutex<State>>,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Broker {
    /// It lists itself as the broker `a`.
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let brokers = vec![("a", address.clone())];
        let state = Arc::new(Mutex::new(State { brokers, ..State::default() }));
        let is_stopped = Arc::<AtomicBool>::default();
        let shared = Arc::clone(&state);
        let stops = Arc::clone(&is_stopped);
        let accept = move || {
            std::thread::scope(|scope| {
                let mut open = Vec::new();
                for socket in listener.incoming().take_while(|_| !stops.load(Ordering::SeqCst)) {
                    let socket = socket.unwrap();
                    let shared = &shared;
                    open.push(socket.try_clone().unwrap());
                    scope.spawn(move || {
                        while serve(&socket, shared).is_some() {}
                        let _ = socket.shutdown(Shutdown::Both);
                    });
                }
                open.iter().for_each(|socket| drop(socket.shutdown(Shutdown::Both)));
            });
        };
        Self { address, state, is_stopped, thread: Some(std::thread::spawn(accept)) }
    }

    /// Each of its topics has ten priorities.
    pub(super) fn with_priorities() -> Self {
        let broker = Self::start();
        let settings = json!({
            "brokerName": "a", "brokerAddrs": { "0": broker.address }, "perm": 6,
            "readQueueNums": 10, "writeQueueNums": 10, "topicSysFlag": 1 << 16,
        });
        let route = json!({ "brokerDatas": [settings], "queueDatas": [settings] });
        broker.on(&[Request::Route], move |_| Reply::body(&route));
        broker.on(&[Request::Topic], move |_| Reply::body(&settings));
        broker
    }

    /// Lets a script answer these requests from now on.
    pub(super) fn on(
        &self,
        requests: &[Request],
        mut script: impl FnMut(usize) -> Reply + Send + 'static,
    ) {
        self.add_script(requests, Box::new(move |count, _| script(count)));
    }

    /// Like [`Broker::on`], with a script that gets the fields of each request.
    pub(super) fn on_fields(
        &self,
        requests: &[Request],
        script: impl Fn(&Value) -> Reply + Send + 'static,
    ) {
        self.add_script(requests, Box::new(move |_, fields| script(fields)));
    }

    fn add_script(&self, requests: &[Request], script: Script) {
        let codes = requests.iter().map(|request| *request as i64).collect();
        self.state.lock().scripts.insert(0, (codes, 0, script));
    }

    pub(super) fn stored(&self) -> Vec<String> {
        self.state.lock().stored.clone()
    }

    /// The fields and the body of each request of a kind.
    pub(super) fn seen(&self, request: Request) -> Vec<(Value, String)> {
        let state = self.state.lock();
        let seen = state.requests.iter().filter(|it| it.code() == Some(request as i64));
        seen.map(|it| (it.fields().clone(), String::from_utf8_lossy(&it.body).into())).collect()
    }

    /// The value of a property in each request for a single message.
    pub(super) fn sent_property(&self, name: &str) -> Vec<Option<String>> {
        let value = |(fields, _): (Value, String)| {
            let found = PropertyIter::new(fields["i"].as_str().unwrap().as_bytes()).find(name);
            found.map(|value| String::from_utf8_lossy(value).into_owned())
        };
        self.seen(Request::Send).into_iter().map(value).collect()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        drop(TcpStream::connect(&self.address));
        self.thread.take().unwrap().join().unwrap();
    }
}

fn frame(header: &Value, body: &[u8]) -> Vec<u8> {
    let header = header.to_string().into_bytes();
    let lengths = [4 + header.len() + body.len(), header.len()];
    [lengths.map(|it| (it as u32).to_be_bytes()).as_flattened(), &header, body].concat()
}

/// Answers one request. `None` ends the connection.
fn serve(mut socket: &TcpStream, state: &Mutex<State>) -> Option<()> {
    let mut read = |length: usize| {
        let mut bytes = vec![0; length];
        socket.read_exact(&mut bytes).ok().map(|()| bytes)
    };
    let [all, header] =
        [(); 2].map(|()| read(4).map(|it| u32::from_be_bytes(it.try_into().unwrap())));
    let all = all? as usize;
    let header = header? as usize;
    let head = read(header)?;
    let body = read(all - 4 - header)?;
    let request = Command { header: serde_json::from_slice(&head).unwrap(), body };
    let mut state = state.lock();
    let opaque = request.header["opaque"].clone();
    let script = state.scripts.iter_mut().find(|it| it.0.contains(&request.code().unwrap()));
    let reply = script.map_or(Reply::Usual, |(_, count, script)| {
        *count += 1;
        script(*count - 1, request.fields())
    });
    let usual =
        (!matches!(reply, Reply::With(..) | Reply::Refusal(..))).then(|| state.work(&request));
    state.requests.push(request);
    drop(state);
    let bytes = match (reply, usual) {
        (Reply::With(code, fields, body), _)
        | (Reply::Usual, Some(Reply::With(code, fields, body))) => {
            frame(&json!({ "code": code, "flag": 1, "opaque": opaque, "extFields": fields }), &body)
        }
        (Reply::Refusal(code, remark), _) => {
            frame(&json!({ "code": code, "flag": 1, "opaque": opaque, "remark": remark }), &[])
        }
        (Reply::Bytes(bytes), _) => bytes,
        _ => return None,
    };
    socket.write_all(&bytes).ok()
}

fn is_unused(topic: &Value, brokers: &[Value]) -> bool {
    brokers.is_empty() || topic == "%RETRY%g" || topic == SERIES_TOPIC
}

impl State {
    fn work(&mut self, request: &Command) -> Reply {
        let is = |kind: Request| request.code() == Some(kind as i64);
        let queues = json!({ "readQueueNums": 1, "writeQueueNums": 1, "perm": 6 });
        let listed = |(name, address): &(&str, String)| {
            let mut broker = queues.clone();
            (broker["brokerName"], broker["brokerAddrs"]) = (json!(name), json!({ "0": address }));
            broker
        };
        let brokers: Vec<_> = self.brokers.iter().map(listed).collect();
        if is(Request::Brokers) {
            let table = brokers.into_iter().map(|it| (it["brokerName"].to_string(), it));
            Reply::body(&json!({ "brokerAddrTable": table.collect::<Value>() }))
        } else if is(Request::Route) && is_unused(&request.fields()["topic"], &brokers) {
            Reply::code(17)
        } else if is(Request::Route) {
            Reply::body(&json!({ "brokerDatas": brokers, "queueDatas": brokers }))
        } else if is(Request::SetValue) {
            let fields = request.fields();
            self.values.insert(fields["key"].to_string(), fields["value"].clone());
            Reply::code(0)
        } else if is(Request::Value) {
            let value = self.values.get(&request.fields()["key"].to_string());
            value.map_or(Reply::code(22), |value| Reply::fields(json!({ "value": value })))
        } else if is(Request::Topic) || is(Request::Group) {
            Reply::body(&queues)
        } else if is(Request::Send) {
            self.store([&*request.body])
        } else if is(Request::SendBatch) {
            self.store(BatchItems::new(&request.body).map(|item| item.unwrap().body))
        } else if is(Request::Lock) {
            Reply::body(&json!({ "lockOKMQSet": [{}] }))
        } else if is(Request::Pop) {
            Reply::code(210)
        } else {
            Reply::fields(json!({ "offset": "0" }))
        }
    }

    /// The physical offset of a message is its queue offset.
    fn store<'b>(&mut self, bodies: impl IntoIterator<Item = &'b [u8]>) -> Reply {
        let first = self.stored.len();
        self.stored.extend(bodies.into_iter().map(|body| String::from_utf8_lossy(body).into()));
        let ids = (first..self.stored.len()).map(|offset| format!("7F00000100002A9F{offset:016X}"));
        let ids = ids.collect::<Vec<_>>().join(",");
        Reply::fields(json!({ "msgId": ids, "queueOffset": first.to_string() }))
    }
}
