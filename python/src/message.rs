//! The messages that Python code appends. Arguments are checked, and kept until the engine has
//! copied them.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use cairnlog::bindings::Input;
use cairnlog::{ANY_QUEUE, Compression, Due, Error, KeyRule, Status};
use pyo3::exceptions::PyTypeError;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::pybacked::{PyBackedBytes, PyBackedStr};
use pyo3::sync::critical_section::with_critical_section;
use pyo3::types::{PyBytes, PyDict, PyList, PyMapping, PyString};
use smallvec::SmallVec;

use crate::append_result::host;
use crate::argument::keyword;
use crate::body::Body;
use crate::body_size::SizeLimit;
use crate::errors::{OrRaise, exception, invalid_argument};
use crate::options::address;
use crate::threads::share_interpreter;
use crate::time::{Delay, Moment};

/// The most bytes that tag, keys and properties of a message have together.
const MAX_PROPERTIES_BYTES: usize = i16::MAX as usize;

/// Most messages have so few keys and properties that their lists need no allocation.
type FewKeys<T> = SmallVec<[T; 2]>;
type FewPairs<T> = SmallVec<[(T, T); 4]>;

/// Collects keys or properties. Stops with an error if more follow when they are too large already.
#[inline(always)]
fn collect_properties<T>(
    py: Python<'_>,
    all: impl Iterator<Item = PyResult<T>>,
    bytes_of: impl Fn(&T) -> usize,
    mut keep: impl FnMut(T),
) -> PyResult<()> {
    let mut bytes = 0;
    for one in all {
        if bytes > MAX_PROPERTIES_BYTES {
            return Err(too_large(py, bytes));
        }
        let one = one?;
        // Each has a separator.
        bytes += bytes_of(&one) + 1;
        keep(one);
    }
    Ok(())
}

/// Takes over the reference to a string.
#[inline(always)]
fn text(object: Bound<'_, PyAny>) -> PyResult<PyBackedStr> {
    object.cast_into::<PyString>()?.try_into()
}

#[cold]
fn too_large(py: Python<'_>, bytes: usize) -> PyErr {
    let error = Error::new(Status::PropertiesTooLarge, "the properties are too large")
        .expected(format!("at most {MAX_PROPERTIES_BYTES} bytes"), format!("over {bytes}"));
    exception(py, &error)
}

/// The argument `keys`: several strings, not a single one.
pub(crate) type Keys<'py> = Bound<'py, PyAny>;
/// The argument `properties`: a mapping from names to values.
pub(crate) type Properties<'py> = Bound<'py, PyAny>;

/// All fields of a message except topic and body.
#[derive(Default)]
pub(crate) struct Fields {
    queue_id: i32,
    tag: Option<PyBackedStr>,
    keys: FewKeys<PyBackedStr>,
    properties: Vec<(PyBackedStr, PyBackedStr)>,
    flag: i32,
    sys_flag: i32,
    born_timestamp_ms: Option<i64>,
    born_host: Option<SocketAddr>,
    reconsume_times: i32,
    prepared_transaction_offset: i64,
    delay_level: u32,
    delay: Option<Duration>,
    deliver_at_ms: Option<i64>,
    unique_key: Option<PyBackedStr>,
    until_finished: bool,
    debounce_key: Option<PyBackedStr>,
    expires: Option<Duration>,
    priority: u32,
    compression: Compression,
    no_wait: bool,
}

/// The arguments that most calls have. [`RareFields`] has the others.
pub(crate) struct CommonFields<'py> {
    /// `None` if the store chooses the queue.
    pub(crate) queue_id: Option<i32>,
    pub(crate) tag: Option<Bound<'py, PyString>>,
    pub(crate) keys: Option<Keys<'py>>,
    pub(crate) properties: Option<Properties<'py>>,
    pub(crate) wait_store_ok: bool,
}

