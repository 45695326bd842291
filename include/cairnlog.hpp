// cairnlog for C++17 and later: the functions of cairnlog.h as classes. They free what they hold,
// and throw cairnlog::Error where a C function returns a status.
//
//     cairnlog::Store store("data", {{"flush_mode", "sync"}});
//     store.append("orders", "20 pears");  // returns when the message is on disk
//     for (const auto &message : store.messages()) {
//         std::println("{}: {}", message.topic(), message.body());
//     }
//
// The methods have the names of the C functions: cairn_store_backlog is Store::backlog. The comment
// of the C function has the limits and the rare cases. For everything else, call the C functions
// with get().
//
// For a listener, call cairn_push_consumer_start. The retry of a call that hangs can overlap that
// call on another thread, so guard the data that both use.
#ifndef CAIRNLOG_HPP
#define CAIRNLOG_HPP

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <exception>
#include <future>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "cairnlog.h"

#if defined(__SANITIZE_THREAD__)
#define CAIRNLOG_THREAD_SANITIZER
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define CAIRNLOG_THREAD_SANITIZER
#endif
#endif

namespace cairnlog {

// The failure of a call. what() says what happened.
class Error : public std::runtime_error {
public:
    Error(cairn_status status, const cairn_error *error)
        : std::runtime_error(cairn_error_message(error)), status_(status) {
        if (status == CAIRN_STATUS_CONFLICT) {
            next_queue_offset_ = cairn_error_offset(error);
        }
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        if (cairn_error_appended(error, &result) == CAIRN_STATUS_OK) {
            appended_ = std::make_shared<const Results>(1, result);
        }
    }

    Error(cairn_status status, const cairn_error *error, std::vector<cairn_append_result> appended)
        : Error(status, error) {
        appended_ = std::make_shared<const Results>(std::move(appended));
    }

    // A failure that the classes find before they call the library.
    Error(cairn_status status, const std::string &text)
        : std::runtime_error(text), status_(status) {}

    cairn_status status() const noexcept { return status_; }

    // The positions of the messages that are in the log although the call failed. Do not append
    // them again. After CAIRN_STATUS_FLUSH_TIMEOUT they may not be durable yet.
    std::vector<cairn_append_result> appended() const { return appended_ ? *appended_ : Results(); }

    // After CAIRN_STATUS_CONFLICT, the queue offset that the next message of the queue gets.
    std::optional<std::int64_t> next_queue_offset() const noexcept { return next_queue_offset_; }

private:
    using Results = std::vector<cairn_append_result>;

    cairn_status status_;
    std::optional<std::int64_t> next_queue_offset_;
    // Shared, so that copying an exception cannot throw.
    std::shared_ptr<const Results> appended_;
};

// The end of a poll by Consumer::interrupt. The consumer stays usable.
class Interrupted : public Error {
public:
    using Error::Error;
};

// Names and values of options, as in docs/reference/options.md. Where a function takes them, it
// also takes a container of pairs of texts, such as a std::map.
using Options = std::initializer_list<std::pair<std::string_view, std::string_view>>;

using Time = std::chrono::time_point<std::chrono::system_clock, std::chrono::milliseconds>;

namespace detail {

inline cairn_str text(std::string_view text) { return {text.data(), text.size()}; }

inline std::string_view view(cairn_str text) {
    return text.length == 0 ? std::string_view() : std::string_view(text.data, text.length);
}

inline std::string_view view(cairn_bytes bytes) {
    return view(cairn_str{reinterpret_cast<const char *>(bytes.data), bytes.length});
}

inline std::string copy(cairn_str text) { return std::string(view(text)); }

inline Time time(std::int64_t time_ms) { return Time(std::chrono::milliseconds(time_ms)); }

template <typename Value> std::optional<Value> unless(bool is_none, Value value) {
    return is_none ? std::nullopt : std::optional(std::move(value));
}

inline auto unless_empty(cairn_str text) { return unless(text.length == 0, copy(text)); }

template <typename Value> std::optional<Value> first(std::vector<Value> values) {
    return values.empty() ? std::nullopt : std::optional(std::move(values.front()));
}

using OwnedError = std::unique_ptr<cairn_error, void (*)(cairn_error *)>;

// Lets a template take containers of pairs, or of texts.
template <typename Range>
using if_pairs =
    decltype(std::string_view(std::get<1>(*std::begin(std::declval<const Range &>()))));
template <typename Range>
using if_texts = std::enable_if_t<
    std::is_convertible_v<decltype(*std::begin(std::declval<const Range &>())), std::string_view>>;

// Calls a C function with the address of its error object, and throws that error.
template <typename Call> void check(Call call) {
    cairn_error *error = nullptr;
    const cairn_status status = call(&error);
    const OwnedError owner(error, cairn_error_free);
    if (status == CAIRN_STATUS_INTERRUPTED) {
        throw Interrupted(status, error);
    }
    if (status != CAIRN_STATUS_OK) {
        throw Error(status, error);
    }
}

// Calls a C function with these arguments and the address of its error object.
template <typename Function, typename... Arguments>
void run(Function function, Arguments... arguments) {
    check([&](cairn_error **error) { return function(arguments..., error); });
}

// Like run, but returns the error.
template <typename Function>
std::optional<Error> failure_of(Function function, cairn_store *store) {
    cairn_error *error = nullptr;
    const cairn_status status = function(store, &error);
    const OwnedError owner(error, cairn_error_free);
    return status == CAIRN_STATUS_OK ? std::nullopt : std::optional(Error(status, error));
}

// Like run, for a function whose last argument before the error is its result.
template <typename Value, typename Function, typename... Arguments>
Value ask(Function function, Arguments... arguments) {
    Value value = {};
    run(function, arguments..., &value);
    return value;
}

// Calls a function that gives an element of a list.
template <typename Value, typename Function, typename... Arguments>
Value element(Function function, Arguments... arguments) {
    Value value = {};
    if constexpr (!std::is_same_v<Value, cairn_str>) {
        value.struct_size = sizeof value;
    }
    if constexpr (std::is_same_v<Value, cairn_message_view>) {
        value.lazy_body = 1;
    }
    check([&](cairn_error **) { return function(arguments..., &value); });
    return value;
}

inline std::uint64_t milliseconds(std::chrono::milliseconds time) {
    return time.count() < 0 ? 0 : static_cast<std::uint64_t>(time.count());
}

inline std::int64_t since_epoch(std::chrono::system_clock::time_point time) {
    using std::chrono::milliseconds;
    return std::chrono::ceil<milliseconds>(time.time_since_epoch()).count();
}

// Any time of the system's clock, rounded down to milliseconds like the store time of a message.
struct StoreTime {
    template <typename Duration>
    StoreTime(std::chrono::time_point<std::chrono::system_clock, Duration> time)
        : time_ms(std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch()).count()) {}

    std::int64_t time_ms;
};

using OwnedOptions = std::unique_ptr<cairn_options, void (*)(cairn_options *)>;

template <typename Pairs> OwnedOptions store_options(const Pairs &options) {
    OwnedOptions given(cairn_options_new(), cairn_options_free);
    for (const auto &[name, value] : options) {
        run(cairn_options_set, given.get(), text(name), text(value));
    }
    return given;
}

} // namespace detail

// A message to append. It refers to its texts, so they must exist until the append returns.
struct Message {
    std::string_view topic = {};
    std::string_view body = {};
    std::string_view tag = {};
    std::vector<std::string_view> keys = {};
    std::vector<std::pair<std::string_view, std::string_view>> properties = {};
    std::int32_t queue_id = CAIRN_ANY_QUEUE;
    // A level of the option message_delay_level, from 1. 0 for no delay.
    std::int32_t delay_level = 0;
    // With flush_mode=sync: whether to wait for the sync.
    bool wait = true;
    // How long to wait before consumers get the message.
    std::chrono::milliseconds delay = {};
    // When consumers get the message.
    std::optional<std::chrono::system_clock::time_point> deliver_at = {};
    // A key against duplicates. If the topic has a message with it, nothing is appended, and
    // `repeated` in the result is 1.
    std::string_view unique_key = {};
    // The TTL: how long consumers can get the message, from the time at which it is due. 0 for no
    // limit.
    std::chrono::milliseconds expires = {};
    // How urgent the message is, in a topic with priorities. It takes the place of queue_id.
    std::uint32_t priority = 0;
    // The message replaces the scheduled job of the topic that was appended with this key.
    std::string_view debounce_key = {};
    // Whether unique_key counts until the job is finished, dead or cancelled, and not for a time.
    bool unique_until_finished = false;
    // For Store::every: whether to skip a run while the last one is unfinished.
    bool no_overlap = false;
    // How to compress the body. One that does not shrink is stored as it is.
    cairn_compression compression = CAIRN_COMPRESSION_NONE;
};

namespace detail {

// A message in the form of the C API.
struct GivenMessage {
    explicit GivenMessage(const Message &message) {
        for (const auto key : message.keys) {
            keys.push_back(text(key));
        }
        for (const auto &[name, value] : message.properties) {
            properties.push_back({text(name), text(value)});
        }
        given.topic = text(message.topic);
        given.body = {reinterpret_cast<const std::uint8_t *>(message.body.data()),
                      message.body.size()};
        given.tag = text(message.tag);
        given.keys = keys.data();
        given.key_count = keys.size();
        given.properties = properties.data();
        given.property_count = properties.size();
        given.queue_id = message.queue_id;
        // The append refuses a negative level or time.
        given.delay_level = static_cast<std::uint32_t>(message.delay_level);
        given.delay_ms = static_cast<std::uint64_t>(message.delay.count());
        if (message.deliver_at) {
            given.deliver_at_ms = since_epoch(*message.deliver_at);
        }
        given.unique_key = text(message.unique_key);
        given.expires_ms = static_cast<std::uint64_t>(message.expires.count());
        given.priority = message.priority;
        given.debounce_key = text(message.debounce_key);
        given.unique_until_finished = message.unique_until_finished;
        given.no_overlap = message.no_overlap;
        given.compression = message.compression;
        given.wait_mode = message.wait ? CAIRN_WAIT_MODE_STORE_OK : CAIRN_WAIT_MODE_NONE;
    }

    // `given` points into the vectors, so it survives a move and no copy.
    GivenMessage(GivenMessage &&) = default;

    std::vector<cairn_str> keys;
    std::vector<cairn_property> properties;
    cairn_message given = CAIRN_MESSAGE_INIT;
};

// Collects messages for cairn_store_append_batch or cairn_store_append_packed. It copies them.
class GivenBatch {
public:
    enum class Kind { batch, pack };

    GivenBatch(cairn_store *store, Kind kind) : store_(store), kind_(kind) {}

