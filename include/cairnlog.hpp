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
    if (status != CAIRN_STATUS_OK) {
        throw Error(status, error);
    }
}

// Like check, for a function that gives an object.
template <typename Object, typename Call> Object *make(Call call) {
    Object *made = nullptr;
    check([&](cairn_error **error) { return call(&made, error); });
    return made;
}

inline std::uint64_t milliseconds(std::chrono::milliseconds time) {
    return time.count() < 0 ? 0 : static_cast<std::uint64_t>(time.count());
}

inline std::int64_t since_epoch(std::chrono::system_clock::time_point time) {
    using std::chrono::milliseconds;
    return std::chrono::ceil<milliseconds>(time.time_since_epoch()).count();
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
    // How long consumers can get the message, from the time at which it is due. 0 for no limit.
    std::chrono::milliseconds expires = {};
    // How urgent the message is, in a topic with priorities. It takes the place of queue_id.
    std::uint32_t priority = 0;
};

// A message that was read. Its texts are valid as long as it or a copy of it exists.
class MessageView {
public:
    MessageView(std::shared_ptr<cairn_batch> batch, std::size_t index)
        : batch_(std::move(batch)), index_(index), view_(CAIRN_MESSAGE_VIEW_INIT) {
        if (cairn_batch_get(batch_.get(), index, &view_) != CAIRN_STATUS_OK) {
            throw std::out_of_range("the batch has no such message");
        }
    }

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
    cairn_message_view view_;
};

// A message that a consumer handed out. Call acknowledge or retry_later when your work is done.
class Delivery : public MessageView {
public:
    Delivery(std::shared_ptr<cairn_consumer> consumer, std::shared_ptr<cairn_batch> batch,
             std::size_t index)
        : MessageView(std::move(batch), index), consumer_(std::move(consumer)) {}

    // Returns false if the message was not in hand any more.
    bool acknowledge() const {
        bool done = false;
        detail::check([&](cairn_error **error) {
            return cairn_delivery_acknowledge(consumer_.get(), batch_.get(), index_, &done, error);
        });
        return done;
    }

    // The same for each try of the message. A program that must not do its work twice can note it.
    std::string_view id() const { return detail::view(cairn_delivery_id(batch_.get(), index_)); }

    // The message stays in hand for this time from now on. Returns false if it was not in hand any
    // more.
    bool extend(std::chrono::milliseconds time) const {
        bool done = false;
        detail::check([&](cairn_error **error) {
            return cairn_delivery_extend(batch_.get(), index_, detail::milliseconds(time), &done,
                                         error);
        });
        return done;
    }

    // The group gets the message again at once, because the program stops before the work is done.
    // This is no failed try. Returns false if the message was not in hand any more.
    bool give_back() const {
        bool done = false;
        detail::check([&](cairn_error **error) {
            return cairn_delivery_give_back(consumer_.get(), batch_.get(), index_, &done, error);
        });
        return done;
    }

    // Notes why this try fails. The retry or the dead letter has it as the property CAIRN_ERROR.
    void note_error(std::string_view text) const {
        detail::check([&](cairn_error **error) {
            return cairn_delivery_note_error(batch_.get(), index_, detail::text(text), error);
        });
    }

    // The group gets the message again later.
    void retry_later() const {
        detail::check([&](cairn_error **error) {
            return cairn_delivery_retry_later(consumer_.get(), batch_.get(), index_, nullptr,
                                              error);
        });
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
    // out.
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
    using Options = std::initializer_list<std::pair<std::string_view, std::string_view>>;

    // Opens a store, or creates it. The names of the options are those of docs/options.md.
    explicit Store(const std::string &path, Options options = {})
        : store_(nullptr, cairn_store_free) {
        const std::unique_ptr<cairn_options, void (*)(cairn_options *)> given(
            cairn_options_new(), cairn_options_free);
        for (const auto &[name, value] : options) {
            detail::check([&, name = detail::text(name), value = detail::text(value)](auto **error) {
                return cairn_options_set(given.get(), name, value, error);
            });
        }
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
            return cairn_store_every(store_.get(), detail::text(schedule), detail::text(key), &given,
                                     result, error);
        });
    }

    cairn_append_result append(std::string_view topic, std::string_view body) {
        return append(Message{topic, body});
    }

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

    // Joins a group. A new group gets only new messages, or with CAIRN_START_FROM_FIRST all.
    Consumer consumer(std::string_view group, std::string_view topic,
                      cairn_start_from from = CAIRN_START_FROM_LAST) {
        const std::unique_ptr<cairn_consumer_options, void (*)(cairn_consumer_options *)> options(
            cairn_consumer_options_new(), cairn_consumer_options_free);
        detail::check([&](cairn_error **error) {
            return cairn_consumer_options_subscribe(options.get(), detail::text(topic), nullptr,
                                                    error);
        });
        detail::check([&](cairn_error **) {
            return cairn_consumer_options_set_start_from(options.get(), from, 0);
        });
        return Consumer(detail::make<cairn_consumer>([&](auto **consumer, auto **error) {
            return cairn_consumer_open(store_.get(), detail::text(group), options.get(), consumer,
                                       error);
        }));
    }

    // Makes all messages durable and closes the store.
    void close() {
        detail::check(
            [&](cairn_error **error) { return cairn_store_close(store_.get(), error); });
    }

    cairn_store *get() const { return store_.get(); }

private:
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
        given.wait_mode = message.wait ? CAIRN_WAIT_MODE_STORE_OK : CAIRN_WAIT_MODE_NONE;
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        detail::check([&](cairn_error **error) {
            return call(given, &result, error);
        });
        return result;
    }

    std::unique_ptr<cairn_store, void (*)(cairn_store *)> store_;
};

} // namespace cairnlog

#endif