/// The arguments that few calls have. Each is an argument of its own, because Python then needs no
/// tuple and no dict for the call.
#[derive(Default)]
pub(crate) struct RareFields<'a, 'py> {
    pub(crate) flag: i32,
    pub(crate) sys_flag: i32,
    pub(crate) born_timestamp_ms: Option<Moment>,
    pub(crate) born_host: Option<&'a Bound<'py, PyAny>>,
    pub(crate) reconsume_times: i32,
    pub(crate) prepared_transaction_offset: i64,
    pub(crate) delay_level: u32,
    pub(crate) delay: Option<Delay>,
    pub(crate) deliver_at: Option<Moment>,
    pub(crate) unique_key: Option<Bound<'py, PyString>>,
    pub(crate) until_finished: bool,
    pub(crate) debounce_key: Option<Bound<'py, PyString>>,
    pub(crate) expires: Option<Delay>,
    pub(crate) priority: u32,
    pub(crate) compression: Option<&'a str>,
}

impl RareFields<'_, '_> {
    fn are_given(&self) -> bool {
        let numbers = self.flag | self.sys_flag | self.reconsume_times;
        numbers != 0
            || self.prepared_transaction_offset != 0
            || self.delay_level != 0
            || self.delay.is_some()
            || self.deliver_at.is_some()
            || self.unique_key.is_some()
            || self.until_finished
            || self.debounce_key.is_some()
            || self.expires.is_some()
            || self.priority != 0
            || self.compression.is_some()
            || self.born_timestamp_ms.is_some()
            || self.born_host.is_some()
    }
}

/// The fields of a message to append. A message with only a body is the usual case, and needs no
/// conversion.
pub(crate) enum Given<'f> {
    Plain { queue_id: i32, wait_store_ok: bool },
    Full(&'f Fields),
}

impl Given<'_> {
    /// Calls `append` with the engine's message.
    pub(crate) fn lend<T>(
        &self,
        topic: &str,
        body: &[u8],
        append: impl FnOnce(&cairnlog::Message<'_>) -> T,
    ) -> T {
        match self {
            Self::Plain { queue_id, wait_store_ok } => {
                let message = cairnlog::Message::new(topic, body).queue_id(*queue_id);
                append(&message.wait_store_ok(*wait_store_ok))
            }
            Self::Full(fields) => append(&fields.message(topic, body, &fields.lists())),
        }
    }
}

/// The engine's number of a queue. A program cannot name queue -1, which lets the engine choose.
#[inline(always)]
fn queue_or_any(py: Python<'_>, queue_id: Option<i32>) -> PyResult<i32> {
    match queue_id {
        None => Ok(ANY_QUEUE),
        Some(ANY_QUEUE) => {
            let error = Error::new(Status::QueueIdIllegal, "the queue id is negative");
            Err(exception(py, &error.expected("0 or more", ANY_QUEUE)))
        }
        Some(queue_id) => Ok(queue_id),
    }
}

/// Reads the argument `unique`.
#[inline(always)]
pub(crate) fn is_until_finished(py: Python<'_>, unique: &str) -> PyResult<bool> {
    match unique {
        "window" => Ok(false),
        "until_finished" => Ok(true),
        _ => {
            let what = format!("unique must be \"window\" or \"until_finished\": found {unique:?}");
            Err(invalid_argument(py, what))
        }
    }
}

/// Reads the argument `compression`.
pub(crate) fn compression_of(py: Python<'_>, name: Option<&str>) -> PyResult<Compression> {
    name.map_or(Ok(Compression::None), str::parse).or_raise(py)
}

impl CommonFields<'_> {
    /// The fields of a message from all arguments. `place` keeps those of one that is not plain.
    #[inline(always)]
    pub(crate) fn given<'f>(
        self,
        py: Python<'_>,
        rare: RareFields<'_, '_>,
        place: &'f mut Option<Fields>,
    ) -> PyResult<Given<'f>> {
        let plain = self.tag.is_none() && self.keys.is_none() && self.properties.is_none();
        if plain && !rare.are_given() {
            let queue_id = queue_or_any(py, self.queue_id)?;
            return Ok(Given::Plain { queue_id, wait_store_ok: self.wait_store_ok });
        }
        let fields = place.insert(Fields::default());
        fields.set_common(py, self)?;
        if rare.are_given() {
            fields.set_rare(py, rare)?;
        }
        Ok(Given::Full(fields))
    }

    /// All fields. `rare` has the keyword arguments that few calls have.
    pub(crate) fn with(self, py: Python<'_>, rare: Option<&Bound<'_, PyDict>>) -> PyResult<Fields> {
        let mut fields = Fields::default();
        fields.set_common(py, self)?;
        for (name, value) in rare.into_iter().flatten() {
            let name: PyBackedStr = name.extract()?;
            keyword(&name, &value, || fields.set(&name, &value))?;
        }
        fields.check(py)?;
        Ok(fields)
    }
}

