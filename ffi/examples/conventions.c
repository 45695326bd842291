// What is common to all functions: errors, ownership, and where to resume reading.
//
//     conventions DIRECTORY
#include <stdio.h>

#include "cairnlog.h"

// Appends a message once, and returns when it is durable.
static cairn_status append_durably(cairn_store *store, const cairn_message *message,
                                   cairn_append_result *result, cairn_error **error) {
    cairn_status status = cairn_store_append(store, message, result, error);
    if (status == CAIRN_STATUS_FLUSH_TIMEOUT) {
        // The message is in the log, so it must not be appended again.
        status = cairn_error_appended(*error, result);
        cairn_error_free(*error);
        *error = nullptr;
        if (status == CAIRN_STATUS_OK) {
            status = cairn_store_wait_durable(store, result->end_offset, 60000, error);
        }
    }
    return status;
}

// Prints queue 0 of a topic from its first message to its last.
static cairn_status print_queue(const cairn_store *store, cairn_str topic, cairn_error **error) {
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = topic;
    for (;;) {
        cairn_batch *batch = nullptr;
        cairn_status status = cairn_store_read(store, &request, &batch, error);
        if (status != CAIRN_STATUS_OK) {
            return status;
        }
        for (size_t index = 0; index < cairn_batch_len(batch); index++) {
            cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
            if (cairn_batch_get(batch, index, &message) == CAIRN_STATUS_OK) {
                printf("%.*s\n", (int)message.body.length, (const char *)message.body.data);
            }
        }
        int64_t next_offset = cairn_batch_next_offset(batch);
        cairn_batch_free(batch);
        if (next_offset == request.offset) {
            return CAIRN_STATUS_OK; // the end of the queue
        }
        request.offset = next_offset;
    }
}

static cairn_status append_and_print(cairn_store *store, cairn_error **error) {
    cairn_message message = CAIRN_MESSAGE_INIT;
    message.topic = CAIRN_STR("orders");
    message.body = (cairn_bytes){(const uint8_t *)"20 pears", 8};
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_status status = append_durably(store, &message, &result, error);
    if (status == CAIRN_STATUS_OK) {
        status = cairn_store_wait_dispatched(store, result.end_offset, 10000, error);
    }
    return status == CAIRN_STATUS_OK ? print_queue(store, message.topic, error) : status;
}

int main(int argc, char **argv) {
    if (argc != 2 || cairn_abi_check(CAIRN_ABI_VERSION) != CAIRN_STATUS_OK) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_options *options = cairn_options_new();
    cairn_status status =
        cairn_options_set(options, CAIRN_STR("segment_size_bytes"), CAIRN_STR("64M"), &error);
    if (status == CAIRN_STATUS_OK) {
        status = cairn_store_open(cairn_str_from(argv[1]), options, &store, &error);
    }
    cairn_options_free(options);
    if (status == CAIRN_STATUS_OK) {
        status = append_and_print(store, &error);
    }
    if (status == CAIRN_STATUS_OK) {
        status = cairn_store_close(store, &error);
    }
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(error));
        cairn_error_free(error);
    }
    cairn_store_free(store);
    return status == CAIRN_STATUS_OK ? 0 : 1;
}
