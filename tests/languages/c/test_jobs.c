// A job queue: the preset, the ends of an attempt, counts, states, keys and event loops.
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#include "check.h"

#define GROUP CAIRN_STR("senders")
#define TOPIC CAIRN_STR("mails")

constexpr int HOUR_MS = 3600 * 1000;

typedef struct job_id {
    char text[64];
} job_id;

static cairn_error *error = nullptr;

static cairn_store *open_jobs(const char *directory, const char *name) {
    cairn_options *options = small_options();
    INVALID_STATUS(cairn_options_set_preset(options, 2));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_preset(options, CAIRN_PRESET_JOBS));
    cairn_store *store = open_with(directory, name, options);
    cairn_options_free(options);
    return store;
}

static cairn_consumer_options *of_mails() {
    cairn_consumer_options *options = cairn_consumer_options_new();
    CHECK_OK(cairn_consumer_options_subscribe(options, TOPIC, nullptr, &error));
    return options;
}

// Joins a group, and frees the options.
static cairn_consumer *join(cairn_store *store, cairn_str group, cairn_consumer_options *options) {
    cairn_consumer *consumer = nullptr;
    CHECK_OK(cairn_consumer_open(store, group, options, &consumer, &error));
    cairn_consumer_options_free(options);
    return consumer;
}

// Appends a job, and waits until its queue has it.
static job_id append_job(cairn_store *store, const cairn_message *job) {
    job_id id;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    CHECK_OK(cairn_store_append(store, job, &result, &error));
    CHECK(result.repeated == 0);
    CHECK_OK(cairn_store_wait_dispatched(store, result.end_offset, LONG_MS, &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_append_result_message_id(&result, id.text, sizeof id.text));
    return id;
}

static job_id append_mail(cairn_store *store, const char *body) {
    cairn_message job = message_of("mails", body);
    return append_job(store, &job);
}

// Polls for several jobs, and requires one.
static cairn_batch *take(const cairn_consumer *consumer, const char *body) {
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_consumer_poll(consumer, 8, LONG_MS, &batch, &error));
    CHECK(cairn_batch_len(batch) == 1 && same_bytes(view_at(batch, 0).body, body));
    return batch;
}

static void finish(const cairn_consumer *consumer, const char *body) {
    cairn_batch *batch = take(consumer, body);
    CHECK_OK(cairn_delivery_acknowledge(consumer, batch, 0, nullptr, &error));
    cairn_batch_free(batch);
}

static bool is_in(const cairn_store *store, job_id id, cairn_job_state expected) {
    int32_t state = -1;
    CHECK_OK(cairn_store_job_state(store, GROUP, cairn_str_from(id.text), &state, &error));
    return state == (int32_t)expected;
}

static bool counts_are(const cairn_store *store, uint64_t ready, uint64_t running,
                       uint64_t scheduled, uint64_t dead) {
    cairn_backlog counts = CAIRN_BACKLOG_INIT;
    CHECK_OK(cairn_store_backlog(store, GROUP, TOPIC, &counts, &error));
    return counts.ready == ready && counts.running == running && counts.scheduled == scheduled &&
           counts.dead == dead;
}

static void the_preset_sets_only_what_is_not_named(const char *directory) {
    cairn_store *store = open_jobs(directory, "preset");
    append_mail(store, "first");
    append_mail(store, "second");
    // The second opening finds the preset in the store.
    cairn_store *other = open_store(directory, "preset");
    cairn_consumer *plain = join(other, GROUP, of_mails());
    finish(plain, "first");

    cairn_consumer_options *options = of_mails();
    CHECK_OK(cairn_consumer_options_set(options, CAIRN_STR("max_per_poll"), CAIRN_STR("0"),
                                        &error));
    cairn_consumer *greedy = join(store, CAIRN_STR("greedy"), options);
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_consumer_poll(greedy, 8, LONG_MS, &batch, &error));
    CHECK(cairn_batch_len(batch) == 2);
    cairn_batch_free(batch);

    options = of_mails();
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_LAST, 0));
    INVALID(cairn_consumer_options_set(options, CAIRN_STR("group_rate"), CAIRN_STR("x"), &error));
    INVALID(cairn_consumer_options_set(options, CAIRN_STR("max_crashes"), CAIRN_STR("1"), &error));
    cairn_consumer *late = join(store, CAIRN_STR("late"), options);
    append_mail(store, "third");
    finish(late, "third");

    cairn_consumer_free(late);
    cairn_consumer_free(greedy);
    cairn_consumer_free(plain);
    close_store(other);
    close_store(store);
}

