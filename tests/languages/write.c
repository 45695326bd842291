// Appends the messages that its inputs describe, and prints where they are. write.py, write.rs and
// Write.java do the same.
//
//     write DIRECTORY INPUT... [OPTION=VALUE...]
//
// A thread for each input file makes the calls in it. Each line is a message and has these fields,
// separated by tabs: id, call, lines, waits, topic, queue, tag, key, property name, property value,
// flag, born time, body. The fields from tag to property value may be empty.
//
// * `call` is `append`, `flushed`, `async`, `many` or `batch`. `flushed` is an append and a flush.
//   A call of `many` or `batch` has `lines` lines.
// * With 0 for `waits`, an append does not wait for its sync.
//
// The output has a line for each step: `opening`, `open`, `closing` and `closed`. It also has one
// for each result, with these fields: id of the message or of the first one in the batch, physical
// offset, end offset, queue offset, number of messages, store time, committed offset, durable
// offset. While the store closes, the last two are -1. Each line is written with one system call,
// because tests kill the program after any step.
//
//     write DIRECTORY
//
// prints the body of every message of the log, one per line.
#define _DEFAULT_SOURCE
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cairnlog.h"

constexpr int MAX_LINES = 16;
constexpr int MAX_INPUTS = 16;
enum field {
    ID,
    CALL,
    LINES,
    WAITS,
    TOPIC,
    QUEUE,
    TAG,
    KEY,
    NAME,
    VALUE,
    FLAG,
    BORN,
    BODY,
    FIELDS
};

// A line of the input. Its message points into it.
struct line {
    char *text;
    size_t capacity;
    char *fields[FIELDS];
    cairn_str key;
    cairn_property property;
};

static cairn_store *store;

static void must(cairn_status status, const char *what, const cairn_error *error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "cannot %s: %s\n", what, error ? cairn_error_message(error) : "no error");
        exit(1);
    }
}

static void say(const char *line) {
    if (write(STDOUT_FILENO, line, strlen(line)) != (ssize_t)strlen(line)) {
        must(CAIRN_STATUS_IO, "write a line", nullptr);
    }
}

static void print_result(const char *id, const cairn_append_result *placed) {
    char line[512];
    cairn_error *error = nullptr;
    cairn_positions at = CAIRN_POSITIONS_INIT;
    cairn_status status = cairn_store_positions(store, &at, &error);
    if (status == CAIRN_STATUS_STORE_CLOSED) {
        // A store that closes still completes the appends that have begun.
        at.committed_offset = at.durable_offset = -1;
        cairn_error_free(error);
    } else {
        must(status, "ask for positions", error);
    }
    snprintf(line, sizeof line,
             "%s\t%" PRId64 "\t%" PRId64 "\t%" PRId64 "\t%" PRIu32 "\t%" PRId64 "\t%" PRId64
             "\t%" PRId64 "\n",
             id, placed->physical_offset, placed->end_offset, placed->queue_offset,
             placed->message_count, placed->store_timestamp_ms, at.committed_offset,
             at.durable_offset);
    say(line);
}

static bool read_line(FILE *input, struct line *line) {
    ssize_t length = getline(&line->text, &line->capacity, input);
    if (length <= 0) {
        return false;
    }
    line->text[length - 1] = '\0';
    char *rest = line->text;
    for (int number = 0; number < FIELDS; number++) {
        line->fields[number] = strsep(&rest, "\t");
    }
    must(line->fields[BODY] ? CAIRN_STATUS_OK : CAIRN_STATUS_INVALID_ARGUMENT, "split a line",
         nullptr);
    return true;
}

static cairn_bytes bytes_of(const char *text) {
    return (cairn_bytes){(const uint8_t *)text, strlen(text)};
}

static cairn_message message_of(struct line *line) {
    char **fields = line->fields;
    cairn_message message = CAIRN_MESSAGE_INIT;
    line->key = cairn_str_from(fields[KEY]);
    line->property = (cairn_property){cairn_str_from(fields[NAME]), cairn_str_from(fields[VALUE])};
    message.topic = cairn_str_from(fields[TOPIC]);
    message.queue_id = atoi(fields[QUEUE]);
    message.tag = cairn_str_from(fields[TAG]);
    message.keys = &line->key;
    message.key_count = line->key.length > 0;
    message.properties = &line->property;
    message.property_count = line->property.name.length > 0;
    message.flag = atoi(fields[FLAG]);
    message.born_timestamp_ms = atoll(fields[BORN]);
    message.wait_mode = atoi(fields[WAITS]) ? CAIRN_WAIT_MODE_STORE_OK : CAIRN_WAIT_MODE_NONE;
    message.body = bytes_of(fields[BODY]);
    return message;
}

static void finished(cairn_status status, const cairn_append_result *result,
                     const cairn_error *error, void *id) {
    must(status, "finish an append", error);
    print_result(id, result);
    free(id);
}