    void add(const Message &message) {
        if (bytes().length == 0) {
            topic_ = message.topic;
            queue_id_ = message.queue_id;
        } else if (message.topic != topic_ || message.queue_id != queue_id_) {
            throw Error(CAIRN_STATUS_BATCH_ILLEGAL,
                        "the messages of a batch must have the same topic and queue");
        }
        wait_ = wait_ || message.wait;
        const GivenMessage lent(message);
        const auto add_to =
            kind_ == Kind::pack ? cairn_store_add_to_pack : cairn_store_add_to_batch;
        run(add_to, store_, items_.get(), &lent.given);
    }

    // With a queue offset, the append is conditional.
    cairn_append_result append(std::optional<std::int64_t> queue_offset = {}) const {
        const cairn_message shared = this->shared();
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        if (queue_offset) {
            run(cairn_store_append_batch_if, store_, &shared, bytes(), *queue_offset, &result);
        } else {
            run(cairn_store_append_batch, store_, &shared, bytes(), &result);
        }
        return result;
    }

    cairn_append_result append_packed(cairn_compression compression) const {
        return append_packed(shared(), compression);
    }

    cairn_append_result append_packed_as(const Message &pack, cairn_compression compression) const {
        GivenMessage lent(pack);
        if (pack.queue_id == CAIRN_ANY_QUEUE) {
            lent.given.queue_id = queue_id_;
        }
        return append_packed(lent.given, compression);
    }

private:
    cairn_append_result append_packed(const cairn_message &pack,
                                      cairn_compression compression) const {
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        run(cairn_store_append_packed, store_, &pack, bytes(), compression, &result);
        return result;
    }

    cairn_message shared() const {
        if (bytes().length == 0) {
            throw Error(CAIRN_STATUS_BATCH_ILLEGAL, "the batch has no message");
        }
        cairn_message fields = CAIRN_MESSAGE_INIT;
        fields.topic = text(topic_);
        fields.queue_id = queue_id_;
        fields.wait_mode = wait_ ? CAIRN_WAIT_MODE_STORE_OK : CAIRN_WAIT_MODE_NONE;
        return fields;
    }

    cairn_bytes bytes() const { return cairn_batch_items_bytes(items_.get()); }

    cairn_store *store_;
    Kind kind_;
    std::unique_ptr<cairn_batch_items, void (*)(cairn_batch_items *)> items_{
        cairn_batch_items_new(), cairn_batch_items_free};
    std::string topic_;
    std::int32_t queue_id_ = CAIRN_ANY_QUEUE;
    bool wait_ = false;
};

using OwnedFilter = std::unique_ptr<cairn_filter, void (*)(cairn_filter *)>;

inline OwnedFilter filter(std::string_view expression) {
    return {ask<cairn_filter *>(cairn_filter_from_tags, text(expression)), cairn_filter_free};
}

#ifdef CAIRNLOG_THREAD_SANITIZER
extern "C" void AnnotateIgnoreWritesBegin(const char *file, int line);
extern "C" void AnnotateIgnoreWritesEnd(const char *file, int line);
#endif

// Gives a promise an error, and destroys the promise.
inline void fail(std::unique_ptr<std::promise<cairn_append_result>> promise, cairn_status status,
                 const cairn_error *error) {
    std::exception_ptr exception = std::make_exception_ptr(Error(status, error));
    promise->set_exception(exception);
    // The standard library counts the owners of an exception where ThreadSanitizer cannot see it.
    // If this thread is the last owner, the sanitizer would report a race with the `catch`.
#ifdef CAIRNLOG_THREAD_SANITIZER
    AnnotateIgnoreWritesBegin(__FILE__, __LINE__);
#endif
    exception = nullptr;
    promise.reset();
#ifdef CAIRNLOG_THREAD_SANITIZER
    AnnotateIgnoreWritesEnd(__FILE__, __LINE__);
#endif
}

// The callback of Store::append_async. It owns the promise.
inline void complete(cairn_status status, const cairn_append_result *result,
                     const cairn_error *error, void *user_data) noexcept {
    std::unique_ptr<std::promise<cairn_append_result>> promise(
        static_cast<std::promise<cairn_append_result> *>(user_data));
    if (status == CAIRN_STATUS_OK) {
        // The library can have a shorter or a longer struct than this program.
        cairn_append_result own = CAIRN_APPEND_RESULT_INIT;
        std::memcpy(&own, result, std::min<std::size_t>(sizeof own, result->struct_size));
        own.struct_size = sizeof own;
        promise->set_value(own);
    } else {
        fail(std::move(promise), status, error);
    }
}

// Copies bytes that the library has given, and frees them.
inline std::string take(cairn_bytes bytes) {
    std::string copied(view(bytes));
    cairn_bytes_free(bytes);
    return copied;
}

// The body of a view that was filled with lazy_body.
inline cairn_bytes body(const cairn_message_view &message) {
    return message.body.data != nullptr ? message.body
                                        : ask<cairn_bytes>(cairn_message_view_body, &message);
}

// The same view with its body. That is NULL if it cannot be decompressed.
inline cairn_message_view with_body(cairn_message_view message) {
    if (message.body.data == nullptr) {
        cairn_bytes found = {nullptr, 0};
        if (cairn_message_view_body(&message, &found, nullptr) == CAIRN_STATUS_OK) {
            message.body = found;
        }
    }
    return message;
}

inline std::optional<std::string_view> property(const cairn_message_view &message,
                                                std::string_view name) {
    cairn_str value = {nullptr, 0};
    const bool found = cairn_message_view_property(&message, text(name), &value);
    return found ? std::optional(view(value)) : std::nullopt;
}

} // namespace detail

// The id of an appended job, for Store::job_state and the other calls that take one.
inline std::string id_of(const cairn_append_result &result) {
    char id[64] = {};
    if (cairn_append_result_message_id(&result, id, sizeof id) != CAIRN_STATUS_OK) {
        throw std::invalid_argument("the result does not come from an append");
    }
    return id;
}

// A message that was read. Its texts are valid as long as it or a copy of it exists.
class MessageView {
public:
    MessageView(std::shared_ptr<cairn_batch> batch, std::size_t index)
        : batch_(std::move(batch)), index_(index), view_(CAIRN_MESSAGE_VIEW_INIT) {
        view_.lazy_body = 1;
        if (cairn_batch_get(batch_.get(), index, &view_) != CAIRN_STATUS_OK) {
            throw std::out_of_range("the batch has no such message");
        }
        decompressed_ = Decompressed::for_view(view_);
    }

    // A message of a list of jobs, or of a cursor.
    MessageView(std::shared_ptr<void> list, const cairn_message_view &view)
        : index_(0), view_(view), list_(std::move(list)),
          decompressed_(Decompressed::for_view(view)) {}

    std::string_view topic() const { return detail::view(view_.topic); }
    std::string_view tag() const { return detail::view(view_.tag); }

    // The body that was appended. If it is stored compressed, the first call decompresses it, or
    // throws an Error with CAIRN_STATUS_CORRUPTION.
    std::string_view body() const { return detail::view(detail::body(view_)); }

    // The whole record as it is stored.
    std::string_view record() const {
        return detail::view(cairn_bytes{view_.record_data, view_.record_length});
    }

    // The keys, separated by spaces.
    std::string_view keys() const { return detail::view(view_.keys); }

    // A copy of the body.
    std::string content() const { return std::string(body()); }

    // Like content(), but throws for a whole pack or inner batch. C++ has no JSON in its library,
    // so pass the text to the one that you use.
    std::string text() const {
        constexpr int inner_batch = 0x80;
        if ((view_.sys_flag & inner_batch) != 0 || property("CAIRN_PACK") == "1") {
            throw Error(CAIRN_STATUS_INVALID_ARGUMENT,
                        "this is a pack of messages, and no text; unpack() gives its messages");
        }
        return content();
    }

    std::optional<std::string_view> property(std::string_view name) const {
        return detail::property(view_, name);
    }

    // The messages in a pack or an inner batch. Any other message gives itself, without its
    // compression.
    std::vector<MessageView> unpack() const {
        const std::shared_ptr<cairn_batch> batch(
            detail::ask<cairn_batch *>(cairn_message_view_unpack, &view_), cairn_batch_free);
        std::vector<MessageView> messages;
        for (std::size_t index = 0; index < cairn_batch_len(batch.get()); index++) {
            messages.emplace_back(batch, index);
        }
        return messages;
    }

    // The store's clock at the append.
    Time store_time() const { return detail::time(view_.store_timestamp_ms); }

    // All fields. This decompresses the body, too, which is NULL if that fails.
    const cairn_message_view &get() const {
        if (!decompressed_) {
            return view_;
        }
        const std::lock_guard<std::mutex> lock(decompressed_->mutex);
        if (!decompressed_->view) {
            decompressed_->view = detail::with_body(view_);
        }
        return *decompressed_->view;
    }

protected:
    std::shared_ptr<cairn_batch> batch_;
    std::size_t index_;
    // It lacks a compressed body.
    cairn_message_view view_;

private:
    // The result of get() for a compressed message.
    struct Decompressed {
        static std::shared_ptr<Decompressed> for_view(const cairn_message_view &lazy) {
            return lazy.body.data == nullptr ? std::make_shared<Decompressed>() : nullptr;
        }

        std::mutex mutex;
        std::optional<cairn_message_view> view;
    };

    std::shared_ptr<void> list_;
    std::shared_ptr<Decompressed> decompressed_;
};

// A scheduled job. Its texts are valid as long as `message` or a copy of it exists.
struct DelayedMessage {
    std::string_view topic;
    std::int32_t queue_id;
    Time deliver_at;
    // The schedule of a job from Store::every. Otherwise empty.
    std::string_view every;
    MessageView message;
};

// The result of Store::delays.
struct DelayedMessages {
    // The number of all jobs that match, also of those after the limit.
    std::uint64_t count;
    // The jobs that are due first.
    std::vector<DelayedMessage> first;
};

// A message that was delivered to a consumer. Call acknowledge or retry_later when your work is
// done. The methods that end an attempt or extend it return false if the attempt had ended before.
class Delivery : public MessageView {
public:
    Delivery(std::shared_ptr<cairn_consumer> consumer, std::shared_ptr<cairn_batch> batch,
             std::size_t index)
        : MessageView(std::move(batch), index), consumer_(std::move(consumer)) {}

    // The same for each attempt. Record it to make your work idempotent.
    std::string_view id() const { return detail::view(cairn_delivery_id(batch_.get(), index_)); }

    // The topic to which the message was first appended. topic() of a retry is the retry topic.
    std::string_view first_topic() const {
        return detail::view(cairn_delivery_topic(batch_.get(), index_));
    }

    // The number of earlier attempts that failed.
    std::int32_t reconsume_times() const { return view_.reconsume_times; }

    // False only if the group has surely never delivered this message.
    bool is_redelivery() const { return cairn_delivery_is_redelivery(batch_.get(), index_); }

    // Tells the group that the message is done.
    bool acknowledge() const {
        return detail::ask<bool>(cairn_delivery_acknowledge, consumer_.get(), batch_.get(), index_);
    }