/// The lists of strings that the engine's message borrows.
pub(crate) struct Lists<'a> {
    keys: FewKeys<&'a str>,
    properties: FewPairs<&'a str>,
}

impl Fields {
    fn set_common(&mut self, py: Python<'_>, common: CommonFields<'_>) -> PyResult<()> {
        if let Some(keys) = common.keys {
            keyword("keys", &keys, || self.set_keys(&keys))?;
        }
        if let Some(properties) = common.properties {
            keyword("properties", &properties, || self.set_properties(&properties))?;
        }
        self.queue_id = queue_or_any(py, common.queue_id)?;
        if let Some(tag) = common.tag {
            self.tag = Some(keyword("tag", &tag, || tag.extract())?);
        }
        self.no_wait = !common.wait_store_ok;
        Ok(())
    }

    fn set_keys(&mut self, keys: &Keys<'_>) -> PyResult<()> {
        let py = keys.py();
        let bytes_of = |key: &PyBackedStr| key.len();
        let keep = |key| self.keys.push(key);
        // A list needs no iterator object.
        if let Ok(list) = keys.cast_exact::<PyList>() {
            let collect = || collect_properties(py, list.iter().map(text), bytes_of, keep);
            return with_critical_section(list, collect);
        }
        if keys.is_instance_of::<PyString>() {
            return Err(PyTypeError::new_err("must be a list of str, not one str"));
        }
        collect_properties(py, keys.try_iter()?.map(|key| text(key?)), bytes_of, keep)
    }

    fn set_properties(&mut self, properties: &Properties<'_>) -> PyResult<()> {
        let py = properties.py();
        let pair = |(name, value)| PyResult::Ok((text(name)?, text(value)?));
        let bytes_of = |(name, value): &(PyBackedStr, PyBackedStr)| name.len() + value.len();
        let keep = |pair| self.properties.push(pair);
        if let Ok(dict) = properties.cast::<PyDict>() {
            // Without the interpreter's lock, another thread could change the dict meanwhile.
            let collect = || collect_properties(py, dict.iter().map(pair), bytes_of, keep);
            return with_critical_section(dict, collect);
        }
        let items = properties.cast::<PyMapping>()?.call_method0(intern!(py, "items"))?;
        collect_properties(py, items.try_iter()?.map(|item| pair(item?.extract()?)), bytes_of, keep)
    }

    #[inline(never)]
    fn set_rare(&mut self, py: Python<'_>, rare: RareFields<'_, '_>) -> PyResult<()> {
        let born_host = rare.born_host.map(|host| keyword("born_host", host, || address(py, host)));
        let unique_key = rare.unique_key.map(|key| keyword("unique_key", &key, || key.extract()));
        let debounce_key =
            rare.debounce_key.map(|key| keyword("debounce_key", &key, || key.extract()));
        self.flag = rare.flag;
        self.sys_flag = rare.sys_flag;
        self.born_timestamp_ms = rare.born_timestamp_ms.map(|born| born.0);
        self.born_host = born_host.transpose()?;
        self.reconsume_times = rare.reconsume_times;
        self.prepared_transaction_offset = rare.prepared_transaction_offset;
        self.delay_level = rare.delay_level;
        self.delay = rare.delay.map(|delay| delay.0);
        self.deliver_at_ms = rare.deliver_at.map(|time| time.0);
        self.unique_key = unique_key.transpose()?;
        self.until_finished = rare.until_finished;
        self.debounce_key = debounce_key.transpose()?;
        self.expires = rare.expires.map(|expires| expires.0);
        self.priority = rare.priority;
        self.compression = compression_of(py, rare.compression)?;
        self.check(py)
    }

