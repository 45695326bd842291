// Reads messages in every way: all, by queue, as they come, by key, id and time, and filtered.
//
//     read_messages DIRECTORY
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cairnlog.h"

// Ends the program if a call failed.
static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

static void append(cairn_store *store, cairn_str body, cairn_str key, cairn_str price) {
    cairn_error *error = nullptr;
    cairn_property properties[] = {{CAIRN_STR("price"), price},
                                   {CAIRN_STR("region"), CAIRN_STR("north")}};
    cairn_message order = CAIRN_MESSAGE_INIT;
    order.topic = CAIRN_STR("orders");
    order.body = (cairn_bytes){(const uint8_t *)body.data, body.length};
    order.tag = CAIRN_STR("new");
    order.keys = &key;
    order.key_count = 1;
    order.properties = properties;
    order.property_count = 2;
    must(cairn_store_append(store, &order, nullptr, &error), &error);
}

// Stands for your own work.
static void handle(const cairn_batch *batch) {
    cairn_error *error = nullptr;
    for (size_t index = 0; index < cairn_batch_len(batch); index++) {
        cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
        must(cairn_batch_get(batch, index, &message), &error);
        printf("%" PRId64 ": %.*s\n", message.queue_offset, (int)message.body.length,
               (const char *)message.body.data);
    }
}

static bool print(const cairn_message_view *message, void *next) {
    printf("%.*s\n", (int)message->body.length, (const char *)message->body.data);
    *(int64_t *)next = message->end_offset; // where a later scan can resume
    return true;                            // false ends the scan
}

static int64_t read_all(const cairn_store *store) {
    cairn_error *error = nullptr;

    int64_t next = 0;
    must(cairn_store_scan(store, CAIRN_STR(""), next, 0, print, &next, &error), &error);

    // The same again, but only the topic `orders`.
    must(cairn_store_scan(store, CAIRN_STR("orders"), 0, 0, print, &next, &error), &error);
    return next;
}

static void follow(const cairn_store *store, int64_t next) {
    cairn_error *error = nullptr;

    // until no message arrives for 1000 ms
    must(cairn_store_scan(store, CAIRN_STR("orders"), next, 1000, print, &next, &error), &error);
}

static void read_queue(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_str orders = CAIRN_STR("orders");
    cairn_str report = CAIRN_STR("report");

    int64_t saved = 0;
    cairn_tail *tail = nullptr;
    cairn_batch *batch = nullptr;
    must(cairn_store_consumer_offset(store, report, orders, 0, &saved, &error), &error);
    must(cairn_tail_open(store, orders, 0, saved < 0 ? 0 : saved, nullptr, &tail, &error), &error);
    must(cairn_tail_next(tail, 1000, 0, &batch, &error), &error); // again, until it is empty
    handle(batch);
    saved = cairn_tail_offset(tail); // resume here next time
    must(cairn_store_commit_offset(store, report, orders, 0, saved, &error), &error);

    cairn_batch_free(batch);
    cairn_tail_free(tail);
    printf("next time from %" PRId64 "\n", saved);
}

static void read_beside(cairn_str directory) {
    cairn_error *error = nullptr;
    cairn_store *reader = nullptr;
    must(cairn_store_open_reader(directory, nullptr, &reader, &error), &error);

    read_all(reader);
    cairn_store_free(reader);
}

static void find(cairn_store *store, int64_t an_hour_ago) {
    int64_t first = 0;
    cairn_error *error = nullptr;
    cairn_batch *found = nullptr;
    cairn_str topic = CAIRN_STR("orders");

    cairn_str key = CAIRN_STR("order-1");
    must(cairn_store_query_key(store, topic, key, 0, INT64_MAX, 10, &found, &error), &error);
    int32_t lower = CAIRN_TIME_BOUNDARY_LOWER;
    must(cairn_store_offset_at_time(store, topic, 0, an_hour_ago, lower, &first, &error), &error);

    handle(found);
    printf("stored since then: from %" PRId64 "\n", first);
    cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
    must(cairn_batch_get(found, 0, &message), &error);
    char id[64];
    must(cairn_message_view_message_id(&message, id, sizeof id), &error);
    cairn_batch_free(found);
    must(cairn_store_find_by_message_id(store, topic, cairn_str_from(id), &found, &error), &error);
    handle(found);
    cairn_batch_free(found);
}

static void read_filtered(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_filter *cheap = nullptr;
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = CAIRN_STR("orders");

    cairn_str condition = CAIRN_STR("price < 15 AND region IN ('north', 'west')");
    must(cairn_filter_from_sql(condition, &cheap, &error), &error);
    request.filter = cheap;
    must(cairn_store_read(store, &request, &batch, &error), &error);

    handle(batch);
    cairn_batch_free(batch);
    cairn_filter_free(cheap);
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    must(cairn_store_open(cairn_str_from(argv[1]), nullptr, &store, &error), &error);
    append(store, CAIRN_STR("20 pears"), CAIRN_STR("order-0"), CAIRN_STR("0"));
    append(store, CAIRN_STR("3 plums"), CAIRN_STR("order-1"), CAIRN_STR("10"));
    append(store, CAIRN_STR("1 fig"), CAIRN_STR("order-2"), CAIRN_STR("20"));
    must(cairn_store_wait_message(store, CAIRN_STR("orders"), 0, 2, 60000, &error), &error);
    int64_t next = read_all(store);
    read_queue(store);
    append(store, CAIRN_STR("7 apples"), CAIRN_STR("order-3"), CAIRN_STR("30"));
    follow(store, next);
    read_queue(store);
    read_beside(cairn_str_from(argv[1]));
    find(store, 0);
    read_filtered(store);
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// 20 pears
// 3 plums
// 1 fig
// 20 pears
// 3 plums
// 1 fig
// 0: 20 pears
// 1: 3 plums
// 2: 1 fig
// next time from 3
// 7 apples
// 3: 7 apples
// next time from 4
// 20 pears
// 3 plums
// 1 fig
// 7 apples
// 20 pears
// 3 plums
// 1 fig
// 7 apples
// 1: 3 plums
// stored since then: from 0
// 1: 3 plums
// 0: 20 pears
// 1: 3 plums