// Adds one property in the stored form.
static void put(char *properties, size_t capacity, const char *name, const char *value) {
    if (*value != '\0') {
        size_t used = strlen(properties);
        snprintf(properties + used, capacity - used, "%s\x01%s\x02", name, value);
    }
}

static void append_batch(struct line *lines, size_t count) {
    cairn_error *error = nullptr;
    cairn_batch_items *items = cairn_batch_items_new();
    for (size_t number = 0; number < count; number++) {
        char **fields = lines[number].fields;
        char properties[1024] = "";
        put(properties, sizeof properties, fields[NAME], fields[VALUE]);
        put(properties, sizeof properties, "TAGS", fields[TAG]);
        put(properties, sizeof properties, "KEYS", fields[KEY]);
        must(cairn_batch_items_add(items, atoi(fields[FLAG]), bytes_of(fields[BODY]),
                                   bytes_of(properties), &error),
             "collect a batch", error);
    }
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    cairn_message shared = message_of(lines);
    shared.tag = (cairn_str){nullptr, 0};
    shared.key_count = shared.property_count = 0;
    must(cairn_store_append_batch(store, &shared, cairn_batch_items_bytes(items), &placed, &error),
         "append a batch", error);
    cairn_batch_items_free(items);
    print_result(lines->fields[ID], &placed);
}

static void append(struct line *lines, size_t count) {
    cairn_error *error = nullptr;
    cairn_message messages[MAX_LINES];
    cairn_append_result placed[MAX_LINES];
    const char *call = lines->fields[CALL];
    for (size_t number = 0; number < count; number++) {
        messages[number] = message_of(&lines[number]);
        placed[number] = (cairn_append_result)CAIRN_APPEND_RESULT_INIT;
    }
    if (strcmp(call, "batch") == 0) {
        append_batch(lines, count);
        return;
    }
    if (strcmp(call, "async") == 0) {
        must(cairn_store_append_async(store, messages, finished, strdup(lines->fields[ID]), &error),
             "append without waiting", error);
        return;
    }
    if (strcmp(call, "many") == 0) {
        must(cairn_store_append_many(store, messages, count, placed, &count, &error), "append many",
             error);
    } else {
        must(cairn_store_append(store, messages, placed, &error), "append", error);
    }
    if (strcmp(call, "flushed") == 0) {
        must(cairn_store_flush(store, &error), "flush", error);
    }
    for (size_t number = 0; number < count; number++) {
        print_result(lines[number].fields[ID], &placed[number]);
    }
}

static void *append_input(void *path) {
    static thread_local struct line lines[MAX_LINES];
    FILE *input = fopen(path, "r");
    must(input ? CAIRN_STATUS_OK : CAIRN_STATUS_IO, "open an input", nullptr);
    while (read_line(input, lines)) {
        size_t count = strtoul(lines->fields[LINES], nullptr, 10);
        for (size_t number = 1; number < count && number < MAX_LINES; number++) {
            read_line(input, &lines[number]);
        }
        append(lines, count);
    }
    for (size_t number = 0; number < MAX_LINES; number++) {
        free(lines[number].text);
    }
    fclose(input);
    return nullptr;
}

static bool print_body(const cairn_message_view *message, void *) {
    fwrite(message->body.data, 1, message->body.length, stdout);
    return putchar('\n') != EOF;
}

int main(int argc, char **argv) {
    cairn_error *error = nullptr;
    cairn_options *options = cairn_options_new();
    pthread_t threads[MAX_INPUTS];
    char *inputs[MAX_INPUTS];
    int count = 0;
    for (int number = 2; number < argc && count < MAX_INPUTS; number++) {
        char *value = strchr(argv[number], '=');
        if (value == nullptr) {
            inputs[count++] = argv[number];
            continue;
        }
        cairn_str name = {argv[number], (size_t)(value - argv[number])};
        must(cairn_options_set(options, name, cairn_str_from(value + 1), &error), "set an option",
             error);
    }
    if (count > 0) {
        say("opening\n");
    }
    must(cairn_store_open(cairn_str_from(argv[1]), options, &store, &error), "open the store",
         error);
    cairn_options_free(options);
    if (count == 0) {
        must(cairn_store_scan(store, CAIRN_STR(""), 0, 0, print_body, nullptr, &error), "read",
             error);
        cairn_store_free(store);
        return 0;
    }
    say("open\n");
    for (int number = 0; number < count; number++) {
        pthread_create(&threads[number], nullptr, append_input, inputs[number]);
    }
    for (int number = 0; number < count; number++) {
        pthread_join(threads[number], nullptr);
    }
    say("closing\n");
    must(cairn_store_close(store, &error), "close the store", error);
    say("closed\n");
    cairn_store_free(store);
    return 0;
}