    /// Sets a field that few messages have.
    fn set(&mut self, name: &str, value: &Bound<'_, PyAny>) -> PyResult<()> {
        match name {
            "flag" => self.flag = value.extract()?,
            "sys_flag" => self.sys_flag = value.extract()?,
            "born_timestamp_ms" => {
                let born: Option<Moment> = value.extract()?;
                self.born_timestamp_ms = born.map(|born| born.0);
            }
            "born_host" if value.is_none() => self.born_host = None,
            "born_host" => self.born_host = Some(address(value.py(), value)?),
            "reconsume_times" => self.reconsume_times = value.extract()?,
            "prepared_transaction_offset" => self.prepared_transaction_offset = value.extract()?,
            "delay_level" => self.delay_level = value.extract()?,
            "delay" => {
                let delay: Option<Delay> = value.extract()?;
                self.delay = delay.map(|delay| delay.0);
            }
            "deliver_at" => {
                let time: Option<Moment> = value.extract()?;
                self.deliver_at_ms = time.map(|time| time.0);
            }
            "unique_key" => self.unique_key = value.extract()?,
            "unique" => self.until_finished = is_until_finished(value.py(), value.extract()?)?,
            "debounce_key" => self.debounce_key = value.extract()?,
            "expires" => {
                let expires: Option<Delay> = value.extract()?;
                self.expires = expires.map(|expires| expires.0);
            }
            "priority" => self.priority = value.extract()?,
            "compression" => self.compression = compression_of(value.py(), value.extract()?)?,
            _ => {
                return Err(PyTypeError::new_err(format!("there is no keyword argument {name:?}")));
            }
        }
        Ok(())
    }

    /// Refuses fields that contradict each other.
    fn check(&self, py: Python<'_>) -> PyResult<()> {
        let delays = [self.delay_level > 0, self.delay.is_some(), self.deliver_at_ms.is_some()];
        let what = if delays.into_iter().filter(|given| *given).count() > 1 {
            "a message can have only one of delay, deliver_at and delay_level"
        } else if self.unique_key.is_some() && self.debounce_key.is_some() {
            "a message can have only one of unique_key and debounce_key"
        } else if self.until_finished && self.unique_key.is_none() {
            "unique=\"until_finished\" needs a unique_key"
        } else {
            return Ok(());
        };
        Err(exception(py, &Error::new(Status::InvalidArgument, what)))
    }

    /// When consumers get the message.
    fn due(&self) -> Due {
        match (self.delay, self.deliver_at_ms) {
            (Some(delay), _) => Due::After(delay),
            (_, Some(ms)) => {
                let since = Duration::from_millis(u64::try_from(ms).unwrap_or(0));
                Due::At(UNIX_EPOCH + since)
            }
            (None, None) => Due::Now,
        }
    }

    fn keys(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().map(|key| &**key)
    }

    fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.properties.iter().map(|(name, value)| (&**name, &**value))
    }

    /// The lists that the engine's message borrows.
    #[inline(always)]
    pub(crate) fn lists(&self) -> Lists<'_> {
        let mut lists = Lists { keys: SmallVec::new(), properties: SmallVec::new() };
        self.keys().for_each(|key| lists.keys.push(key));
        self.pairs().for_each(|pair| lists.properties.push(pair));
        lists
    }

    #[inline(always)]
    pub(crate) fn message<'a>(
        &'a self,
        topic: &'a str,
        body: &'a [u8],
        lists: &'a Lists<'_>,
    ) -> cairnlog::Message<'a> {
        self.without_lists(topic, body).keys(&lists.keys).properties(&lists.properties)
    }

    #[inline(always)]
    fn without_lists<'a>(&'a self, topic: &'a str, body: &'a [u8]) -> cairnlog::Message<'a> {
        let (unique_key, key_rule) = match (&self.debounce_key, self.until_finished) {
            (Some(key), _) => (Some(&**key), KeyRule::Debounce),
            (None, true) => (self.unique_key.as_deref(), KeyRule::UntilFinished),
            (None, false) => (self.unique_key.as_deref(), KeyRule::Window),
        };
        cairnlog::Message {
            topic,
            queue_id: self.queue_id,
            body,
            tag: self.tag.as_deref(),
            keys: &[],
            properties: &[],
            flag: self.flag,
            sys_flag: self.sys_flag,
            born_timestamp_ms: self.born_timestamp_ms,
            born_host: self.born_host,
            reconsume_times: self.reconsume_times,
            prepared_transaction_offset: self.prepared_transaction_offset,
            delay_level: self.delay_level,
            due: self.due(),
            expires: self.expires,
            priority: self.priority,
            unique_key,
            key_rule,
            no_overlap: false,
            compression: self.compression,
            wait_store_ok: !self.no_wait,
        }
    }
}

