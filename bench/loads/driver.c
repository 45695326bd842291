// Runs one load on the store with which it is linked.
//
//     PROGRAM PATH NAME=VALUE...
//
// bench/suite/loads.py describes the settings, the steps and the output.
#define _POSIX_C_SOURCE 200809L
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "store.h"

constexpr int EARLIER_MESSAGES = 500;
constexpr int EARLIER_SIZE = 64000;
constexpr int MAX_LATENCIES = 1 << 22;

struct load {
    long size;
    long threads;
    long topics;
    long flush_every;
    long max_messages;
    double interval_seconds;
    bool has_key;
    bool has_tag_and_property;
};

// The warm-up or the measurement.
struct phase {
    double start;
    double seconds;
    atomic_long messages;
    atomic_long flushes;
};

static struct load load;
static uint8_t *body;
static char (*topics)[32];
static atomic_ulong next_number;
static double latencies[MAX_LATENCIES];

[[noreturn]] void fail(const char *reason) {
    fprintf(stderr, "%s\n", reason);
    _Exit(1);
}

static void *allocate(size_t count, size_t size) {
    void *memory = calloc(count, size);
    if (memory == nullptr) {
        fail("out of memory");
    }
    return memory;
}

static const char *setting(char **words, const char *name) {
    size_t length = strlen(name);
    for (; *words != nullptr; words++) {
        if (strncmp(*words, name, length) == 0 && (*words)[length] == '=') {
            return *words + length + 1;
        }
    }
    fprintf(stderr, "the setting %s is missing\n", name);
    exit(2);
}

static struct load load_of(char **settings) {
    return (struct load){
        .size = atol(setting(settings, "size")),
        .threads = atol(setting(settings, "threads")),
        .topics = atol(setting(settings, "topics")),
        .flush_every = atol(setting(settings, "flush_every")),
        .max_messages = atol(setting(settings, "max_messages")),
        .interval_seconds = atof(setting(settings, "interval_seconds")),
        .has_key = strcmp(setting(settings, "has_key"), "True") == 0,
        .has_tag_and_property = strcmp(setting(settings, "has_tag_and_property"), "True") == 0,
    };
}

static double seconds_of(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static double now() {
    return seconds_of(CLOCK_MONOTONIC);
}

static void sleep_until(double moment) {
    double seconds = moment - now();
    if (seconds > 0) {
        struct timespec time = {.tv_sec = (time_t)seconds};
        time.tv_nsec = (long)((seconds - (double)time.tv_sec) * 1e9);
        nanosleep(&time, nullptr);
    }
}

static void pause_at(const char *step) {
    puts(step);
    fflush(stdout);
    getchar();
}

static void make_body_and_topics() {
    long size = load.size > EARLIER_SIZE ? load.size : EARLIER_SIZE;
    body = allocate(size, 1);
    for (long at = 0; at < size; at++) {
        body[at] = (uint8_t)rand();
    }
    topics = allocate(load.topics, sizeof *topics);
    for (long number = 0; number < load.topics; number++) {
        snprintf(topics[number], sizeof *topics, "t%ld", number);
    }
}

static void append(size_t size, bool flushes) {
    uint64_t number = next_number++;
    struct message message = {
        .number = number,
        .body = body,
        .size = size,
        .topic = topics[number % load.topics],
        .has_key = load.has_key,
        .has_tag_and_property = load.has_tag_and_property,
    };
    store_append(&message, flushes);
}

static void append_and_flush(struct phase *phase) {
    double start = now();
    append(load.size, true);
    double latency = now() - start;
    long index = phase->flushes++;
    if (index < MAX_LATENCIES) {
        latencies[index] = latency;
    }
}

static void *produce(void *argument) {
    struct phase *phase = argument;
    bool is_paced = load.interval_seconds > 0;
    long count = 0;
    while (count < load.max_messages) {
        count++;
        bool flushes = load.flush_every > 0 && count % load.flush_every == 0;
        if (flushes) {
            append_and_flush(phase);
        } else {
            append(load.size, false);
        }
        if (is_paced) {
            sleep_until(phase->start + (double)count * load.interval_seconds);
        }
        // Other appends are so fast that reading the clock would change their cost.
        if ((flushes || is_paced) && now() - phase->start >= phase->seconds) {
            break;
        }
    }
    phase->messages += count;
    return nullptr;
}

// Returns the elapsed seconds. The main thread is the first producer.
static double run(struct phase *phase) {
    pthread_t *threads = allocate(load.threads, sizeof *threads);
    phase->start = now();
    for (long number = 1; number < load.threads; number++) {
        if (pthread_create(&threads[number], nullptr, produce, phase) != 0) {
            fail("cannot start a thread");
        }
    }
    produce(phase);
    for (long number = 1; number < load.threads; number++) {
        pthread_join(threads[number], nullptr);
    }
    free(threads);
    return now() - phase->start;
}

static int ascending(const void *left, const void *right) {
    double difference = *(const double *)left - *(const double *)right;
    return (difference > 0) - (difference < 0);
}

static double p99_seconds(long flushes) {
    long count = flushes < MAX_LATENCIES ? flushes : MAX_LATENCIES;
    qsort(latencies, count, sizeof *latencies, ascending);
    return latencies[count * 99 / 100];
}

static void measure_and_close(struct phase *phase) {
    pause_at("ready");
    double processor_start = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
    double seconds = run(phase);
    pause_at("done");
    double closing_start = now();
    store_close();
    double closing_seconds = now() - closing_start;
    double processor_seconds = seconds_of(CLOCK_PROCESS_CPUTIME_ID) - processor_start;

    printf("{\"messages\": %ld, \"seconds\": %g, ", (long)phase->messages, seconds);
    printf("\"p99_us\": %g, ", p99_seconds(phase->flushes) * 1e6);
    printf("\"closing_us\": %g, ", closing_seconds * 1e6);
    printf("\"processor_us\": %g}\n", processor_seconds * 1e6);
}

int main(int argc, char **argv) {
    if (argc < 2) {
        fail("usage: PROGRAM PATH NAME=VALUE...");
    }
    char **settings = argv + 2;
    load = load_of(settings);
    struct phase warm_up = {.seconds = atof(setting(settings, "warm_up_seconds"))};
    struct phase measurement = {.seconds = atof(setting(settings, "seconds"))};
    make_body_and_topics();

    store_open(argv[1], setting(settings, "options"));
    for (int count = 1; count <= EARLIER_MESSAGES; count++) {
        append(EARLIER_SIZE, count == EARLIER_MESSAGES);
    }
    if (warm_up.seconds > 0) {
        run(&warm_up);
    }
    measure_and_close(&measurement);
    return 0;
}
