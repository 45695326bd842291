// Jobs that are delayed, recurring or deduplicated, or have a TTL or a priority.
//
//     jobs DIRECTORY
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cairnlog.h"

// Ends the program if a call failed.
static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

static int64_t tomorrow_at_nine() {
    time_t now = time(nullptr);
    struct tm nine;
    localtime_r(&now, &nine);
    nine.tm_mday++;
    nine.tm_hour = 9;
    nine.tm_min = nine.tm_sec = 0;
    nine.tm_isdst = -1;
    return (int64_t)mktime(&nine) * 1000;
}

static void list(cairn_store *store) {
    cairn_error *error = nullptr;

    cairn_delays *waiting = nullptr;
    cairn_delay delay = CAIRN_DELAY_INIT;
    cairn_message_view job = CAIRN_MESSAGE_VIEW_INIT;
    must(cairn_store_delays(store, CAIRN_STR("mails"), CAIRN_STR(""), 100, &waiting, &error),
         &error);
    printf("%" PRIu64 " jobs wait\n", cairn_delays_count(waiting));
    for (size_t index = 0; index < cairn_delays_len(waiting); index++) {
        must(cairn_delays_get(waiting, index, &delay, &job), &error);
        printf("%.*s\n", (int)job.body.length, (const char *)job.body.data);
    }
    cairn_delays_free(waiting);
}

static void append_once(cairn_store *store) {
    cairn_error *error = nullptr;

    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    cairn_message invoice = CAIRN_MESSAGE("mails", "invoice 42");
    invoice.unique_key = CAIRN_STR("invoice-42");
    must(cairn_store_append(store, &invoice, &placed, &error), &error);
    printf("%s\n", placed.repeated ? "repeated" : "appended");
}

static void append_urgent(cairn_store *store) {
    cairn_error *error = nullptr;

    must(cairn_store_create_priority_topic(store, CAIRN_STR("tasks"), 3, &error), &error);
    cairn_message clean = CAIRN_MESSAGE("tasks", "clean up");
    must(cairn_store_append(store, &clean, nullptr, &error), &error);
    cairn_message call = CAIRN_MESSAGE("tasks", "call Ada back");
    call.priority = 2;
    must(cairn_store_append(store, &call, nullptr, &error), &error);
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str options = CAIRN_STR("preset=jobs");
    must(cairn_store_open_with(cairn_str_from(argv[1]), options, &store, &error), &error);

    cairn_str ada = CAIRN_STR("ada");
    cairn_message soon = CAIRN_MESSAGE("mails", "remind Ada");
    soon.keys = &ada;
    soon.key_count = 1;
    soon.delay_ms = 90 * 1000;
    must(cairn_store_append(store, &soon, nullptr, &error), &error);

    cairn_str bob = CAIRN_STR("bob");
    cairn_message later = CAIRN_MESSAGE("mails", "remind Bob");
    later.keys = &bob;
    later.key_count = 1;
    later.deliver_at_ms = tomorrow_at_nine();
    must(cairn_store_append(store, &later, nullptr, &error), &error);

    cairn_str monday = CAIRN_STR("0 9 * * mon Europe/Berlin");
    cairn_message report = CAIRN_MESSAGE("reports", "weekly report");
    must(cairn_store_every(store, monday, CAIRN_STR("weekly"), &report, nullptr, &error), &error);

    list(store);

    uint64_t cancelled = 0;
    must(cairn_store_cancel(store, CAIRN_STR("mails"), CAIRN_STR("bob"), &cancelled, &error),
         &error);
    printf("%" PRIu64 " cancelled\n", cancelled);

    append_once(store);
    append_once(store);

    cairn_message code = CAIRN_MESSAGE("mails", "code 1234");
    code.expires_ms = 600 * 1000;
    must(cairn_store_append(store, &code, nullptr, &error), &error);

    append_urgent(store);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// 2 jobs wait
// remind Ada
// remind Bob
// 1 cancelled
// appended
// repeated