static void attempts_and_dead_letters(const char *directory) {
    cairn_store *store = open_jobs(directory, "attempts");
    const job_id id = append_mail(store, "mail");
    const cairn_str text = cairn_str_from(id.text);
    CHECK(counts_are(store, 1, 0, 0, 0) && is_in(store, id, CAIRN_JOB_STATE_READY));
    cairn_consumer *worker = join(store, GROUP, of_mails());
    bool done = false;

    cairn_batch *batch = take(worker, "mail");
    CHECK(!cairn_delivery_is_redelivery(batch, 0) && !cairn_delivery_is_redelivery(batch, 1));
    CHECK(counts_are(store, 0, 1, 0, 0) && is_in(store, id, CAIRN_JOB_STATE_RUNNING));
    INVALID(cairn_delivery_give_back(nullptr, batch, 0, &done, &error));
    INVALID(cairn_delivery_give_up(batch, 1, &done, &error));
    INVALID(cairn_delivery_retry_after(batch, 0, (uint64_t)-1, &done, &error));
    CHECK_OK(cairn_delivery_retry_after(batch, 0, 1, &done, &error));
    CHECK(done);
    CHECK_OK(cairn_delivery_give_up(batch, 0, &done, &error));
    CHECK(!done);
    cairn_batch_free(batch);

    batch = take(worker, "mail");
    CHECK(cairn_delivery_is_redelivery(batch, 0) && view_at(batch, 0).reconsume_times == 1);
    CHECK_OK(cairn_delivery_give_up(batch, 0, &done, &error));
    CHECK(done);
    cairn_batch_free(batch);
    WAIT_UNTIL(counts_are(store, 0, 0, 0, 1) && is_in(store, id, CAIRN_JOB_STATE_DEAD));
    CHECK_OK(cairn_store_retry_dead_letter(store, GROUP, text, &done, &error));
    CHECK(done);

    batch = take(worker, "mail");
    CHECK_OK(cairn_delivery_give_up(batch, 0, nullptr, &error));
    WAIT_UNTIL(counts_are(store, 0, 0, 0, 1));
    CHECK_OK(cairn_store_delete_dead_letter(store, GROUP, text, &done, &error));
    CHECK(done && counts_are(store, 0, 0, 0, 0) && is_in(store, id, CAIRN_JOB_STATE_FINISHED));
    CHECK_OK(cairn_store_retry_dead_letter(store, GROUP, text, &done, &error));
    CHECK(!done);

    int32_t state = -1;
    INVALID(cairn_store_job_state(store, GROUP, CAIRN_STR("no id"), &state, &error));

    // A batch outlives its consumer and its store.
    cairn_consumer_free(worker);
    close_store(store);
    CHECK_OK(cairn_delivery_retry_after(batch, 0, 1, &done, &error));
    CHECK(!done);
    cairn_batch_free(batch);
}

static void snoozes_and_results(const char *directory) {
    cairn_store *store = open_jobs(directory, "results");
    const job_id id = append_mail(store, "mail");
    const cairn_str text = cairn_str_from(id.text);
    cairn_consumer *worker = join(store, GROUP, of_mails());
    cairn_bytes result = {nullptr, 0};
    bool done = false;
    CHECK(cairn_store_result(store, GROUP, text, 1, &result, nullptr) == CAIRN_STATUS_WAIT_TIMEOUT);

    cairn_batch *batch = take(worker, "mail");
    INVALID(cairn_delivery_snooze(batch, 0, (uint64_t)-1, &done, &error));
    CHECK_OK(cairn_delivery_snooze(batch, 0, 1, &done, &error));
    CHECK(done);
    cairn_batch_free(batch);

    batch = take(worker, "mail");
    CHECK(view_at(batch, 0).reconsume_times == 0);
    const cairn_bytes missing = {nullptr, 1};
    INVALID(cairn_delivery_acknowledge_with_result(batch, 0, missing, nullptr, &error));
    CHECK_OK(cairn_delivery_acknowledge_with_result(batch, 0, CAIRN_BYTES("sent"), &done, &error));
    CHECK(done);
    cairn_batch_free(batch);
    CHECK_OK(cairn_store_result(store, GROUP, text, LONG_MS, &result, &error));
    CHECK(result.length == 4 && memcmp(result.data, "sent", 4) == 0);
    cairn_bytes_free(result);

    const job_id plain = append_mail(store, "plain");
    finish(worker, "plain");
    CHECK_OK(cairn_store_result(store, GROUP, cairn_str_from(plain.text), 0, &result, &error));
    CHECK(result.data == nullptr);
    cairn_consumer_free(worker);
    close_store(store);
}