/// One message to append, for `Store.append_many`, `Store.begin_transaction` and `encode_batch`.
///
/// It takes the arguments of `Store.append`. A body that is not `bytes` is copied, unless it is
/// over 4 MiB and too large for each open store. That raises InvalidMessageError.
///
/// >>> message = cairnlog.Message("orders", b"20 pears", queue_id=3, tag="new", keys=["42"])
/// >>> message.topic, message.queue_id, message.body
/// ('orders', 3, b'20 pears')
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Message {
    topic: PyBackedStr,
    body: PyBackedBytes,
    fields: Fields,
}

impl Message {
    pub(crate) fn lists(&self) -> Lists<'_> {
        self.fields.lists()
    }

    pub(crate) fn lend<'a>(&'a self, lists: &'a Lists<'_>) -> cairnlog::Message<'a> {
        self.fields.message(&self.topic, &self.body, lists)
    }

    /// Fails if the body is far too large for a store.
    pub(crate) fn check_size(&self, store: &cairnlog::Store) -> cairnlog::Result<()> {
        store.check_growth(Input::Body, 0..self.body.len())
    }

    /// A message of this topic without a body, with those fields of `shared` that a batch can get
    /// from its messages.
    pub(crate) fn with_only_shared(&self, py: Python<'_>, shared: &cairnlog::Message<'_>) -> Self {
        let fields = Fields {
            queue_id: shared.queue_id,
            sys_flag: shared.sys_flag,
            born_timestamp_ms: shared.born_timestamp_ms,
            born_host: shared.born_host,
            reconsume_times: shared.reconsume_times,
            no_wait: !shared.wait_store_ok,
            ..Fields::default()
        };
        Self { topic: self.topic.clone_ref(py), body: PyBytes::new(py, &[]).into(), fields }
    }
}