    // Stores the result of the job for Store::result, and acknowledges it. The first result stays.
    bool acknowledge_with_result(std::string_view result) const {
        const cairn_bytes bytes = {reinterpret_cast<const std::uint8_t *>(result.data()),
                                   result.size()};
        return detail::ask<bool>(cairn_delivery_acknowledge_with_result, batch_.get(), index_,
                                 bytes);
    }

    // The visibility timeout ends after this time from now on.
    bool extend(std::chrono::milliseconds time) const {
        return detail::ask<bool>(cairn_delivery_extend, batch_.get(), index_,
                                 detail::milliseconds(time));
    }

    // If you poll ahead of the work, pass false after the poll and true before the work. A message
    // that has not started is not blamed for a crash.
    bool set_started(bool is_started) const {
        return detail::ask<bool>(cairn_delivery_set_started, batch_.get(), index_, is_started);
    }

    // Whether the job was cancelled or purged since its delivery. Ask between steps of long work.
    bool is_cancelled() const {
        return detail::ask<bool>(cairn_delivery_is_cancelled, batch_.get(), index_);
    }

    // Notes why this attempt fails. The retry or dead letter has it as the property CAIRN_ERROR.
    void note_error(std::string_view text) const {
        detail::run(cairn_delivery_note_error, batch_.get(), index_, detail::text(text));
    }

    // The attempt failed. The group redelivers the message after its backoff.
    void retry_later() const {
        detail::run(cairn_delivery_retry_later, consumer_.get(), batch_.get(), index_, nullptr);
    }

    // The attempt failed. The group redelivers the message after this delay.
    bool retry_after(std::chrono::milliseconds delay) const {
        return detail::ask<bool>(cairn_delivery_retry_after, batch_.get(), index_,
                                 detail::milliseconds(delay));
    }

    // The group redelivers the message after this delay. This does not count as a failed attempt.
    bool snooze(std::chrono::milliseconds delay) const {
        return detail::ask<bool>(cairn_delivery_snooze, batch_.get(), index_,
                                 detail::milliseconds(delay));
    }

    // The message becomes a dead letter at once.
    bool give_up() const { return detail::ask<bool>(cairn_delivery_give_up, batch_.get(), index_); }

    // The group redelivers the message at once. This does not count as a failed attempt.
    bool give_back() const {
        return detail::ask<bool>(cairn_delivery_give_back, consumer_.get(), batch_.get(), index_);
    }

private:
    std::shared_ptr<cairn_consumer> consumer_;
};

// The messages of a batch.
inline std::vector<MessageView> messages_of(cairn_batch *batch) {
    const std::shared_ptr<cairn_batch> owner(batch, cairn_batch_free);
    std::vector<MessageView> messages;
    messages.reserve(cairn_batch_len(batch));
    for (std::size_t index = 0; index < cairn_batch_len(batch); index++) {
        messages.emplace_back(owner, index);
    }
    return messages;
}

// Follows a queue, or all queues of a topic.
class Tail {
public:
    explicit Tail(cairn_tail *tail) : tail_(tail, cairn_tail_free) {}

    // Returns the next message, and waits for it. Nothing if the time runs out.
    std::optional<MessageView> next(std::chrono::milliseconds timeout) {
        const auto limit = detail::milliseconds(timeout);
        return detail::first(
            messages_of(detail::ask<cairn_batch *>(cairn_tail_next, get(), 1u, limit)));
    }

    // Returns up to `most` messages, and waits only for the first one. None if the time runs out.
    std::vector<MessageView> next_many(std::size_t most, std::chrono::milliseconds timeout) {
        const auto limit = detail::milliseconds(timeout);
        return messages_of(detail::ask<cairn_batch *>(cairn_tail_next, get(), most, limit));
    }

    // Where the next call continues. It is a queue offset after Store::tail, and a physical offset
    // after Store::follow.
    std::int64_t offset() const { return cairn_tail_offset(get()); }

    // The same position as a text, with which Store::follow resumes after a restart. The tail of a
    // queue has none.
    std::string bookmark() const {
        cairn_bookmark position{};
        detail::run(cairn_tail_bookmark, get(), &position);
        return position.text;
    }

    cairn_tail *get() const { return tail_.get(); }

private:
    std::unique_ptr<cairn_tail, void (*)(cairn_tail *)> tail_;
};

// Which messages a cursor over the log returns, and in which order. The fields are those of
// cairn_scan_options.
struct ScanOptions {
    // Without it, the cursor begins at the oldest message, or in reverse at the end of the log.
    std::optional<std::int64_t> from_offset = {};
    std::optional<std::int64_t> until = {};
    // Empty for all topics.
    std::string topic = {};
    // Tags such as "new || paid", or a condition. Empty for all messages.
    std::string filter = {};
    bool reverse = false;
    bool durable = false;
    cairn_on_damage on_damage = CAIRN_ON_DAMAGE_FAIL;
    // With false, each pack or inner batch is one message. See `unpack` of cairn_scan_options for
    // true.
    std::optional<bool> unpack = {};
    // The earlier and the later limit of the store time, also in reverse: any time points of the
    // system's clock. Each includes its whole millisecond.
    std::optional<detail::StoreTime> from_time = {};
    std::optional<detail::StoreTime> until_time = {};
    // One of the keys of a message, or its unique key. Empty for all messages.
    std::string key = {};
    // The name under which the store keeps the position that Cursor::commit saves. Empty for none.
    std::string name = {};
    // The Cursor::bookmark at which the cursor begins. Empty for none.
    std::string bookmark = {};
    // The physical offset at which a new name begins. It does not move a name that has a position.
    std::optional<std::int64_t> initial_offset = {};
};

// A damaged part of the log: the physical offset of its first byte, and that after its last one.
struct SkippedRange {
    std::int64_t begin_offset;
    std::int64_t end_offset;
};

// Moves over messages without an allocation or a call of the library for each. For one thread at a
// time. The texts of a message are valid until you call next again or destroy the cursor.
//
//     auto cursor = store.cursor();
//     while (cursor.next()) {
//         std::println("{}", cursor.body());
//     }
class Cursor {
public:
    // `is_of_queue` says whether the cursor comes from cairn_cursor_open_queue.
    Cursor(cairn_cursor *cursor, bool is_of_queue)
        : cursor_(cursor, cairn_cursor_free), is_of_queue_(is_of_queue) {
        detail::check([&](cairn_error **) { return cairn_cursor_set_lazy_body(cursor, true); });
    }

    Cursor(const cairn_store *store, const ScanOptions &options)
        : Cursor(open(store, options), false) {
        is_reverse_ = options.reverse;
    }

    // Moves to the next message, and waits for it. Returns false if the time runs out. A later call
    // continues with new messages.
    bool next(std::chrono::milliseconds timeout = {}) {
        check_may_wait(timeout);
        if (++index_ < count_) {
            return true;
        }
        // The reads grow from one message on, so that a first match needs no search for a second.
        read_size_ = std::min(2 * read_size_ + 1, max_read_ahead);
        read(read_size_, timeout);
        return count_ > 0;
    }

    // Returns up to `most` messages, and waits only for the first one. None if the time runs out.
    // They stay valid after later calls. The last one is then the present message.
    std::vector<MessageView> next_many(std::size_t most, std::chrono::milliseconds timeout = {}) {
        check_may_wait(timeout);
        if (most == 0) {
            throw Error(CAIRN_STATUS_INVALID_ARGUMENT, "most is zero");
        }
        std::size_t first = index_ + 1;
        if (first >= count_) {
            read(std::min(most, max_read), timeout);
            first = 0;
        }
        const std::size_t count = std::min(most, count_ - first);
        index_ = count == 0 ? 0 : first + count - 1;
        return messages_of(detail::ask<cairn_batch *>(cairn_cursor_keep, get(), first, count));
    }

    // Where a later cursor resumes: after the present message. It is a queue offset for the cursor
    // of a queue, and otherwise a physical offset.
    std::int64_t offset() const {
        if (index_ + 1 >= count_) {
            return cairn_cursor_offset(get());
        }
        const auto &following = messages_.at(index_ + 1);
        if (is_reverse_) {
            const bool has_its_end = following.end_offset > following.physical_offset;
            return has_its_end ? following.end_offset : offset_before(following.physical_offset);
        }
        return is_of_queue_ ? following.queue_offset : following.physical_offset;
    }

    // The position after the present message, as a text that you can save anywhere. A cursor that
    // begins there fails if the log before it is no longer the same. A reverse cursor and that of a
    // queue have none.
    std::string bookmark() const {
        cairn_bookmark position{};
        detail::run(cairn_cursor_bookmark_at, get(), offset(), &position);
        return position.text;
    }

    // Saves the position of a cursor with a name, and syncs it. The next cursor with that name
    // begins after the present message.
    void commit() const { detail::run(cairn_cursor_commit_to, get(), offset()); }

    // The damaged ranges that it has skipped so far, in the order in which it has met them.
    std::vector<SkippedRange> skipped() const {
        std::vector<SkippedRange> ranges;
        SkippedRange next{};
        while (cairn_cursor_skipped(get(), ranges.size(), &next.begin_offset, &next.end_offset)) {
            ranges.push_back(next);
        }
        return ranges;
    }

    // The main fields of the present message. This decompresses the body, too, which is NULL if
    // that fails. Like the methods below, it throws std::out_of_range unless next has returned
    // true.
    const cairn_cursor_message &message() const {
        if (present().body.data == nullptr) {
            messages_[index_].body = view().body;
        }
        return present();
    }

    std::string_view topic() const { return detail::view(present().topic); }
    Time store_time() const { return detail::time(present().store_timestamp_ms); }

    // As in MessageView.
    std::string_view body() const {
        const cairn_bytes &known = present().body;
        return detail::view(known.data != nullptr ? known : detail::body(lazy_view()));
    }

    // Like MessageView::get. Like the methods below, it calls the library.
    cairn_message_view view() const { return detail::with_body(lazy_view()); }

    // These are as in MessageView.
    std::string_view tag() const { return detail::view(lazy_view().tag); }
    std::string_view keys() const { return detail::view(lazy_view().keys); }
    std::string content() const { return std::string(body()); }

    std::optional<std::string_view> property(std::string_view name) const {
        return detail::property(lazy_view(), name);
    }

private:
    static constexpr std::size_t max_read_ahead = 64;
    static constexpr std::size_t max_read = 1 << 16;

    void check_may_wait(std::chrono::milliseconds timeout) const {
        if (is_reverse_ && timeout.count() > 0) {
            throw Error(CAIRN_STATUS_INVALID_ARGUMENT, "a reverse scan cannot wait");
        }
    }

    void read(std::size_t most, std::chrono::milliseconds timeout) {
        messages_.resize(std::max(most, messages_.size()));
        index_ = 0;
        offset_before_read_ = cairn_cursor_offset(get());
        detail::run(cairn_cursor_next, get(), most, detail::milliseconds(timeout), messages_.data(),
                    &count_);
    }