// Gives a job back, retries it, and then gives up. The status that it returns must not count.
static int32_t end_attempt(const cairn_batch *batch, void *user_data) {
    bool done = false;
    const int call = atomic_fetch_add((atomic_int *)user_data, 1);
    CHECK(call < 3 && view_at(batch, 0).reconsume_times == call / 2);
    const cairn_status status =
        call == 0   ? cairn_delivery_give_back(nullptr, batch, 0, &done, nullptr)
        : call == 1 ? cairn_delivery_retry_after(batch, 0, 1, &done, nullptr)
                    : cairn_delivery_give_up(batch, 0, &done, nullptr);
    CHECK(status == CAIRN_STATUS_OK && done);
    return call == 2 ? CAIRN_CONSUME_STATUS_RETRY_LATER : CAIRN_CONSUME_STATUS_SUCCESS;
}

static void a_callback_ends_attempts(const char *directory) {
    cairn_store *store = open_jobs(directory, "callback");
    const job_id id = append_mail(store, "mail");
    cairn_consumer_options *options = of_mails();
    cairn_push_consumer *push = nullptr;
    atomic_int calls = 0;
    CHECK_OK(cairn_push_consumer_start(store, GROUP, options, end_attempt, &calls, 1, 1, &push,
                                       &error));
    WAIT_UNTIL(is_in(store, id, CAIRN_JOB_STATE_DEAD));
    cairn_push_consumer_free(push);
    WAIT_UNTIL(counts_are(store, 0, 0, 0, 1));
    CHECK(atomic_load(&calls) == 3);
    cairn_consumer_options_free(options);
    close_store(store);
}

static void keys(const char *directory) {
    cairn_store *store = open_jobs(directory, "keys");
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_message job = message_of("mails", "digest");
    job.delay_ms = HOUR_MS;
    job.debounce_key = CAIRN_STR("ada");
    const job_id replaced = append_job(store, &job);
    CHECK(is_in(store, append_job(store, &job), CAIRN_JOB_STATE_SCHEDULED));
    CHECK(is_in(store, replaced, CAIRN_JOB_STATE_CANCELLED) && counts_are(store, 0, 0, 1, 0));
    // A program with the header before these fields.
    job.struct_size = (uint32_t)offsetof(cairn_message, debounce_key);
    append_job(store, &job);
    CHECK(counts_are(store, 0, 0, 2, 0));

    job = message_of("mails", "invoice");
    job.unique_until_finished = 1;
    INVALID(cairn_store_append(store, &job, nullptr, &error));
    job.unique_key = CAIRN_STR("invoice-42");
    cairn_message wrong[] = {job, job, job};
    wrong[0].debounce_key = CAIRN_STR("ada");
    wrong[1].no_overlap = 1;
    wrong[2].unique_until_finished = 2;
    for (size_t index = 0; index < 3; index++) {
        INVALID(cairn_store_append(store, &wrong[index], nullptr, &error));
    }
    append_job(store, &job);
    CHECK_OK(cairn_store_append(store, &job, &result, &error));
    CHECK(result.repeated == 1);
    cairn_consumer *worker = join(store, GROUP, of_mails());
    finish(worker, "invoice");
    append_job(store, &job);
    cairn_consumer_free(worker);

    // A series with the other rule is another series.
    job = message_of("reports", "report");
    for (uint32_t call = 0; call < 4; call++) {
        job.no_overlap = call / 2;
        CHECK_OK(cairn_store_every(store, CAIRN_STR("1h"), CAIRN_STR("k"), &job, &result, &error));
        CHECK(result.repeated == call % 2);
    }
    close_store(store);
}

static void a_reader_counts(const char *directory) {
    cairn_store *store = open_jobs(directory, "counts");
    append_mail(store, "mail");
    close_store(store);
    char text[4096];
    snprintf(text, sizeof text, "%s/counts", directory);
    CHECK_OK(cairn_store_open_reader(cairn_str_from(text), nullptr, &store, &error));
    CHECK(counts_are(store, 1, 0, 0, 0));
    cairn_bytes lines = {nullptr, 0};
    CHECK_OK(cairn_store_backlogs_text(store, CAIRN_STR("shop"), &lines, &error));
    snprintf(text, sizeof text, "%.*s", (int)lines.length, (const char *)lines.data);
    CHECK(strstr(text, "store=\"shop\"") != nullptr &&
          strstr(text, "state=\"ready\"} 1\n") != nullptr);
    cairn_bytes_free(lines);
    close_store(store);
}

static void withdrawals(const char *directory) {
    cairn_store *store = open_jobs(directory, "withdrawals");
    const job_id id = append_mail(store, "first");
    append_mail(store, "second");
    uint64_t count = 0;
    bool found = false;
    CHECK_OK(cairn_store_cancel_ready(store, TOPIC, cairn_str_from(id.text), &count, &error));
    CHECK(count == 1 && is_in(store, id, CAIRN_JOB_STATE_CANCELLED));
    CHECK(counts_are(store, 1, 0, 0, 0));
    CHECK_OK(cairn_store_purge_topic(store, TOPIC, &error));
    CHECK(counts_are(store, 0, 0, 0, 0));
    CHECK_OK(cairn_store_delete_topic(store, TOPIC, &found, &error));
    CHECK(found);
    CHECK_OK(cairn_store_delete_topic(store, TOPIC, &found, &error));
    CHECK(!found);
    CHECK_OK(cairn_store_close(store, &error));
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED, cairn_store_purge_topic(store, TOPIC, &error));
    cairn_store_free(store);
}

