// The progress callback of recovery: the phases that it reports, for a store without queues and for
// a recovery plan, and when the library releases the user data.
#include <pthread.h>

#include "check.h"

constexpr int MESSAGES = 200;
constexpr int PHASES = 2;

typedef struct listener {
    // For each phase: the number of calls, the number of calls that reported its end, and the last
    // progress.
    int told[PHASES];
    int completed[PHASES];
    uint64_t bytes_done[PHASES];
    int32_t phase;
    int released;
    pthread_t opener;
} listener;

static void tell(const cairn_recovery_progress *progress, void *user_data) {
    listener *own = user_data;
    CHECK(progress->struct_size == sizeof *progress);
    CHECK(pthread_equal(pthread_self(), own->opener) && own->released == 0);
    CHECK(progress->phase >= own->phase && progress->phase < PHASES);
    own->phase = progress->phase;
    CHECK(progress->bytes_done >= own->bytes_done[own->phase]);
    CHECK(progress->bytes_done <= progress->bytes_total);
    // A phase gets no call after it has ended.
    CHECK(own->completed[own->phase] == 0);
    own->bytes_done[own->phase] = progress->bytes_done;
    own->told[own->phase]++;
    own->completed[own->phase] += progress->bytes_done == progress->bytes_total;
}

static void release(void *user_data) {
    listener *own = user_data;
    own->released++;
}

static cairn_options *options_telling(listener *own) {
    cairn_options *options = small_options();
    own->opener = pthread_self();
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_recovery_progress(options, tell, release, own));
    return options;
}

// Removes the files that opening rebuilds from the log.
static void forget_queues(const char *path) {
    char command[8192];
    snprintf(command, sizeof command, "rm -r '%s/consumequeue' && rm -f '%s/checkpoint'", path,
             path);
    CHECK(system(command) == 0);
}

static uint64_t end_of(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    CHECK_OK(cairn_store_positions(store, &positions, &error));
    return (uint64_t)positions.max_offset;
}

static void a_store_without_queues(const char *directory) {
    char path[4096];
    cairn_error *error = nullptr;
    cairn_recovery *plan = nullptr;
    cairn_store *store = open_store(directory, "filled");
    cairn_message message = message_of("orders", "body");
    for (int number = 0; number < MESSAGES; number++) {
        CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    }
    close_store(store);
    snprintf(path, sizeof path, "%s/filled", directory);
    forget_queues(path);

    // A recovery plan reads only the log, so there is no phase for the queues.
    listener looking = {.released = 0};
    cairn_options *options = options_telling(&looking);
    CHECK_OK(cairn_plan_recovery(cairn_str_from(path), options, &plan, &error));
    cairn_recovery_free(plan);
    CHECK(looking.completed[CAIRN_RECOVERY_PHASE_LOG] == 1 && looking.bytes_done[0] > 0);
    CHECK(looking.told[CAIRN_RECOVERY_PHASE_QUEUES] == 0 && looking.released == 0);
    cairn_options_free(options);
    CHECK(looking.released == 1);

    listener own = {.released = 0};
    options = options_telling(&own);
    store = open_with(directory, "filled", options);
    uint64_t end = end_of(store);
    CHECK(end > MESSAGES && looking.bytes_done[0] == end);
    for (int phase = 0; phase < PHASES; phase++) {
        CHECK(own.completed[phase] == 1 && own.bytes_done[phase] == end);
    }
    // The store does not need the options after opening, and the options do not need the store.
    CHECK(own.released == 0);
    cairn_options_free(options);
    CHECK(own.released == 1);
    close_store(store);
    CHECK(own.released == 1);
}

static void another_takes_the_place(const char *directory) {
    listener first = {.released = 0};
    listener second = {.released = 0};
    cairn_options *options = options_telling(&first);
    second.opener = pthread_self();
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_options_set_recovery_progress(options, tell, release, &second));
    CHECK(first.released == 1 && second.released == 0);
    close_store(open_with(directory, "replaced", options));
    CHECK(first.told[0] == 0 && second.told[0] > 0);
    // Setting other options keeps the callback. One options object can open many stores.
    memset(second.completed, 0, sizeof second.completed);
    memset(second.bytes_done, 0, sizeof second.bytes_done);
    second.phase = 0;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_flush_interval_ms(options, 100));
    int before = second.told[0];
    close_store(open_with(directory, "replaced", options));
    CHECK(second.told[0] > before);
    // NULL removes the callback. The library does not release the user data given with NULL.
    listener nobody = {.released = 0};
    before = second.told[0];
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_options_set_recovery_progress(options, nullptr, release, &nobody));
    CHECK(second.released == 1);
    close_store(open_with(directory, "replaced", options));
    CHECK(second.told[0] == before && second.released == 1 && nobody.released == 0);
    cairn_options_free(options);
    CHECK(first.released == 1 && second.released == 1 && nobody.released == 0);
}

static void what_is_refused_stays_with_the_caller() {
    listener own = {.released = 0};
    CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT,
                 cairn_options_set_recovery_progress(nullptr, tell, release, &own));
    CHECK(own.released == 0);
    // The release function may be NULL.
    cairn_options *options = cairn_options_new();
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_options_set_recovery_progress(options, tell, nullptr, &own));
    cairn_options_free(options);
    CHECK(own.released == 0);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    a_store_without_queues(directory);
    another_takes_the_place(directory);
    what_is_refused_stays_with_the_caller();
    return 0;
}