    // These two lack a compressed body.
    const cairn_cursor_message &present() const {
        if (index_ >= count_) {
            throw std::out_of_range("the cursor is at no message: next() must return true first");
        }
        return messages_.at(index_);
    }

    cairn_message_view lazy_view() const {
        present();
        return detail::element<cairn_message_view>(cairn_cursor_get, get(), index_);
    }

    static cairn_cursor *open(const cairn_store *store, const ScanOptions &options) {
        const auto filter = options.filter.empty()
                                ? detail::OwnedFilter(nullptr, cairn_filter_free)
                                : detail::filter(options.filter);
        cairn_scan_options given = CAIRN_SCAN_OPTIONS_INIT;
        given.from_offset = options.from_offset ? &*options.from_offset : nullptr;
        given.until = options.until ? &*options.until : nullptr;
        given.topic = detail::text(options.topic);
        given.filter = filter.get();
        given.reverse = options.reverse;
        given.durable = options.durable;
        given.on_damage = options.on_damage;
        given.unpack = options.unpack == true;
        given.whole_packs = options.unpack == false;
        given.from_time = options.from_time ? &options.from_time->time_ms : nullptr;
        given.until_time = options.until_time ? &options.until_time->time_ms : nullptr;
        given.key = detail::text(options.key);
        given.name = detail::text(options.name);
        given.bookmark = detail::text(options.bookmark);
        given.initial_offset = options.initial_offset ? &*options.initial_offset : nullptr;
        return detail::ask<cairn_cursor *>(cairn_cursor_open_with, store, &given);
    }

    // The offset that a reverse cursor had before it reached the pack at this physical offset.
    std::int64_t offset_before(std::int64_t pack) const {
        for (std::size_t index = index_ + 1; index-- > 0;) {
            if (messages_.at(index).physical_offset != pack) {
                return messages_.at(index).physical_offset;
            }
        }
        return offset_before_read_;
    }

    // Not public, because a read through the C object would make the messages invalid.
    cairn_cursor *get() const { return cursor_.get(); }

    std::unique_ptr<cairn_cursor, void (*)(cairn_cursor *)> cursor_;
    bool is_of_queue_;
    bool is_reverse_ = false;
    std::int64_t offset_before_read_ = 0;
    mutable std::vector<cairn_cursor_message> messages_ =
        std::vector<cairn_cursor_message>(max_read_ahead);
    std::size_t read_size_ = 0;
    std::size_t count_ = 0;
    std::size_t index_ = 0;
};

// A member of a consumer group. It leaves the group when it and its messages are gone.
class Consumer {
public:
    explicit Consumer(cairn_consumer *consumer) : consumer_(consumer, cairn_consumer_free) {}

    // Returns the next messages of one queue, and waits for the first one. None if the time runs
    // out. Throws Interrupted after interrupt.
    std::vector<Delivery> poll(std::size_t most, std::chrono::milliseconds timeout) {
        const std::shared_ptr<cairn_batch> batch(
            detail::ask<cairn_batch *>(cairn_consumer_poll, get(), most,
                                       detail::milliseconds(timeout)),
            cairn_batch_free);
        std::vector<Delivery> deliveries;
        for (std::size_t index = 0; index < cairn_batch_len(batch.get()); index++) {
            deliveries.emplace_back(consumer_, batch, index);
        }
        return deliveries;
    }

    // Ends the polls that wait on other threads, or else the next one.
    void interrupt() const { detail::run(cairn_consumer_interrupt, get()); }

    // A file descriptor for an event loop. When it is readable, poll with a timeout of 0 until
    // there is no message. Do not read or close it.
    int descriptor() const { return detail::ask<int>(cairn_consumer_descriptor, get()); }

    // Leaves the group at once. Other consumers get the unacknowledged messages.
    void close() const { detail::run(cairn_consumer_close, get()); }

    cairn_consumer *get() const { return consumer_.get(); }

private:
    std::shared_ptr<cairn_consumer> consumer_;
};

// The messages of the log, for a range-based for loop. It ends at the last message.
class Messages {
public:
    Messages(const cairn_store *store, std::int64_t from) : store_(store), from_(from) {}

    class iterator {
    public:
        using iterator_category = std::input_iterator_tag;
        using value_type = MessageView;
        using difference_type = std::ptrdiff_t;
        using pointer = const MessageView *;
        using reference = const MessageView &;

        iterator() = default;
        iterator(const cairn_store *store, std::int64_t from) : store_(store), next_(from) {
            read();
        }

        reference operator*() const { return batch_[index_]; }
        pointer operator->() const { return &batch_[index_]; }

        iterator &operator++() {
            if (++index_ == batch_.size()) {
                read();
            }
            return *this;
        }

        bool operator!=(const iterator &other) const {
            return batch_.empty() != other.batch_.empty();
        }
        bool operator==(const iterator &other) const { return !(*this != other); }

    private:
        // Each read has a cursor of its own, which keeps its messages valid.
        void read() {
            const std::shared_ptr<cairn_cursor> cursor(
                detail::ask<cairn_cursor *>(cairn_cursor_open, store_, next_), cairn_cursor_free);
            detail::check(
                [&](cairn_error **) { return cairn_cursor_set_lazy_body(cursor.get(), true); });
            std::vector<cairn_cursor_message> found(256);
            const auto count = detail::ask<std::size_t>(cairn_cursor_next, cursor.get(),
                                                        found.size(), 0u, found.data());
            next_ = cairn_cursor_offset(cursor.get());
            batch_.clear();
            for (std::size_t index = 0; index < count; index++) {
                batch_.emplace_back(cursor, detail::element<cairn_message_view>(
                                                cairn_cursor_get, cursor.get(), index));
            }
            index_ = 0;
        }

        const cairn_store *store_ = nullptr;
        std::int64_t next_ = 0;
        std::vector<MessageView> batch_;
        std::size_t index_ = 0;
    };

    iterator begin() const { return {store_, from_}; }
    iterator end() const { return {}; }

private:
    const cairn_store *store_;
    std::int64_t from_;
};

// `make generated` writes from here on, from tools/bindings/table.py.

// Why one attempt of a job has failed.
struct JobError {
    // The number of the attempt, from 1. It begins again when a dead letter is retried.
    std::uint32_t attempt;
    // The time of the failure.
    Time time;
    // The exception with its causes, or the text that the program noted.
    std::string text;
    // The traceback of the exception, or nothing. Only the newest error of a job keeps it.
    std::optional<std::string> traceback;
};

// A job in one group.
struct JobInfo {
    // The state.
    cairn_job_state state;
    // The id, which is the same for each attempt.
    std::string id;
    // The topic to which the job was first appended.
    std::string topic;
    // The number of attempts that have failed.
    std::uint32_t attempts;
    // The number of times that its worker has died, or has let it time out, if consumers have
    // max_crashes.
    std::uint32_t crashes;
    // The time at which a scheduled job is due. For others, that at which they became ready, or a
    // dead letter.
    Time due;
    // The error of the last attempt, or nothing.
    std::optional<std::string> error;
    // The last five errors, the oldest first. The newest has at most 1024 bytes, and 2 KiB of its
    // traceback. The others have at most 256 bytes.
    std::vector<JobError> errors;
    // The schedule for the next run of a series, or nothing.
    std::optional<std::string> schedule;
    // The time at which its process got it, or that of the last failover, or nothing.
    std::optional<Time> running_since;
    // The id of the process that runs the job, or nothing. A reader does not know it.
    std::optional<std::uint32_t> process;
    // Whether it was cancelled or purged. It can still be running.
    bool cancelled;
    // The message. Its own topic can be one of the store.
    MessageView message;
};

// A recurring job.
struct SeriesInfo {
    // Whether a run is delivered although the last one is unfinished.
    bool overlap;
    // The topic of its runs.
    std::string topic;
    // The key that names it in this topic.
    std::string key;
    // The schedule, with its time zone.
    std::string schedule;
    // The time of the next run.
    Time next_run;
    // The id of the next run.
    std::string id;
};

// A present consumer or listener of a group.
struct WorkerInfo {
    // The id of its process.
    std::uint32_t process;
    // The topics, sorted by name.
    std::vector<std::string> topics;
    // The ids of its running jobs.
    std::vector<std::string> running;
};

// A name under which a program scans the log.
struct FollowerInfo {
    // Whether a scan holds the name.
    bool is_open;
    // The name.
    std::string name;
    // The only topic that it reads, or nothing.
    std::optional<std::string> topic;
    // What it selects, such as topic=orders filter=paid, or * for all messages. A long text is
    // shortened. It is nothing until a scan of version 0.8.0 or later has opened the name.
    std::optional<std::string> selection;
    // The physical offset that it has committed.
    std::int64_t offset;
    // The size of the log after that offset, in bytes.
    std::uint64_t lag_bytes;
    // The reason why no scan can continue at that offset, or nothing.
    std::optional<std::string> problem;
};

// A part of a list of jobs.
struct JobPage {
    // The jobs. There can be none, although more follow.
    std::vector<JobInfo> jobs;
    // The cursor of the next page, or nothing after the last.
    std::optional<std::string> cursor;
};

namespace detail {

inline JobError copy(const cairn_job_error &it) {
    return {
        it.attempt,
        time(it.time_ms),
        copy(it.text),
        unless_empty(it.traceback),
    };
}

// Copies a list that is a part of an element.
template <typename Part, typename Function, typename List>
auto parts(Function function, const List *list, std::size_t index, std::uint64_t count) {
    std::vector<decltype(copy(Part()))> all;
    for (std::size_t part = 0; part < count; part++) {
        all.push_back(copy(element<Part>(function, list, index, part)));
    }
    return all;
}

inline std::vector<JobInfo> copy(const std::shared_ptr<cairn_job_list> &list) {
    std::vector<JobInfo> all;
    for (std::size_t index = 0; index < cairn_job_list_len(list.get()); index++) {
        const auto it = element<cairn_job>(cairn_job_list_get, list.get(), index);
        all.push_back({
            static_cast<cairn_job_state>(it.state),
            copy(it.id),
            copy(it.topic),
            it.attempts,
            it.crashes,
            time(it.due_ms),
            unless_empty(it.error),
            parts<cairn_job_error>(cairn_job_list_errors, list.get(), index, it.errors_count),
            unless_empty(it.schedule),
            unless(it.running_since_ms < 0, time(it.running_since_ms)),
            unless(it.process == 0, it.process),
            it.cancelled != 0,
            MessageView(list, element<cairn_message_view>(cairn_job_list_message, list.get(),
                index)),
        });
    }
    return all;
}

inline std::vector<SeriesInfo> copy(const std::shared_ptr<cairn_series_list> &list) {
    std::vector<SeriesInfo> all;
    for (std::size_t index = 0; index < cairn_series_list_len(list.get()); index++) {
        const auto it = element<cairn_series>(cairn_series_list_get, list.get(), index);
        all.push_back({
            it.overlap != 0,
            copy(it.topic),
            copy(it.key),
            copy(it.schedule),
            time(it.next_run_ms),
            copy(it.id),
        });
    }
    return all;
}

inline std::vector<WorkerInfo> copy(const std::shared_ptr<cairn_worker_list> &list) {
    std::vector<WorkerInfo> all;
    for (std::size_t index = 0; index < cairn_worker_list_len(list.get()); index++) {
        const auto it = element<cairn_worker>(cairn_worker_list_get, list.get(), index);
        all.push_back({
            it.process,
            parts<cairn_str>(cairn_worker_list_topics, list.get(), index, it.topics_count),
            parts<cairn_str>(cairn_worker_list_running, list.get(), index, it.running_count),
        });
    }
    return all;
}

inline std::vector<FollowerInfo> copy(const std::shared_ptr<cairn_follower_list> &list) {
    std::vector<FollowerInfo> all;
    for (std::size_t index = 0; index < cairn_follower_list_len(list.get()); index++) {
        const auto it = element<cairn_follower>(cairn_follower_list_get, list.get(), index);
        all.push_back({
            it.is_open != 0,
            copy(it.name),
            unless_empty(it.topic),
            unless_empty(it.selection),
            it.offset,
            it.lag_bytes,
            unless_empty(it.problem),
        });
    }
    return all;
}

} // namespace detail

