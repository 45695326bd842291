// cairnlog for C++17: the functions of cairnlog.h as classes. They free what they hold, and throw
// cairnlog::Error where a C function returns a status.
//
//     cairnlog::Store store("data", {{"flush_mode", "sync"}});
//     store.append("orders", "20 pears");  // returns when the message is on disk
//     for (const auto &message : store.messages()) {
//         std::cout << message.topic() << ": " << message.body() << '\n';
//     }
//
// For everything else, call the C functions with get().
#ifndef CAIRNLOG_HPP
#define CAIRNLOG_HPP

#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cairnlog.h"

namespace cairnlog {

// The failure of a call. what() says what happened.
class Error : public std::runtime_error {
public:
    Error(cairn_status status, const cairn_error *error)
        : std::runtime_error(cairn_error_message(error)), status_(status) {}

    cairn_status status() const noexcept { return status_; }

private:
    cairn_status status_;
};

// The end of a poll by Consumer::interrupt. The consumer stays usable.
class Interrupted : public Error {
public:
    using Error::Error;
};

// Names and values of options, as in docs/options.md.
using Options = std::initializer_list<std::pair<std::string_view, std::string_view>>;

namespace detail {

inline cairn_str text(std::string_view text) { return {text.data(), text.size()}; }

inline std::string_view view(cairn_str text) {
    return text.length == 0 ? std::string_view() : std::string_view(text.data, text.length);
}

inline std::string_view view(cairn_bytes bytes) {
    return view(cairn_str{reinterpret_cast<const char *>(bytes.data), bytes.length});
}

// Calls a C function with the address of its error object, and throws that error.
template <typename Call> void check(Call call) {
    cairn_error *error = nullptr;
    const cairn_status status = call(&error);
    const std::unique_ptr<cairn_error, void (*)(cairn_error *)> owner(error, cairn_error_free);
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

// Like run, for a function whose last argument before the error is its result.
template <typename Value, typename Function, typename... Arguments>
Value ask(Function function, Arguments... arguments) {
    Value value = {};
    run(function, arguments..., &value);
    return value;
}

// Like check, for a function that gives an object.
template <typename Object, typename Call> Object *make(Call call) { return ask<Object *>(call); }

inline std::uint64_t milliseconds(std::chrono::milliseconds time) {
    return time.count() < 0 ? 0 : static_cast<std::uint64_t>(time.count());
}

inline std::int64_t since_epoch(std::chrono::system_clock::time_point time) {
    using std::chrono::milliseconds;
    return std::chrono::ceil<milliseconds>(time.time_since_epoch()).count();
}

using OwnedOptions = std::unique_ptr<cairn_options, void (*)(cairn_options *)>;

inline OwnedOptions store_options(Options options) {
    OwnedOptions given(cairn_options_new(), cairn_options_free);
    for (const auto &[name, value] : options) {
        run(cairn_options_set, given.get(), text(name), text(value));
    }
    return given;
}

} // namespace detail

// A message to append. It refers to its texts, so they must exist until the append returns.
struct Message {
    std::string_view topic;
    std::string_view body;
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
};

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
        if (cairn_batch_get(batch_.get(), index, &view_) != CAIRN_STATUS_OK) {
            throw std::out_of_range("the batch has no such message");
        }
    }

    // A message of a list of scheduled jobs.
    MessageView(std::shared_ptr<cairn_delays> delays, const cairn_message_view &view)
        : index_(0), delays_(std::move(delays)), view_(view) {}

    std::string_view topic() const { return detail::view(view_.topic); }
    std::string_view body() const { return detail::view(view_.body); }
    std::string_view tag() const { return detail::view(view_.tag); }

    // The keys, separated by spaces.
    std::string_view keys() const { return detail::view(view_.keys); }

    // The body without the compression of RocketMQ's clients.
    std::string content() const {
        cairn_bytes content = {nullptr, 0};
        detail::check([&](cairn_error **error) {
            return cairn_message_view_content(&view_, &content, error);
        });
        std::string copy(detail::view(content));
        cairn_bytes_free(content);
        return copy;
    }

    // The same as content(). C++ has no JSON in its library, so pass it to the one that you use.
    std::string text() const { return content(); }

    std::optional<std::string_view> property(std::string_view name) const {
        cairn_str value = {nullptr, 0};
        const bool found = cairn_message_view_property(&view_, detail::text(name), &value);
        return found ? std::optional(detail::view(value)) : std::nullopt;
    }

    // All other fields.
    const cairn_message_view &get() const { return view_; }

protected:
    std::shared_ptr<cairn_batch> batch_;
    std::size_t index_;

private:
    std::shared_ptr<cairn_delays> delays_;
    cairn_message_view view_;
};

// A scheduled job. Its texts are valid as long as `message` or a copy of it exists.
struct DelayedMessage {
    std::string_view topic;
    std::int32_t queue_id;
    std::chrono::time_point<std::chrono::system_clock, std::chrono::milliseconds> deliver_at;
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
    std::int32_t reconsume_times() const { return get().reconsume_times; }

