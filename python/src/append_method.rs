//! The arguments of the methods that append one message.

/// Defines a method for Python with all fields of a message as its arguments. It calls the method
/// after `=` with the topic, the body and the other fields. A prepared queue leaves out the three
/// arguments in parentheses, which choose the queue.
macro_rules! append_method {
    (
        $(#[$($doc:tt)*])*
        $Class:ident . $name:ident ($($topic:ident, $queue_id:ident, $priority:ident)?)
        -> $Result:ty = $append:ident
    ) => {
        #[pymethods(crate = "crate::argument")]
        impl $Class {
            $(#[$($doc)*])*
            #[pyo3(signature = (
                $($topic,)? body, *, $($queue_id=None,)? tag=None, keys=None, properties=None,
                wait_store_ok=true, flag=0, sys_flag=0, born_timestamp_ms=None, born_host=None,
                reconsume_times=0, prepared_transaction_offset=0, delay_level=0, delay=None,
                deliver_at=None, unique_key=None, unique="window", debounce_key=None,
                expires=None, $($priority=0,)? compression=None
            ))]
            #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
            fn $name(
                &self,
                py: Python<'_>,
                $($topic: &str,)?
                body: &Bound<'_, PyAny>,
                $($queue_id: Option<i32>,)?
                tag: Option<Bound<'_, pyo3::types::PyString>>,
                keys: Option<$crate::message::Keys<'_>>,
                properties: Option<$crate::message::Properties<'_>>,
                wait_store_ok: bool,
                flag: i32,
                sys_flag: i32,
                born_timestamp_ms: Option<$crate::time::Moment>,
                born_host: Option<&Bound<'_, PyAny>>,
                reconsume_times: i32,
                prepared_transaction_offset: i64,
                delay_level: u32,
                delay: Option<$crate::time::Delay>,
                deliver_at: Option<$crate::time::Moment>,
                unique_key: Option<Bound<'_, pyo3::types::PyString>>,
                unique: &str,
                debounce_key: Option<Bound<'_, pyo3::types::PyString>>,
                expires: Option<$crate::time::Delay>,
                $($priority: u32,)?
                compression: Option<&str>,
            ) -> PyResult<$Result> {
                let body = $crate::body::Body::for_store(self.engine(), body)?;
                let common = $crate::message::CommonFields {
                    queue_id: None $(.or($queue_id))?,
                    tag,
                    keys,
                    properties,
                    wait_store_ok,
                };
                let rare = $crate::message::RareFields {
                    flag,
                    sys_flag,
                    born_timestamp_ms,
                    born_host,
                    reconsume_times,
                    prepared_transaction_offset,
                    delay_level,
                    delay,
                    deliver_at,
                    unique_key,
                    until_finished: $crate::message::is_until_finished(py, unique)?,
                    debounce_key,
                    expires,
                    priority: 0 $(| $priority)?,
                    compression,
                };
                let mut fields = None;
                let given = common.given(py, rare, &mut fields)?;
                self.$append(py, $($topic,)? body.as_bytes(), &given)
            }
        }
    };
}
pub(crate) use append_method;