// `make generated` writes up to here.

// A store. Its destructor closes it, but only close reports a failure.
class Store {
public:
    using Options = cairnlog::Options;

    // Opens a store, or creates it.
    explicit Store(const std::string &path, Options options = {}) : Store(open(path, options)) {}

    template <typename Pairs, typename = detail::if_pairs<Pairs>>
    Store(const std::string &path, const Pairs &options) : Store(open(path, options)) {}

    // Takes over a store from the C functions, and frees it in the end.
    explicit Store(cairn_store *store) : store_(store, cairn_store_free) {}

    // Opens a store for reading only, also while this or another process writes to it. Methods that
    // write or that use groups throw an Error with CAIRN_STATUS_READ_ONLY.
    static Store open_reader(const std::string &path, Options options = {}) {
        return open_reader<Options>(path, options);
    }

    template <typename Pairs, typename = detail::if_pairs<Pairs>>
    static Store open_reader(const std::string &path, const Pairs &options) {
        return Store(detail::ask<cairn_store *>(cairn_store_open_reader, detail::text(path),
                                                detail::store_options(options).get()));
    }

    // Whether the store is open for reading only.
    bool is_reader() const { return cairn_store_is_reader(get()); }

    // Appends a message, and returns its position. With flush_mode=sync it is then on disk.
    cairn_append_result append(const Message &message) {
        return give(message, [&](const cairn_message &given, auto *result, auto **error) {
            return cairn_store_append(store_.get(), &given, result, error);
        });
    }

    // Appends a message at each time of a schedule such as "10m" or "0 9 * * * Europe/Berlin". A
    // second call with this key replaces the schedule and the message. If both are the same, it
    // changes nothing, and `repeated` in the result is 1.
    cairn_append_result every(std::string_view schedule, std::string_view key,
                              const Message &message) {
        return give(message, [&](const cairn_message &given, auto *result, auto **error) {
            return cairn_store_every(store_.get(), detail::text(schedule), detail::text(key),
                                     &given, result, error);
        });
    }

    cairn_append_result append(std::string_view topic, std::string_view body) {
        return append(Message{topic, body});
    }

    // Appends a message only if it gets this queue offset. Otherwise it stores nothing, and throws
    // an Error with CAIRN_STATUS_CONFLICT, which has the next queue offset. The message can have no
    // delay. In a topic with several queues, it needs a queue_id or a key.
    cairn_append_result append_if(const Message &message, std::int64_t queue_offset) {
        return give(message, [&](const cairn_message &given, auto *result, auto **error) {
            return cairn_store_append_if(store_.get(), &given, queue_offset, result, error);
        });
    }

    // Appends the messages of a container in their order, and waits once for all of them. Stops at
    // the first one that it refuses. Error::appended then has the positions of those before it.
    template <typename Range = std::initializer_list<Message>>
    std::vector<cairn_append_result> append_many(const Range &messages) {
        std::vector<detail::GivenMessage> lent;
        std::vector<cairn_message> given;
        for (const Message &message : messages) {
            given.push_back(lent.emplace_back(message).given);
        }
        std::vector<cairn_append_result> results(given.size(), CAIRN_APPEND_RESULT_INIT);
        std::size_t count = 0;
        cairn_error *error = nullptr;
        const cairn_status status = cairn_store_append_many(get(), given.data(), given.size(),
                                                            results.data(), &count, &error);
        const detail::OwnedError owner(error, cairn_error_free);
        if (status != CAIRN_STATUS_OK) {
            results.resize(count);
            throw Error(status, error, std::move(results));
        }
        return results;
    }

    // Appends the messages of a container as a batch: all of them or none. The result begins at the
    // first message, and ends after the last one.
    //
    // The messages must have the same topic and queue_id. Each has its own body, tag, keys and
    // properties. A first key that all have chooses the queue, unless they name one. None can have
    // a delay, a TTL, a priority, a unique key or a debounce key. The call waits for the sync if
    // one of them has `wait`.
    template <typename Range = std::initializer_list<Message>>
    cairn_append_result append_batch(const Range &messages) {
        detail::GivenBatch batch(get(), detail::GivenBatch::Kind::batch);
        for (const Message &message : messages) {
            batch.add(message);
        }
        return batch.append();
    }

    // Appends a batch only if its first message gets this queue offset, as append_if does.
    template <typename Range = std::initializer_list<Message>>
    cairn_append_result append_batch_if(const Range &messages, std::int64_t queue_offset) {
        detail::GivenBatch batch(get(), detail::GivenBatch::Kind::batch);
        for (const Message &message : messages) {
            batch.add(message);
        }
        return batch.append(queue_offset);
    }

    // Appends a batch with one message for each body in a container.
    template <typename Texts = std::initializer_list<std::string_view>>
    cairn_append_result append_batch(std::string_view topic, const Texts &bodies) {
        detail::GivenBatch batch(get(), detail::GivenBatch::Kind::batch);
        for (const auto &body : bodies) {
            batch.add(Message{topic, body});
        }
        return batch.append();
    }

    // Appends messages as one compressed message: a pack. They are as for append_batch, so each has
    // its own tag, keys and properties. Consumers get the pack as one message.
    template <typename Range = std::initializer_list<Message>>
    cairn_append_result append_packed(const Range &messages,
                                      cairn_compression compression = CAIRN_COMPRESSION_ZSTD) {
        detail::GivenBatch batch(get(), detail::GivenBatch::Kind::pack);
        for (const Message &message : messages) {
            batch.add(message);
        }
        return batch.append_packed(compression);
    }

    // Like append_packed, for a pack with fields of its own: those of `pack`, such as keys, a delay
    // or a unique key. It needs the topic of the messages. Its body and compression are ignored.
    template <typename Range = std::initializer_list<Message>>
    cairn_append_result append_packed_as(const Message &pack, const Range &messages,
                                         cairn_compression compression = CAIRN_COMPRESSION_ZSTD) {
        detail::GivenBatch batch(get(), detail::GivenBatch::Kind::pack);
        for (const Message &message : messages) {
            batch.add(message);
        }
        return batch.append_packed_as(pack, compression);
    }

    // Appends a pack with one message for each body in a container.
    template <typename Texts = std::initializer_list<std::string_view>>
    cairn_append_result append_packed(std::string_view topic, const Texts &bodies,
                                      cairn_compression compression = CAIRN_COMPRESSION_ZSTD) {
        detail::GivenBatch batch(get(), detail::GivenBatch::Kind::pack);
        for (const auto &body : bodies) {
            batch.add(Message{topic, body});
        }
        return batch.append_packed(compression);
    }

    // Appends a message, and does not wait for its sync. The future has its position when it is as
    // safe as after append, or an Error. If the store refuses the message, this call throws.
    std::future<cairn_append_result> append_async(const Message &message) {
        auto promise = std::make_unique<std::promise<cairn_append_result>>();
        auto future = promise->get_future();
        const detail::GivenMessage lent(message);
        detail::run(cairn_store_append_async, get(), &lent.given, detail::complete, promise.get());
        static_cast<void>(promise.release());
        return future;
    }

    // Waits until everything before the `end_offset` of an append is durable. Returns false if the
    // time runs out.
    bool wait_durable(
        std::int64_t end_offset,
        std::chrono::milliseconds timeout = (std::chrono::milliseconds::max)()) const {
        cairn_status status = CAIRN_STATUS_OK;
        detail::check([&](cairn_error **error) {
            const auto limit = detail::milliseconds(timeout);
            status = cairn_store_wait_durable(get(), end_offset, limit, error);
            return status == CAIRN_STATUS_WAIT_TIMEOUT ? CAIRN_STATUS_OK : status;
        });
        return status == CAIRN_STATUS_OK;
    }

    // The beginning and the end of the log, and how far it is durable.
    cairn_positions positions() const {
        cairn_positions positions = CAIRN_POSITIONS_INIT;
        detail::run(cairn_store_positions, get(), &positions);
        return positions;
    }

    // Makes all messages durable that were appended before the call.
    void flush() { detail::run(cairn_store_flush, get()); }

    // All messages, from the oldest one on. Throws an Error with CAIRN_STATUS_MISSING_FILE if the
    // oldest log file is lost.
    Messages messages() const {
        cairn_cursor_free(detail::ask<cairn_cursor *>(cairn_cursor_open, get(), std::int64_t{0}));
        return {get(), positions().min_offset};
    }

    // The messages from a physical offset on, such as the `end_offset` of the last one that you
    // had. 0 is the oldest message. For another offset that retention has deleted, the loop throws
    // an Error with CAIRN_STATUS_OFFSET_OUT_OF_RANGE.
    Messages messages_from(std::int64_t offset) const {
        return offset == 0 ? messages() : Messages(get(), offset);
    }

    // Reads the message whose record begins at a physical offset.
    MessageView read_at(std::int64_t offset) const {
        return messages_of(detail::ask<cairn_batch *>(cairn_store_read_at, get(), offset)).at(0);
    }

    // The result of read.
    struct QueueMessages {
        // The messages. Fewer than you asked for do not mean the end of the queue.
        std::vector<MessageView> messages;
        // The queue offset at which to continue.
        std::int64_t next_offset;
        // What the read found, or why it found nothing.
        cairn_read_outcome outcome;
    };