/// The positional and the named arguments of a call.
type Arguments<'a, 'py> = ((&'a str, Bound<'py, PyAny>), Bound<'py, PyDict>);

#[pymethods(crate = "crate::argument")]
impl Message {
    #[new]
    #[pyo3(signature = (topic, body, *, queue_id=None, tag=None, keys=None, properties=None,
                        wait_store_ok=true, **rare))]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn new(
        py: Python<'_>,
        topic: PyBackedStr,
        body: &Bound<'_, PyAny>,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        wait_store_ok: bool,
        rare: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Self> {
        let body = Body::within("body", body, SizeLimit::of_open_stores(Input::Body))?;
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok };
        Ok(Self { topic, body: PyBackedBytes::from(body.0), fields: common.with(py, rare)? })
    }

    /// The topic.
    #[getter]
    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    /// The body.
    #[getter]
    fn body<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        Ok(self.body.clone_ref(py).into_pyobject(py)?.into_any())
    }

    /// The number of the queue inside the topic. 0 if you have not chosen one.
    #[getter]
    fn queue_id(&self) -> i32 {
        self.fields.queue_id.max(0)
    }

    /// The tag, or None.
    #[getter]
    fn tag(&self) -> Option<&str> {
        self.fields.tag.as_deref()
    }

    /// The keys.
    #[getter]
    fn keys(&self) -> Vec<&str> {
        self.fields.keys().collect()
    }

    /// The properties, without tag and keys.
    #[getter]
    fn properties<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let properties = PyDict::new(py);
        for (name, value) in &self.fields.properties {
            properties.set_item(&**name, &**value)?;
        }
        Ok(properties)
    }

    /// All arguments of the constructor, for `copy` and `pickle`.
    fn __getnewargs_ex__<'py>(&self, py: Python<'py>) -> PyResult<Arguments<'_, 'py>> {
        let fields = &self.fields;
        let named = PyDict::new(py);
        let queue_id = Some(fields.queue_id).filter(|id| *id != ANY_QUEUE);
        named.set_item("queue_id", queue_id)?;
        named.set_item("tag", self.tag())?;
        named.set_item("keys", self.keys())?;
        named.set_item("properties", self.properties(py)?)?;
        named.set_item("wait_store_ok", !fields.no_wait)?;
        named.set_item("flag", fields.flag)?;
        named.set_item("sys_flag", fields.sys_flag)?;
        named.set_item("born_timestamp_ms", fields.born_timestamp_ms)?;
        named.set_item("born_host", fields.born_host.map(host))?;
        named.set_item("reconsume_times", fields.reconsume_times)?;
        named.set_item("prepared_transaction_offset", fields.prepared_transaction_offset)?;
        named.set_item("delay_level", fields.delay_level)?;
        named.set_item("delay", fields.delay.map(|delay| delay.as_secs_f64()))?;
        named.set_item("deliver_at", fields.deliver_at_ms)?;
        named.set_item("unique_key", fields.unique_key.as_deref())?;
        named
            .set_item("unique", if fields.until_finished { "until_finished" } else { "window" })?;
        named.set_item("debounce_key", fields.debounce_key.as_deref())?;
        named.set_item("expires", fields.expires.map(|expires| expires.as_secs_f64()))?;
        named.set_item("priority", fields.priority)?;
        match fields.compression {
            Compression::Lz4 => named.set_item("compression", "lz4")?,
            Compression::Zstd => named.set_item("compression", "zstd")?,
            _ => {}
        }
        Ok(((self.topic(), self.body(py)?), named))
    }

    fn __repr__(&self) -> String {
        format!(
            "Message({:?}, <{} bytes>, queue_id={})",
            self.topic.as_str(),
            self.body.len(),
            self.queue_id()
        )
    }
}

/// The messages of a Python iterable. `argument` is the name for errors.
pub(crate) fn each_message<'py>(
    argument: &'static str,
    messages: &Bound<'py, PyAny>,
) -> PyResult<impl Iterator<Item = PyResult<Bound<'py, Message>>>> {
    if messages.cast::<PyMapping>().is_ok() {
        let what = format!("{argument} must be a list of messages, and not a mapping");
        return Err(PyTypeError::new_err(what));
    }
    let all = keyword(argument, messages, || messages.try_iter())?;
    Ok(all.enumerate().map(move |(index, message)| {
        share_interpreter(messages.py(), index);
        keyword(argument, messages, || Ok(message?.cast_into()?))
    }))
}

/// Calls `append` with the engine's messages. This needs no interpreter.
pub(crate) fn lend_all<'m, T>(
    messages: &'m [Py<Message>],
    append: impl FnOnce(&[cairnlog::Message<'_>]) -> T,
) -> T {
    let messages = messages.iter().map(Py::get);
    let keys: Vec<_> = messages.clone().flat_map(|message| message.fields.keys()).collect();
    let pairs: Vec<_> = messages.clone().flat_map(|message| message.fields.pairs()).collect();
    let mut keys = keys.as_slice();
    let mut pairs = pairs.as_slice();
    let lend = |Message { topic, body, fields }: &'m Message| {
        let own_keys = keys.split_off(..fields.keys.len()).unwrap_or_default();
        let own_pairs = pairs.split_off(..fields.properties.len()).unwrap_or_default();
        fields.without_lists(topic, body).keys(own_keys).properties(own_pairs)
    };
    let lent: Vec<_> = messages.map(lend).collect();
    append(&lent)
}
