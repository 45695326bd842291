// The kinds of use. Together they take each way of writing to the log, and each change from one way
// to another. All but the threads append to the first queue.
#define _GNU_SOURCE
#include <pthread.h>
#include <unistd.h>

#include "load.h"

constexpr int STEPS = 10;
constexpr int SMALL_BYTES = 100;
// More than 16 MiB stay, so that recovery can begin at the offset in `topicqueuetable`.
constexpr int KEPT_BYTES = 20 << 20;

static struct writer *const first = &writers[0];

static size_t draw(size_t least, size_t most) {
    return between(&first->random, least, most);
}

// With flush_mode=sync, single appends would each wait for a sync.
static enum way way_for_several() {
    return settings.is_sync ? MANY : ONE_BY_ONE;
}

static void import(size_t bytes) {
    for (size_t done = 0; done < bytes;) {
        enum way way = draw(0, 3) == 0 ? MANY : way_for_several();
        size_t size = draw(200, 4000);
        append(first, way, MAX_AT_ONCE, size);
        done += MAX_AT_ONCE * size;
    }
}

static void flush_single_messages() {
    for (size_t left = draw(1, 30); left > 0; left--) {
        append(first, ONE_BY_ONE, 1, SMALL_BYTES);
        confirm(first);
    }
}

static void import_and_flush_single_messages() {
    import(draw(1 << 20, 5 << 20));
    confirm(first);
    flush_single_messages();
}

static void flush_several_messages() {
    for (size_t left = draw(10, 50); left > 0; left--) {
        size_t count = draw(2, 60);
        append(first, way_for_several(), count, draw(50, 600));
        confirm(first);
    }
}

// Some of them are larger than the buffer for a write.
static void flush_large_messages() {
    for (size_t left = draw(1, 4); left > 0; left--) {
        size_t most = draw(0, 3) == 0 ? 1500000 : 200000;
        append(first, ONE_BY_ONE, 1, draw(5000, most));
        confirm(first);
    }
}

static void flush_batches() {
    for (size_t left = draw(1, 10); left > 0; left--) {
        size_t count = draw(2, 40);
        append(first, BATCH, count, draw(50, 3000));
        confirm(first);
    }
}

static void flush_packs() {
    for (size_t left = draw(1, 10); left > 0; left--) {
        size_t count = draw(1, 4);
        append(first, PACKS, count, draw(50, 20000));
        confirm(first);
    }
}

// Only the timer flushes these messages. The pause gives time to the checkpoint and to zeros ahead.
static void import_and_pause() {
    import(draw(20000, 2 << 20));
#ifndef ONLY_LOG
    // The offsets of the group can then reach the disk before their messages.
    consume_some(&first->random);
#endif
    usleep(1000 * draw(0, 999));
}

// The other files can then be newer on the disk than the log.
static void import_and_write_back() {
    import(draw(20000, 1 << 20));
#ifndef ONLY_LOG
    consume_all();
#endif
    write_back_some_pages(&first->random);
}

static void *flush_in_thread(void *argument) {
    struct writer *writer = argument;
    uint64_t *random = &writer->random;
    for (size_t left = between(random, 10, 60); left > 0; left--) {
        enum way way = between(random, ONE_BY_ONE, BATCH);
        size_t count = between(random, 1, way == ONE_BY_ONE ? 2 : 20);
        size_t most = between(random, 0, 19) == 0 ? 50000 : 1000;
        append(writer, way, count, between(random, 50, most));
        confirm(writer);
    }
    return nullptr;
}

static void flush_in_threads() {
#ifndef ONLY_LOG
    uint64_t random_of_group = draw(0, UINT32_MAX);
#endif
    pthread_t threads[QUEUES];
    for (int index = 0; index < QUEUES; index++) {
        if (pthread_create(&threads[index], nullptr, flush_in_thread, &writers[index]) != 0)
            abort();
    }
#ifndef ONLY_LOG
    consume_some(&random_of_group);
#endif
    for (int index = 0; index < QUEUES; index++) pthread_join(threads[index], nullptr);
}

static void remove_old_files() {
    // The last confirmed message of each queue must stay, because the check looks for it.
    for (int index = 0; index < QUEUES; index++) {
        append(&writers[index], ONE_BY_ONE, 1, SMALL_BYTES);
        confirm(&writers[index]);
    }
    int64_t offset = first->end_offset - KEPT_BYTES;
    if (offset <= marks.kept_offset) return;
#ifndef ONLY_LOG
    // Otherwise the group would be right to skip the removed messages.
    consume_all();
#endif
    follow_all();
    MARK(kept_offset, offset);
    MUST(cairn_store_remove_before(store, offset, nullptr, nullptr, &error));
}

static void (*const steps[])(void) = {
    import_and_flush_single_messages,
    import_and_flush_single_messages,
    flush_single_messages,
    flush_several_messages,
    flush_large_messages,
    flush_batches,
    flush_packs,
    import_and_pause,
    import_and_write_back,
    import_and_write_back,
    flush_in_threads,
    flush_in_threads,
    remove_old_files,
};

void take_steps() {
    for (int done = 0; done < STEPS; done++) {
        steps[draw(0, sizeof steps / sizeof *steps - 1)]();
#ifndef ONLY_LOG
        consume_some(&first->random);
#endif
#if defined(WITH_TAILS) || defined(WITH_READER)
        // These messages are not flushed.
        import(draw(1, 100000));
        follow_some();
#endif
    }
    import(draw(1, 300000));
#ifndef ONLY_LOG
    consume_some(&first->random);
    consume_without_acknowledging();
#endif
}