    // Reads up to `most` messages of a queue from a queue offset on; 0 means 32. Does not wait.
    // `filter` has tags, as in "new || paid", or a condition, as in "price > 5". Empty means all.
    QueueMessages read(std::string_view topic, std::int32_t queue_id, std::int64_t from,
                       std::size_t most = 32, std::string_view filter = {}) const {
        const auto selected = detail::filter(filter);
        cairn_read_request request = CAIRN_READ_REQUEST_INIT;
        request.topic = detail::text(topic);
        request.queue_id = queue_id;
        request.offset = from;
        request.max_messages = most;
        request.filter = selected.get();
        auto *batch = detail::ask<cairn_batch *>(cairn_store_read, get(), &request);
        const auto next_offset = cairn_batch_next_offset(batch);
        const auto outcome = static_cast<cairn_read_outcome>(cairn_batch_outcome(batch));
        return {messages_of(batch), next_offset, outcome};
    }

    // Follows one queue from a queue offset on. The queue need not exist yet. `filter` is as for
    // read.
    Tail tail(std::string_view topic, std::int32_t queue_id = 0, std::int64_t from = 0,
              std::string_view filter = {}) const {
        return Tail(detail::ask<cairn_tail *>(cairn_tail_open, get(), detail::text(topic), queue_id,
                                              from, detail::filter(filter).get()));
    }

    // Finds the messages of a topic with a key, in the order of the log: all, or the newest `most`.
    // They were stored from `begin` to `end`, both included.
    std::vector<MessageView> query_key(std::string_view topic, std::string_view key,
                                       std::size_t most = SIZE_MAX,
                                       detail::StoreTime begin = Time(),
                                       detail::StoreTime end = (Time::max)()) const {
        return messages_of(detail::ask<cairn_batch *>(cairn_store_query_key, get(),
                                                      detail::text(topic), detail::text(key),
                                                      begin.time_ms, end.time_ms, most));
    }

    // Finds a message of a topic by the id from id_of, or by the unique key of a RocketMQ client.
    std::optional<MessageView> find_by_message_id(std::string_view topic,
                                                  std::string_view id) const {
        return detail::first(messages_of(detail::ask<cairn_batch *>(
            cairn_store_find_by_message_id, get(), detail::text(topic), detail::text(id))));
    }

    // The queue offset of the first message that was stored at or after a time, or the end of the
    // queue. With CAIRN_TIME_BOUNDARY_UPPER, that of the last one at or before the time, or of the
    // first message. Nothing if the queue has never had a message.
    std::optional<std::int64_t>
    offset_at_time(std::string_view topic, std::int32_t queue_id, detail::StoreTime time,
                   cairn_time_boundary boundary = CAIRN_TIME_BOUNDARY_LOWER) const {
        const auto offset =
            detail::ask<std::int64_t>(cairn_store_offset_at_time, get(), detail::text(topic),
                                      queue_id, time.time_ms, boundary);
        return detail::unless(offset < 0, offset);
    }

    // The result of queue_range. Both offsets are 0 if the queue has never had a message.
    struct QueueRange {
        // The queue offset of the first message.
        std::int64_t first;
        // The queue offset after the last message.
        std::int64_t next;
    };

    // The beginning and the end of a queue.
    QueueRange queue_range(std::string_view topic, std::int32_t queue_id) const {
        QueueRange range = {};
        detail::run(cairn_store_queue_range, get(), detail::text(topic), queue_id, &range.first,
                    &range.next);
        return range;
    }

    // The topics that have had messages, sorted by name.
    std::vector<std::string> topics() const {
        const std::unique_ptr<cairn_topics, void (*)(cairn_topics *)> list(
            detail::ask<cairn_topics *>(cairn_store_topics, get()), cairn_topics_free);
        std::vector<std::string> names;
        for (std::size_t index = 0; index < cairn_topics_len(list.get()); index++) {
            names.push_back(detail::copy(cairn_topics_get(list.get(), index)));
        }
        return names;
    }

    // The queues of a topic that have had messages, in ascending order.
    std::vector<std::int32_t> queues_of(std::string_view topic) const {
        const std::unique_ptr<cairn_queue_ids, void (*)(cairn_queue_ids *)> list(
            detail::ask<cairn_queue_ids *>(cairn_store_queues_of, get(), detail::text(topic)),
            cairn_queue_ids_free);
        std::vector<std::int32_t> ids;
        for (std::size_t index = 0; index < cairn_queue_ids_len(list.get()); index++) {
            ids.push_back(cairn_queue_ids_get(list.get(), index));
        }
        return ids;
    }

    // Follows all queues of a topic, from the oldest message on, or from a physical offset.
    Tail follow(std::string_view topic, std::int64_t from = 0) const {
        return Tail(detail::ask<cairn_tail *>(cairn_tail_open_topic, get(), detail::text(topic),
                                              from, nullptr));
    }

    // Follows a topic from the bookmark of an earlier tail or cursor on. With the empty text, it
    // begins at the oldest message. Fails if the log before the bookmark is no longer the same.
    Tail follow(std::string_view topic, std::string_view bookmark) const {
        return Tail(detail::ask<cairn_tail *>(cairn_tail_open_bookmark, get(), detail::text(topic),
                                              detail::text(bookmark), nullptr));
    }

    // Like messages_from, but allocates nothing for a message.
    Cursor cursor(std::int64_t from = 0) const {
        return {detail::ask<cairn_cursor *>(cairn_cursor_open, get(), from), false};
    }

    // Reads the log with options: one topic, up to an offset, backwards, only durable messages, or
    // past damage.
    Cursor cursor(const ScanOptions &options) const { return {get(), options}; }

    // Like follow, but allocates nothing for a message. `filter` is as for read.
    Cursor topic_cursor(std::string_view topic, std::int64_t from = 0,
                        std::string_view filter = {}) const {
        return {detail::ask<cairn_cursor *>(cairn_cursor_open_topic, get(), detail::text(topic),
                                            from, detail::filter(filter).get()),
                false};
    }

    Cursor topic_cursor(std::string_view topic, std::string_view bookmark,
                        std::string_view filter = {}) const {
        return {detail::ask<cairn_cursor *>(cairn_cursor_open_bookmark, get(), detail::text(topic),
                                            detail::text(bookmark), detail::filter(filter).get()),
                false};
    }

    // Like tail, but allocates nothing for a message.
    Cursor queue_cursor(std::string_view topic, std::int32_t queue_id = 0, std::int64_t from = 0,
                        std::string_view filter = {}) const {
        return {detail::ask<cairn_cursor *>(cairn_cursor_open_queue, get(), detail::text(topic),
                                            queue_id, from, detail::filter(filter).get()),
                true};
    }

    // Joins a group. A new group begins with the first message.
    Consumer consumer(std::string_view group, std::string_view topic, Options options = {}) {
        return consumer(group, {topic}, options);
    }

    // Joins a group with several topics. Delivery::first_topic tells them apart.
    Consumer consumer(std::string_view group, std::initializer_list<std::string_view> topics,
                      Options options = {}) {
        return join_with(group, topics, options);
    }

    // The same with containers of topics, of options, or of both.
    template <typename Texts, typename Pairs = Options, typename = detail::if_texts<Texts>,
              typename = detail::if_pairs<Pairs>>
    Consumer consumer(std::string_view group, const Texts &topics, const Pairs &options = {}) {
        return join_with(group, topics, options);
    }

    template <typename Pairs, typename = detail::if_pairs<Pairs>>
    Consumer consumer(std::string_view group, std::initializer_list<std::string_view> topics,
                      const Pairs &options) {
        return join_with(group, topics, options);
    }

    template <typename Pairs, typename = detail::if_pairs<Pairs>>
    Consumer consumer(std::string_view group, std::string_view topic, const Pairs &options) {
        return consumer(group, {topic}, options);
    }

    // Joins a group, and says where a new one begins.
    Consumer consumer(std::string_view group, std::string_view topic, cairn_start_from from) {
        const std::initializer_list<std::string_view> topics = {topic};
        return join(group, topics, [&](cairn_consumer_options *given) {
            detail::check([&](cairn_error **) {
                return cairn_consumer_options_set_start_from(given, from, 0);
            });
        });
    }

    // Lists the scheduled jobs of a topic that have a key. An empty topic or key means all of them.
    DelayedMessages delays(std::string_view topic = {}, std::string_view key = {},
                           std::size_t limit = 100) const {
        const std::shared_ptr<cairn_delays> found(
            detail::ask<cairn_delays *>(cairn_store_delays, get(), detail::text(topic),
                                        detail::text(key), limit),
            cairn_delays_free);
        DelayedMessages listed = {cairn_delays_count(found.get()), {}};
        cairn_delay delay = CAIRN_DELAY_INIT;
        cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
        view.lazy_body = 1;
        for (std::size_t index = 0; index < cairn_delays_len(found.get()); index++) {
            detail::check([&](cairn_error **) {
                return cairn_delays_get(found.get(), index, &delay, &view);
            });
            listed.first.push_back({detail::view(delay.topic), delay.queue_id,
                                    detail::time(delay.deliver_at_ms), detail::view(delay.every),
                                    MessageView(found, view)});
        }
        return listed;
    }

    // Waits until a group has finished a job, and returns its result if it has one. The errors are
    // those of cairn_store_result.
    std::optional<std::string> result(std::string_view group, std::string_view id,
                                      std::chrono::milliseconds timeout) const {
        cairn_bytes bytes = {nullptr, 0};
        detail::run(cairn_store_result, get(), detail::text(group), detail::text(id),
                    detail::milliseconds(timeout), &bytes);
        return detail::unless(bytes.data == nullptr, detail::take(bytes));
    }

    // `make generated` writes from here on, from tools/bindings/table.py.

    // The log files that a call has deleted. Their disk space is free when no message from them is
    // in use.
    struct RemovedFiles {
        // The number of deleted log files.
        std::uint64_t files;
        // The size of the deleted log files, in bytes.
        std::uint64_t bytes;
    };

    // Gives a topic a fixed number of queues, so that all consumers of a group get messages.
    //
    // From now on, a message without a queue of its own goes to one of these: messages with the
    // same first key to the same queue, and all others in turn. The number stays when the store is
    // opened again, and a second call can change it.
    //
    // queue_count is from 1 to 1024. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the number is
    // outside its limits.
    void create_topic(std::string_view topic, std::uint32_t queue_count) {
        detail::run(cairn_store_create_topic, get(), detail::text(topic), queue_count);
    }

    // Gives a topic priorities, each with its own queue. All consumers of a group then read all
    // these queues, the highest one first.
    //
    // The priorities stay when the store is opened again, and a second call can change their
    // number.
    //
    // For a message of a batch or a transaction, name the queue instead of the priority.
    //
    // priorities is how many priorities messages can have, from 1 to 1024. Fails with
    // CAIRN_STATUS_INVALID_ARGUMENT if the number is outside its limits.
    void create_priority_topic(std::string_view topic, std::uint32_t priorities) {
        detail::run(cairn_store_create_priority_topic, get(), detail::text(topic), priorities);
    }