static void *poll_until_interrupted(void *consumer) {
    cairn_batch *batch = nullptr;
    CHECK_STATUS(CAIRN_STATUS_INTERRUPTED,
                 cairn_consumer_poll(consumer, 1, CAIRN_WAIT_FOREVER, &batch, nullptr));
    CHECK(batch == nullptr);
    return nullptr;
}

static void interrupt_and_descriptor(const char *directory) {
    cairn_store *store = open_jobs(directory, "loop");
    cairn_consumer *worker = join(store, GROUP, of_mails());
    pthread_t thread;
    CHECK(pthread_create(&thread, nullptr, poll_until_interrupted, worker) == 0);
    CHECK_OK(cairn_consumer_interrupt(worker, &error));
    CHECK(pthread_join(thread, nullptr) == 0);

    struct pollfd watched = {.fd = -1, .events = POLLIN};
    CHECK_OK(cairn_consumer_descriptor(worker, &watched.fd, &error));
    append_mail(store, "mail");
    for (size_t found = 0; found == 0;) {
        cairn_batch *batch = nullptr;
        CHECK(poll(&watched, 1, LONG_MS) == 1 && watched.revents == POLLIN);
        CHECK_OK(cairn_consumer_poll(worker, 1, 0, &batch, &error));
        found = cairn_batch_len(batch);
        cairn_batch_free(batch);
    }
    cairn_consumer_free(worker);
    close_store(store);
}

static void lists_and_steering(const char *directory) {
    cairn_store *store = open_jobs(directory, "steering");
    const job_id first = append_mail(store, "first"), second = append_mail(store, "second");
    const cairn_str none = {nullptr, 0};
    cairn_job_list *page = nullptr, *next = nullptr;
    cairn_job job = CAIRN_JOB_INIT;
    CHECK_OK(cairn_store_job_page(store, GROUP, TOPIC, CAIRN_JOB_SET_READY, none, 1, &page,
                                  &error));
    CHECK_OK(cairn_store_job_page(store, GROUP, TOPIC, CAIRN_JOB_SET_READY,
                                  cairn_job_list_cursor(page), 5, &next, &error));
    CHECK(cairn_job_list_len(next) == 1 && cairn_job_list_cursor(next).length == 0);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_job_list_get(next, 0, &job));
    CHECK(same_text(job.id, second.text) && job.process == 0 && job.running_since_ms == -1);
    INVALID_STATUS(cairn_job_list_get(next, 1, &job));
    cairn_job_list_free(page);
    cairn_job_list_free(next);
    INVALID(cairn_store_job_page(store, GROUP, TOPIC, CAIRN_JOB_STATE_FINISHED, none, 1, &page,
                                 &error));

    cairn_consumer *worker = join(store, GROUP, of_mails());
    cairn_batch *batch = take(worker, "first");
    CHECK_OK(cairn_delivery_note_error(batch, 0, CAIRN_STR("refused"), &error));
    CHECK_OK(cairn_delivery_retry_after(batch, 0, HOUR_MS, nullptr, &error));
    cairn_batch_free(batch);
    CHECK_OK(cairn_store_pause(store, GROUP, none, &error));
    cairn_backlog counts = CAIRN_BACKLOG_INIT;
    CHECK_OK(cairn_store_backlog(store, GROUP, TOPIC, &counts, &error));
    CHECK(counts.paused == 1);
    CHECK_OK(cairn_store_job(store, GROUP, cairn_str_from(first.text), &page, &error));
    cairn_consumer_free(worker);
    close_store(store);

    // The list outlives its store.
    cairn_job_error failure = CAIRN_JOB_ERROR_INIT;
    cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_job_list_get(page, 0, &job));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_job_list_errors(page, 0, 0, &failure));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_job_list_message(page, 0, &message));
    CHECK(job.state == CAIRN_JOB_STATE_SCHEDULED && job.attempts == 1 && job.errors_count == 1);
    CHECK(same_text(failure.text, "refused") && same_bytes(message.body, "first"));
    INVALID_STATUS(cairn_job_list_errors(page, 0, 1, &failure));
    cairn_job_list_free(page);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    the_preset_sets_only_what_is_not_named(directory);
    attempts_and_dead_letters(directory);
    snoozes_and_results(directory);
    a_callback_ends_attempts(directory);
    keys(directory);
    a_reader_counts(directory);
    withdrawals(directory);
    interrupt_and_descriptor(directory);
    lists_and_steering(directory);
    return 0;
}