    // False only if the group has surely never delivered this message.
    bool is_redelivery() const { return cairn_delivery_is_redelivery(batch_.get(), index_); }

    // Tells the group that the message is done.
    bool acknowledge() const {
        return detail::ask<bool>(cairn_delivery_acknowledge, consumer_.get(), batch_.get(), index_);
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
        auto found = messages_of(detail::make<cairn_batch>([&](auto **batch, auto **error) {
            return cairn_tail_next(tail_.get(), 1, detail::milliseconds(timeout), batch, error);
        }));
        return found.empty() ? std::nullopt : std::optional(std::move(found.front()));
    }

    cairn_tail *get() const { return tail_.get(); }

private:
    std::unique_ptr<cairn_tail, void (*)(cairn_tail *)> tail_;
};

// A member of a consumer group. It leaves the group when it and its messages are gone.
class Consumer {
public:
    explicit Consumer(cairn_consumer *consumer) : consumer_(consumer, cairn_consumer_free) {}

    // Returns the next messages of one queue, and waits for the first one. None if the time runs
    // out. Throws Interrupted after interrupt.
    std::vector<Delivery> poll(std::size_t most, std::chrono::milliseconds timeout) {
        const std::shared_ptr<cairn_batch> batch(
            detail::make<cairn_batch>([&](auto **made, auto **error) {
                return cairn_consumer_poll(consumer_.get(), most, detail::milliseconds(timeout),
                                           made, error);
            }),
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
        void read() {
            auto *batch = detail::make<cairn_batch>([&](auto **made, auto **error) {
                return cairn_store_read_log(store_, next_, 256, 1 << 20, 0, made, error);
            });
            next_ = cairn_batch_next_offset(batch);
            batch_ = messages_of(batch);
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

// A store. Its destructor closes it, but only close reports a failure.
class Store {
public:
    using Options = cairnlog::Options;

    // Opens a store, or creates it.
    explicit Store(const std::string &path, Options options = {})
        : store_(nullptr, cairn_store_free) {
        const auto given = detail::store_options(options);
        store_.reset(detail::make<cairn_store>([&](auto **store, auto **error) {
            return cairn_store_open(detail::text(path), given.get(), store, error);
        }));
    }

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

    // Makes all messages durable that were appended before the call.
    void flush() { detail::run(cairn_store_flush, get()); }

    // All messages, from the oldest one on.
    Messages messages() const {
        cairn_positions positions = CAIRN_POSITIONS_INIT;
        detail::check([&](cairn_error **error) {
            return cairn_store_positions(store_.get(), &positions, error);
        });
        return {store_.get(), positions.min_offset};
    }

    // Follows all queues of a topic, from the oldest message on, or from a physical offset.
    Tail follow(std::string_view topic, std::int64_t from = 0) const {
        return Tail(detail::make<cairn_tail>([&](auto **tail, auto **error) {
            return cairn_tail_open_topic(store_.get(), detail::text(topic), from, nullptr, tail,
                                         error);
        }));
    }

    // Joins a group. A new group gets only new messages, or all in a store with the preset `jobs`.
    Consumer consumer(std::string_view group, std::string_view topic, Options options = {}) {
        return consumer(group, {topic}, options);
    }

    // Joins a group with several topics. Delivery::first_topic tells them apart.
    Consumer consumer(std::string_view group, std::initializer_list<std::string_view> topics,
                      Options options = {}) {
        return join(group, topics, [&](cairn_consumer_options *given) {
            for (const auto &[name, value] : options) {
                detail::run(cairn_consumer_options_set, given, detail::text(name),
                            detail::text(value));
            }
        });
    }

    // Joins a group, and says where a new one begins.
    Consumer consumer(std::string_view group, std::string_view topic, cairn_start_from from) {
        return join(group, {topic}, [&](cairn_consumer_options *given) {
            detail::check([&](cairn_error **) {
                return cairn_consumer_options_set_start_from(given, from, 0);
            });
        });
    }

    // Gives a topic a fixed number of queues.
    void create_topic(std::string_view topic, std::uint32_t queues) {
        detail::run(cairn_store_create_topic, get(), detail::text(topic), queues);
    }

    // Gives a topic this number of priorities. Consumers get jobs with a higher one first.
    void create_priority_topic(std::string_view topic, std::uint32_t priorities) {
        detail::run(cairn_store_create_priority_topic, get(), detail::text(topic), priorities);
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
        for (std::size_t index = 0; index < cairn_delays_len(found.get()); index++) {
            detail::check([&](cairn_error **) {
                return cairn_delays_get(found.get(), index, &delay, &view);
            });
            const std::chrono::milliseconds due(delay.deliver_at_ms);
            listed.first.push_back({detail::view(delay.topic), delay.queue_id,
                                    decltype(DelayedMessage::deliver_at)(due),
                                    detail::view(delay.every), MessageView(found, view)});
        }
        return listed;
    }

    // Cancels the scheduled jobs of a topic with this key or id, and returns their number.
    std::uint64_t cancel(std::string_view topic, std::string_view key) {
        return ask<std::uint64_t>(cairn_store_cancel, topic, key);
    }

    // Like cancel, also for jobs that are ready or wait for a retry.
    std::uint64_t cancel_ready(std::string_view topic, std::string_view key) {
        return ask<std::uint64_t>(cairn_store_cancel_ready, topic, key);
    }

    // How many jobs of a topic a group has in each state.
    cairn_backlog backlog(std::string_view group, std::string_view topic) const {
        cairn_backlog counts = CAIRN_BACKLOG_INIT;
        detail::run(cairn_store_backlog, get(), detail::text(group), detail::text(topic), &counts);
        return counts;
    }

    // The state of a job in a group. The id comes from id_of or Delivery::id.
    cairn_job_state job_state(std::string_view group, std::string_view id) const {
        return static_cast<cairn_job_state>(ask<std::int32_t>(cairn_store_job_state, group, id));
    }

    // Redelivers all dead letters of a group, and returns their number.
    std::uint64_t retry_dead_letters(std::string_view group) {
        return ask<std::uint64_t>(cairn_store_retry_dead_letters, group);
    }

    // Redelivers one dead letter to its group. Returns false if the group has none with this id.
    bool retry_dead_letter(std::string_view group, std::string_view id) {
        return ask<bool>(cairn_store_retry_dead_letter, group, id);
    }

    // Deletes one dead letter. Returns false if the group has none with this id.
    bool delete_dead_letter(std::string_view group, std::string_view id) {
        return ask<bool>(cairn_store_delete_dead_letter, group, id);
    }

    // Withdraws all jobs of a topic. Running ones finish, but are not retried.
    void purge_topic(std::string_view topic) {
        detail::run(cairn_store_purge_topic, get(), detail::text(topic));
    }

    // Purges a topic and forgets it. Returns false if there was none.
    bool delete_topic(std::string_view topic) { return ask<bool>(cairn_store_delete_topic, topic); }

    // Forgets a group that has no consumers.
    void delete_group(std::string_view group) {
        detail::run(cairn_store_delete_group, get(), detail::text(group));
    }

    // Makes all messages durable and closes the store.
    void close() {
        detail::check(
            [&](cairn_error **error) { return cairn_store_close(store_.get(), error); });
    }

    cairn_store *get() const { return store_.get(); }

private:
    // Makes a call of the store that takes texts and gives a value.
    template <typename Value, typename Function, typename... Texts>
    Value ask(Function function, Texts... texts) const {
        return detail::ask<Value>(function, get(), detail::text(texts)...);
    }

    // Joins a group with the options that `choose` sets.
    template <typename Choose>
    Consumer join(std::string_view group, std::initializer_list<std::string_view> topics,
                  Choose choose) {
        const std::unique_ptr<cairn_consumer_options, void (*)(cairn_consumer_options *)> options(
            cairn_consumer_options_new(), cairn_consumer_options_free);
        for (const auto topic : topics) {
            detail::run(cairn_consumer_options_subscribe, options.get(), detail::text(topic),
                        nullptr);
        }
        choose(options.get());
        return Consumer(detail::ask<cairn_consumer *>(cairn_consumer_open, get(),
                                                      detail::text(group), options.get()));
    }

    // Makes a call with the message in the form of the C API.
    template <typename Call> cairn_append_result give(const Message &message, Call call) {
        std::vector<cairn_str> keys;
        for (const auto key : message.keys) {
            keys.push_back(detail::text(key));
        }
        std::vector<cairn_property> properties;
        for (const auto &[name, value] : message.properties) {
            properties.push_back({detail::text(name), detail::text(value)});
        }
        cairn_message given = CAIRN_MESSAGE_INIT;
        given.topic = detail::text(message.topic);
        given.body = {reinterpret_cast<const std::uint8_t *>(message.body.data()),
                      message.body.size()};
        given.tag = detail::text(message.tag);
        given.keys = keys.data();
        given.key_count = keys.size();
        given.properties = properties.data();
        given.property_count = properties.size();
        given.queue_id = message.queue_id;
        // The append refuses a negative level or time.
        given.delay_level = static_cast<std::uint32_t>(message.delay_level);
        given.delay_ms = static_cast<std::uint64_t>(message.delay.count());
        if (message.deliver_at) {
            given.deliver_at_ms = detail::since_epoch(*message.deliver_at);
        }
        given.unique_key = detail::text(message.unique_key);
        given.expires_ms = static_cast<std::uint64_t>(message.expires.count());
        given.priority = message.priority;
        given.debounce_key = detail::text(message.debounce_key);
        given.unique_until_finished = message.unique_until_finished;
        given.no_overlap = message.no_overlap;
        given.wait_mode = message.wait ? CAIRN_WAIT_MODE_STORE_OK : CAIRN_WAIT_MODE_NONE;
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        detail::check([&](cairn_error **error) {
            return call(given, &result, error);
        });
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
inline BackupReport backup(const std::string &from, const std::string &to, Options options = {}) {
    BackupReport report = {};
    detail::run(cairn_backup, detail::text(from), detail::text(to),
                detail::store_options(options).get(), &report.end_offset, &report.bytes_copied);
    return report;
}

} // namespace cairnlog

#endif