    // Looks up the end of a queue.
    //
    // Returns the queue offset of the next message that is appended to it; 0 for an unknown queue.
    std::int64_t next_queue_offset(std::string_view topic, std::int32_t queue_id) const {
        return detail::ask<std::int64_t>(cairn_store_next_queue_offset, get(), detail::text(topic),
                                         queue_id);
    }

    // Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries and
    // dead letters. Their unique keys are free again. Running jobs finish, but are not retried.
    //
    // Reads that belong to no group return the messages until retention deletes them.
    void purge_topic(std::string_view topic) {
        detail::run(cairn_store_purge_topic, get(), detail::text(topic));
    }

    // Purges a topic, and forgets it with its number of queues, its priorities, its pauses and the
    // progress of its groups. A later append creates it again.
    //
    // Returns whether there was such a topic.
    bool delete_topic(std::string_view topic) {
        return detail::ask<bool>(cairn_store_delete_topic, get(), detail::text(topic));
    }

    // Counts the jobs of a topic that a group has in each state. A retry counts for the topic to
    // which the job was first appended. A group that has had no consumer yet counts from the first
    // message, and this call does not create it.
    //
    // A job that changes its state during the call can count twice, but it is never missed. The
    // call reads the group's retries and dead letters, and for a new group the retries of the
    // others. Its time does not depend on the number of ready jobs.
    cairn_backlog backlog(std::string_view group, std::string_view topic) const {
        cairn_backlog result = CAIRN_BACKLOG_INIT;
        detail::run(cairn_store_backlog, get(), detail::text(group), detail::text(topic), &result);
        return result;
    }

    // Looks up the state of a job in a group.
    //
    // Any id of the job works: that of its append or of a delivery, and the message id of a retry
    // or a dead letter. The state is unknown once retention has deleted the job.
    //
    // id is the id of the job, from the result of its append or from a delivery. Fails with
    // CAIRN_STATUS_INVALID_ARGUMENT if the id is malformed.
    cairn_job_state job_state(std::string_view group, std::string_view id) const {
        const auto number = detail::ask<std::int32_t>(cairn_store_job_state, get(),
                                                      detail::text(group), detail::text(id));
        return static_cast<cairn_job_state>(number);
    }

    // Lists jobs that a group has in a topic. Scheduled jobs are in the order of their times, and
    // include the next run of each series. Retrying ones have failed, and the ready ones of them
    // come before the scheduled ones. Others are in the order of the log. A job that changes
    // meanwhile can be in two pages.
    //
    // The time of the call does not depend on the number of jobs. So a page ends early, and can be
    // empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB.
    //
    // state is ready, running, scheduled, retrying or dead. cursor is that of the page before, or
    // empty for the first page. limit is how many jobs to return at most, from 1 to 10,000. Fails
    // with CAIRN_STATUS_INVALID_ARGUMENT if the limit is outside its limits, or the cursor is none.
    JobPage job_page(std::string_view group, std::string_view topic, cairn_job_set state,
                     std::string_view cursor = {}, std::uint32_t limit = 100) const {
        const std::shared_ptr<cairn_job_list> list(
            detail::ask<cairn_job_list *>(cairn_store_job_page, get(), detail::text(group),
                                          detail::text(topic), state, detail::text(cursor), limit),
            cairn_job_list_free);
        return {detail::copy(list), detail::unless_empty(cairn_job_list_cursor(list.get()))};
    }

    // Lists only those jobs that have a key among their keys. Otherwise this is job_page. A page
    // also ends when it has passed 10,000 jobs with other keys.
    //
    // state is ready, running, scheduled, retrying or dead. key is one key, without spaces. cursor
    // is that of the page before, or empty for the first page. limit is how many jobs to return at
    // most, from 1 to 10,000. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the key, the limit or the
    // cursor is wrong.
    JobPage job_page_with_key(std::string_view group,
                              std::string_view topic,
                              cairn_job_set state,
                              std::string_view key,
                              std::string_view cursor = {},
                              std::uint32_t limit = 100) const {
        const std::shared_ptr<cairn_job_list> list(
            detail::ask<cairn_job_list *>(cairn_store_job_page_with_key, get(), detail::text(group),
                                          detail::text(topic), state, detail::text(key),
                                          detail::text(cursor), limit),
            cairn_job_list_free);
        return {detail::copy(list), detail::unless_empty(cairn_job_list_cursor(list.get()))};
    }

    // Looks up a job in a group, with its errors, and with the process that runs it.
    //
    // An orderly job has no retry that could store its errors. So until it is dead, only the
    // process that writes the store has them.
    //
    // id is the id of the job, from the result of its append or from a delivery. Returns the job,
    // or nothing if its state is unknown. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the id is
    // malformed.
    std::optional<JobInfo> job(std::string_view group, std::string_view id) const {
        const std::shared_ptr<cairn_job_list> list(
            detail::ask<cairn_job_list *>(cairn_store_job, get(), detail::text(group),
                                          detail::text(id)),
            cairn_job_list_free);
        return detail::first(detail::copy(list));
    }

    // Lists the recurring jobs, sorted by topic and key.
    //
    // topic is one topic, or empty for all.
    std::vector<SeriesInfo> series(std::string_view topic = {}) const {
        const std::shared_ptr<cairn_series_list> list(
            detail::ask<cairn_series_list *>(cairn_store_series, get(), detail::text(topic)),
            cairn_series_list_free);
        return detail::copy(list);
    }

    // Lists the present consumers and listeners of a group in all processes, sorted by process.
    //
    // Readers and the web page have only the files, which do not tell which process runs which job.
    std::vector<WorkerInfo> workers(std::string_view group) const {
        const std::shared_ptr<cairn_worker_list> list(
            detail::ask<cairn_worker_list *>(cairn_store_workers, get(), detail::text(group)),
            cairn_worker_list_free);
        return detail::copy(list);
    }

    // Lets a group get no more jobs, until resume. Its consumers stay, and their running jobs
    // finish. The pause holds in all processes, and is durable when this returns.
    //
    // Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.
    //
    // Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends
    // the pause. If the group has had no consumer, the call logs a warning.
    //
    // topic is one topic, or empty for all.
    void pause(std::string_view group, std::string_view topic = {}) {
        detail::run(cairn_store_pause, get(), detail::text(group), detail::text(topic));
    }

    // Ends the pause of one topic, or all pauses of a group. Without one, does nothing.
    //
    // topic is one topic, or empty for all. Fails with CAIRN_STATUS_INVALID_ARGUMENT if a topic is
    // named, but the whole group is paused.
    void resume(std::string_view group, std::string_view topic = {}) {
        detail::run(cairn_store_resume, get(), detail::text(group), detail::text(topic));
    }

    // Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes ready
    // in all groups of its topic. For the next run of a series, this is run_series_now.
    //
    // id is the id of the job, from the result of its append or from a delivery. Returns whether
    // the job was waiting in this group.
    bool run_now(std::string_view group, std::string_view id) {
        return detail::ask<bool>(cairn_store_run_now, get(), detail::text(group), detail::text(id));
    }

    // Delivers one extra run of a series now. Its next run keeps its time.
    //
    // key is the key of the series. Returns whether there is such a series. Fails with
    // CAIRN_STATUS_INVALID_ARGUMENT if the runs must not overlap, and the last one is unfinished.
    bool run_series_now(std::string_view topic, std::string_view key) {
        return detail::ask<bool>(cairn_store_run_series_now, get(), detail::text(topic),
                                 detail::text(key));
    }

    // Cancels the next run of a series, which continues with the run after it.
    //
    // id is the id of the next run, as the list of series has it. Returns whether a run with this
    // id was waiting. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the id is malformed.
    bool skip_run(std::string_view id) {
        return detail::ask<bool>(cairn_store_skip_run, get(), detail::text(id));
    }

    // Makes jobs ready that a group has waiting in a topic. The next poll finds them.
    //
    // Dead letters get their full number of retries. Retrying jobs skip the rest of their backoff.
    // Scheduled jobs are these, and also those with a delay or a time, which become ready in all
    // groups. Series keep their times.
    //
    // state is dead, retrying or scheduled. Returns how many there were. Fails with
    // CAIRN_STATUS_INVALID_ARGUMENT if jobs in this state do not wait.
    std::uint64_t retry_jobs(std::string_view group, std::string_view topic, cairn_job_set state) {
        return detail::ask<std::uint64_t>(cairn_store_retry_jobs, get(), detail::text(group),
                                          detail::text(topic), state);
    }

    // Makes only those waiting jobs ready that have a key among their keys, such as the dead
    // letters of one customer. Otherwise this is retry_jobs.
    //
    // state is dead, retrying or scheduled. key is one key, without spaces. Returns how many there
    // were. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the key or the state is wrong.
    std::uint64_t retry_jobs_with_key(std::string_view group, std::string_view topic,
                                      cairn_job_set state, std::string_view key) {
        return detail::ask<std::uint64_t>(cairn_store_retry_jobs_with_key, get(),
                                          detail::text(group), detail::text(topic), state,
                                          detail::text(key));
    }

    // Deletes some of the jobs that a group has in a topic, durably. Series stay, and other groups
    // keep their jobs.
    //
    // A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
    // limit still counts.
    //
    // state is ready, scheduled, retrying or dead. Returns how many there were. Fails with
    // CAIRN_STATUS_INVALID_ARGUMENT if the state is running; or it is ready, and the group has
    // never consumed the topic; or it is scheduled, and another group has.
    std::uint64_t delete_jobs(std::string_view group, std::string_view topic, cairn_job_set state) {
        return detail::ask<std::uint64_t>(cairn_store_delete_jobs, get(), detail::text(group),
                                          detail::text(topic), state);
    }

    // Deletes only those jobs that have a key among their keys. Otherwise this is delete_jobs. The
    // call reads each job in the state.
    //
    // state is ready, scheduled, retrying or dead. key is one key, without spaces. Returns how many
    // there were. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the key or the state is wrong.
    std::uint64_t delete_jobs_with_key(std::string_view group, std::string_view topic,
                                       cairn_job_set state, std::string_view key) {
        return detail::ask<std::uint64_t>(cairn_store_delete_jobs_with_key, get(),
                                          detail::text(group), detail::text(topic), state,
                                          detail::text(key));
    }

    // Cancels a job in all groups, also if it is running. Nothing interrupts its worker, which can
    // ask its delivery whether it is cancelled. The job is neither retried nor redelivered. It ends
    // as cancelled, and its unique key is free when the attempt has ended.
    //
    // If the job is the next run of a series, the series ends. skip_run lets it continue.
    //
    // id is the id of the job, from the result of its append or from a delivery. Returns whether
    // the job was unfinished. Fails with CAIRN_STATUS_INVALID_ARGUMENT if the id is malformed.
    bool cancel_job(std::string_view id) {
        return detail::ask<bool>(cairn_store_cancel_job, get(), detail::text(id));
    }

