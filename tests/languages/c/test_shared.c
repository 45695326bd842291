// Shared stores: clients continue when the leader closes, and each setter names its setting.
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "check.h"

constexpr int BEFORE = 20;
constexpr int AFTER = 50;

static cairn_store *open_shared(const char *directory, const char *name) {
    return open_set(directory, name, "shared", "true");
}

typedef struct {
    cairn_store *store;
    atomic_bool leader_has_closed;
    // The number of all messages, or 0 as long as more will come.
    atomic_int total;
    atomic_int consumed;
} workload;

static void *append_all(void *argument) {
    workload *work = argument;
    int number = 0;
    for (int left = AFTER; left > 0; left -= atomic_load(&work->leader_has_closed)) {
        append_number(work->store, "orders", 0, number++);
    }
    atomic_store(&work->total, number + 1);
    append_number(work->store, "orders", 0, number);
    return nullptr;
}

// Requires each message once, and in order.
static void *consume_all(void *argument) {
    workload *work = argument;
    cairn_error *error = nullptr;
    cairn_consumer *consumer = nullptr;
    cairn_consumer_options *options = from_first("orders");
    CHECK_OK(cairn_consumer_open(work->store, CAIRN_STR("g"), options, &consumer, &error));
    cairn_consumer_options_free(options);
    do {
        cairn_batch *batch = nullptr;
        bool done = false;
        CHECK_OK(cairn_consumer_poll(consumer, 1, LONG_MS, &batch, &error));
        CHECK(cairn_batch_len(batch) == 1);
        CHECK(number_at(batch, 0) == atomic_fetch_add(&work->consumed, 1));
        CHECK_OK(cairn_delivery_acknowledge(consumer, batch, 0, &done, &error));
        CHECK(done);
        cairn_batch_free(batch);
    } while (atomic_load(&work->consumed) != atomic_load(&work->total));
    cairn_consumer_free(consumer);
    return nullptr;
}

// Starts a process that leads, and closes the store when `*order` is closed.
static pid_t start_leader(const char *directory, int *order) {
    int ready[2];
    int orders[2];
    char byte = 0;
    CHECK(pipe(ready) == 0 && pipe(orders) == 0);
    pid_t leader = fork();
    CHECK(leader >= 0);
    if (leader == 0) {
        close(orders[1]);
        cairn_store *store = open_shared(directory, "failover");
        CHECK(write(ready[1], &byte, 1) == 1 && read(orders[0], &byte, 1) == 0);
        close_store(store);
        _exit(0);
    }
    close(ready[1]);
    close(orders[0]);
    CHECK(read(ready[0], &byte, 1) == 1);
    close(ready[0]);
    *order = orders[1];
    return leader;
}

static void the_leader_closes_while_others_work(const char *directory) {
    int order = -1;
    pid_t leader = start_leader(directory, &order);
    workload work = {open_shared(directory, "failover"), false, 0, 0};
    pthread_t producer;
    pthread_t worker;
    CHECK(pthread_create(&producer, nullptr, append_all, &work) == 0);
    CHECK(pthread_create(&worker, nullptr, consume_all, &work) == 0);
    WAIT_UNTIL(atomic_load(&work.consumed) >= BEFORE);
    close(order);
    check_child(leader);
    atomic_store(&work.leader_has_closed, true);
    CHECK(pthread_join(producer, nullptr) == 0 && pthread_join(worker, nullptr) == 0);

    cairn_error *error = nullptr;
    int64_t next = -1;
    CHECK_OK(cairn_store_next_queue_offset(work.store, CAIRN_STR("orders"), 0, &next, &error));
    CHECK(next == atomic_load(&work.total));
    close_store(work.store);
}

static void a_default_value_that_is_set_becomes_a_setting(const char *directory) {
    cairn_options *options = small_options();
    set_option(options, "shared", "true");
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_max_message_size_bytes(options, 4194304));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_append_record_crc(options, 1));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_consume_queue_enable(options, 1));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_message_index_enable(options, 1));
    INVALID_STATUS(cairn_options_set_max_message_size_bytes(options, 0));
    INVALID_STATUS(cairn_options_set_append_record_crc(options, 2));
    INVALID_STATUS(cairn_options_set_consume_queue_enable(options, -1));
    INVALID_STATUS(cairn_options_set_message_index_enable(options, 2));
    close_store(open_with(directory, "settings", options));
    cairn_options_free(options);

    char path[4096];
    char text[4096] = {};
    snprintf(path, sizeof path, "%s/settings/config/settings.json", directory);
    FILE *file = fopen(path, "r");
    CHECK(file != nullptr && fread(text, 1, sizeof text - 1, file) > 0 && fclose(file) == 0);
    CHECK(strstr(text, "\"max_message_size_bytes\": \"4194304\""));
    CHECK(strstr(text, "\"append_record_crc\": \"true\""));
    CHECK(strstr(text, "\"consume_queue_enable\": \"true\""));
    CHECK(strstr(text, "\"message_index_enable\": \"true\""));
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    the_leader_closes_while_others_work(directory);
    a_default_value_that_is_set_becomes_a_setting(directory);
    return 0;
}