    // Cancels the scheduled jobs of a topic that have a key. Consumers never get them.
    //
    // A debounce key works, too. The key of a series ends it. So does the id of any of its runs,
    // until retention deletes that run.
    //
    // key is one of the job's keys, its unique key, or its id. Returns how many there were.
    std::uint64_t cancel(std::string_view topic, std::string_view key) {
        return detail::ask<std::uint64_t>(cairn_store_cancel, get(), detail::text(topic),
                                          detail::text(key));
    }

    // Like cancel, also for jobs that are ready or wait for a retry, in all groups.
    //
    // A running job is not counted. It finishes, but is not retried. Dead letters stay.
    //
    // A group that begins later does not get the jobs either, but reads that belong to no group
    // return them. The id of a run that is no longer scheduled cancels only this run, and its
    // series continues. To find jobs by key, the call needs message_index_enable. An id always
    // works.
    //
    // key is one of the job's keys, its unique key, or its id. Returns how many there were.
    std::uint64_t cancel_ready(std::string_view topic, std::string_view key) {
        return detail::ask<std::uint64_t>(cairn_store_cancel_ready, get(), detail::text(topic),
                                          detail::text(key));
    }

    // Retries the dead letters of a group, each with its full number of retries. Other groups do
    // not get them.
    //
    // A dead letter stays while an unfinished job has its unique key. So does the run of a series
    // without overlap, while another run is unfinished. The store then logs a warning.
    //
    // Returns how many there were since the last call.
    std::uint64_t retry_dead_letters(std::string_view group) {
        return detail::ask<std::uint64_t>(cairn_store_retry_dead_letters, get(),
                                          detail::text(group));
    }

    // Retries one dead letter of a group, with its full number of retries.
    //
    // id is the id of the job, from the result of its append or from a delivery. Returns whether
    // the group had such a dead letter. Fails with CAIRN_STATUS_INVALID_ARGUMENT if an unfinished
    // job has its unique key.
    bool retry_dead_letter(std::string_view group, std::string_view id) {
        return detail::ask<bool>(cairn_store_retry_dead_letter, get(), detail::text(group),
                                 detail::text(id));
    }

    // Deletes one dead letter of a group.
    //
    // id is the id of the job, from the result of its append or from a delivery. Returns whether
    // the group had such a dead letter.
    bool delete_dead_letter(std::string_view group, std::string_view id) {
        return detail::ask<bool>(cairn_store_delete_dead_letter, get(), detail::text(group),
                                 detail::text(id));
    }

    // Looks up where a group resumes in a queue.
    //
    // Returns the queue offset, or -1 if the group has none.
    std::int64_t consumer_offset(std::string_view group, std::string_view topic,
                                 std::int32_t queue_id) const {
        return detail::ask<std::int64_t>(cairn_store_consumer_offset, get(), detail::text(group),
                                         detail::text(topic), queue_id);
    }

    // Sets the queue offset at which a group resumes. Use it if your program reads queues itself.
    // If the offset is before that of the group, the messages from there on are redelivered to its
    // consumers.
    //
    // The offset is durable within flush_consumer_offset_interval_ms, or after persist_offsets.
    //
    // Jobs that retention has moved count as the beginning of their queue. A group that begins
    // there or goes back there gets those that another group has not finished, and a later offset
    // skips them. If the queue is empty, 0 is its beginning, and cairnlog groups --reset-to last
    // skips them.
    //
    // offset is the queue offset, at least 0. Fails with CAIRN_STATUS_OFFSET_OUT_OF_RANGE if the
    // offset is after the end of the queue.
    void commit_offset(std::string_view group, std::string_view topic, std::int32_t queue_id,
                       std::int64_t offset) {
        detail::run(cairn_store_commit_offset, get(), detail::text(group), detail::text(topic),
                    queue_id, offset);
    }

    // Makes the offsets of all groups and the list of topics durable now.
    void persist_offsets() {
        detail::run(cairn_store_persist_offsets, get());
    }

    // Forgets a group. If a group with this name joins later, it is new. An unknown group is no
    // error.
    //
    // Its dead letters stay. In a job queue, its unfinished jobs wait for the next group, unless
    // another group of their topic has got them. In other stores, its retries are deleted.
    //
    // Fails with CAIRN_STATUS_INVALID_ARGUMENT if the group has consumers.
    void delete_group(std::string_view group) {
        detail::run(cairn_store_delete_group, get(), detail::text(group));
    }

    // Takes a topic away from a group. The group forgets its positions, filters and pause there,
    // and loses its retries of the topic. Its dead letters stay. For a later consumer of the group,
    // the topic is new.
    //
    // In a job queue, its unfinished jobs wait for the next group, unless another group of the
    // topic has got them.
    //
    // Returns whether the group had the topic. Fails with CAIRN_STATUS_INVALID_ARGUMENT if a
    // consumer of the group subscribes to the topic.
    bool unsubscribe(std::string_view group, std::string_view topic) {
        return detail::ask<bool>(cairn_store_unsubscribe, get(), detail::text(group),
                                 detail::text(topic));
    }

    // Lists the names under which programs scan the log, sorted by name, each with its selection,
    // position and lag.
    std::vector<FollowerInfo> followers() const {
        const std::shared_ptr<cairn_follower_list> list(
            detail::ask<cairn_follower_list *>(cairn_store_followers, get()),
            cairn_follower_list_free);
        return detail::copy(list);
    }

    // Deletes a name, so that it no longer keeps log files.
    //
    // name is the name of a scan. Returns whether there was such a name. Fails with
    // CAIRN_STATUS_STORE_LOCKED if a scan holds the name.
    bool delete_follower(std::string_view name) const {
        return detail::ask<bool>(cairn_store_delete_follower, get(), detail::text(name));
    }

    // Deletes log files that are older than file_reserved_time_hours, and the oldest ones while the
    // log is larger than max_total_bytes. It does this at any hour, also without retention_enable.
    // The queues then begin later.
    //
    // An age applies if you have named one. With retention_enable and without a size, it is 72
    // hours by default. The call fails if the options have no rule at all.
    //
    // First syncs the log. Only whole files are deleted, the oldest first. The newest file stays,
    // and so do files with messages that are not yet dispatched. Messages that you have read stay
    // valid. If a file cannot be deleted, the call fails, and this file and all after it stay.
    //
    // With the retention_rule jobs, which the preset jobs chooses, age and size do not count. The
    // call then deletes the files whose jobs are finished, and moves the messages that are still
    // needed. If only when_full has chosen that rule, it does so only if their room is needed.
    //
    // The documentation of the option retention_rule says how messages move. With that rule, a log
    // that is larger than max_total_bytes loses no job. A master keeps the files that a slave has
    // not copied, for up to an hour after the slave has disconnected. A slave deletes a file after
    // its master has.
    RemovedFiles remove_expired() {
        RemovedFiles result = {};
        detail::run(cairn_store_remove_expired, get(), &result.files, &result.bytes);
        return result;
    }

    // Deletes the log files whose messages all groups have consumed. A file stays if it has a
    // message of a topic that no group consumes. Otherwise like remove_expired.
    RemovedFiles remove_consumed() {
        RemovedFiles result = {};
        detail::run(cairn_store_remove_consumed, get(), &result.files, &result.bytes);
        return result;
    }

    // Deletes the log files that end at or before a physical offset. Otherwise like remove_expired.
    //
    // This call also deletes unfinished jobs, whatever the retention rule is.
    //
    // offset is a physical offset. Fails with CAIRN_STATUS_OFFSET_OUT_OF_RANGE if the offset is
    // after the end of the log.
    RemovedFiles remove_before(std::int64_t offset) {
        RemovedFiles result = {};
        detail::run(cairn_store_remove_before, get(), offset, &result.files, &result.bytes);
        return result;
    }

    // Tells why new messages do not get into the queues or the key index. No message is lost: the
    // store tries again every second.
    //
    // Returns an error with the status DISPATCH_BLOCKED, or nothing if they do.
    std::optional<Error> dispatch_error() const {
        return detail::failure_of(cairn_store_check_dispatch, get());
    }

    // Tells why the store is fenced: it then refuses writes until it is opened again. A shared
    // store opens itself again, so it is fenced only for a moment.
    //
    // Returns the failure of a write or a sync, or nothing if the store is not fenced.
    std::optional<Error> failure() const {
        return detail::failure_of(cairn_store_failure, get());
    }

    // `make generated` writes up to here.

    // Makes all messages durable and closes the store.
    void close() { detail::run(cairn_store_close, get()); }

    cairn_store *get() const { return store_.get(); }

private:
    template <typename Pairs>
    static cairn_store *open(const std::string &path, const Pairs &options) {
        return detail::ask<cairn_store *>(cairn_store_open, detail::text(path),
                                          detail::store_options(options).get());
    }

    template <typename Texts, typename Pairs>
    Consumer join_with(std::string_view group, const Texts &topics, const Pairs &options) {
        return join(group, topics, [&](cairn_consumer_options *given) {
            for (const auto &[name, value] : options) {
                detail::run(cairn_consumer_options_set, given, detail::text(name),
                            detail::text(value));
            }
        });
    }

    // Joins a group with the options that `choose` sets.
    template <typename Texts, typename Choose>
    Consumer join(std::string_view group, const Texts &topics, Choose choose) {
        const std::unique_ptr<cairn_consumer_options, void (*)(cairn_consumer_options *)> options(
            cairn_consumer_options_new(), cairn_consumer_options_free);
        for (const auto &topic : topics) {
            detail::run(cairn_consumer_options_subscribe, options.get(), detail::text(topic),
                        nullptr);
        }
        choose(options.get());
        return Consumer(detail::ask<cairn_consumer *>(cairn_consumer_open, get(),
                                                      detail::text(group), options.get()));
    }

    // Makes a call with the message in the form of the C API.
    template <typename Call> cairn_append_result give(const Message &message, Call call) {
        const detail::GivenMessage lent(message);
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        detail::check([&](cairn_error **error) { return call(lent.given, &result, error); });
        return result;
    }

    std::unique_ptr<cairn_store, void (*)(cairn_store *)> store_;
};

// The result of backup.
struct BackupReport {
    // The physical offset at which the log of the copy ends.
    std::int64_t end_offset;
    // The number of bytes that this call copied.
    std::uint64_t bytes_copied;
};

// Copies the store in directory `from` to directory `to`, also while a process writes to it. If
// `to` has an older copy, it copies only the new data. Pass the options of the store if its log has
// directories of its own. The comment of cairn_backup has the guarantees and the errors.
template <typename Pairs, typename = detail::if_pairs<Pairs>>
BackupReport backup(const std::string &from, const std::string &to, const Pairs &options) {
    BackupReport report = {};
    detail::run(cairn_backup, detail::text(from), detail::text(to),
                detail::store_options(options).get(), &report.end_offset, &report.bytes_copied);
    return report;
}

inline BackupReport backup(const std::string &from, const std::string &to, Options options = {}) {
    return backup<Options>(from, to, options);
}

} // namespace cairnlog

#endif
