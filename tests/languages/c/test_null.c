// Arguments that are wrong, but are not simply NULL: a length without data, an index after the end,
// a number outside its limits. The program that null.py writes passes NULL for each pointer.
#include "check.h"

static const cairn_str BROKEN = {nullptr, 4};

static void versions_and_names() {
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_abi_check(CAIRN_ABI_VERSION));
    INVALID_STATUS(cairn_abi_check(CAIRN_ABI_VERSION + 1));
    INVALID_STATUS(cairn_abi_check(CAIRN_ABI_VERSION + (1u << 16)));
    CHECK(cairn_abi_version() == CAIRN_ABI_VERSION);
    CHECK(cairn_version_number() == CAIRN_VERSION_NUMBER);
    CHECK(strcmp(cairn_version_string(), CAIRN_VERSION_STRING) == 0);
    CHECK(strcmp(cairn_status_name(CAIRN_STATUS_OK), "OK") == 0);
    CHECK(strcmp(cairn_status_name(CAIRN_STATUS_STORE_LOCKED), "STORE_LOCKED") == 0);
    CHECK(strcmp(cairn_status_name(12345), "UNKNOWN") == 0);
    CHECK(strcmp(cairn_read_outcome_name(INT32_MIN), "UNKNOWN") == 0);
    CHECK(strcmp(cairn_job_state_name(CAIRN_JOB_STATE_SCHEDULED), "SCHEDULED") == 0);
    CHECK(strcmp(cairn_job_state_name(CAIRN_JOB_STATE_CANCELLED), "CANCELLED") == 0);
    CHECK(strcmp(cairn_job_state_name(7), "UNKNOWN") == 0);
    CHECK(same_text(cairn_str_from("four"), "four"));
}

static void errors() {
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_error *error = nullptr;
    INVALID_STATUS(cairn_store_flush(nullptr, &error));
    CHECK(error != nullptr);
    CHECK(!cairn_error_has_appended(error));
    INVALID_STATUS(cairn_error_appended(error, &result));
    CHECK(strcmp(cairn_error_message(error), "the argument store is null") == 0);
    cairn_error_free(error);
}

static void appends(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_message message = message_of("topic", "body");
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    size_t appended = 99;
    INVALID(cairn_store_append_many(nullptr, &message, 1, &result, &appended, &error));
    CHECK(appended == 0);

    cairn_message bad[6];
    for (size_t i = 0; i < 6; i++) {
        bad[i] = message;
    }
    bad[0].body.data = nullptr;
    bad[1].topic.data = nullptr;
    bad[2].tag = BROKEN;
    bad[3].key_count = 1;
    bad[4].property_count = 1;
    bad[5].property_count = SIZE_MAX;
    for (size_t i = 0; i < 6; i++) {
        INVALID(cairn_store_append(store, &bad[i], &result, &error));
    }

    // The result pointer may be NULL.
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    CHECK_OK(cairn_store_append_many(store, &message, 1, nullptr, &appended, &error));
    CHECK(appended == 1);
    CHECK_OK(cairn_store_append_many(store, nullptr, 0, nullptr, &appended, &error));
    CHECK(appended == 0);
}

static void batches(const cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    INVALID(cairn_store_read_at(store, -1, &batch, &error));
    INVALID(cairn_store_read_log(store, -1, 1, 1, 0, &batch, &error));
    INVALID(cairn_store_read_log(store, 0, 0, 1, 0, &batch, &error));
    CHECK_OK(cairn_store_read_at(store, 0, &batch, &error));
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    INVALID_STATUS(cairn_batch_get(batch, 1, &view));

    // A view that no call has filled.
    cairn_str value = CAIRN_STR("stale");
    cairn_property property;
    cairn_bytes content = CAIRN_BYTES("x");
    size_t cursor = 0;
    char id[64];
    CHECK(!cairn_message_view_property(&view, CAIRN_STR("k"), &value));
    CHECK(value.data == nullptr && value.length == 0);
    CHECK(!cairn_message_view_next_property(&view, &cursor, &property));
    INVALID_STATUS(cairn_message_view_message_id(&view, id, sizeof id));
    INVALID(cairn_message_view_content(&view, &content, &error));
    CHECK(content.data == nullptr);
    cairn_bytes_free(content);

    CHECK_STATUS(CAIRN_STATUS_OK, cairn_batch_get(batch, 0, &view));
    INVALID_STATUS(cairn_message_view_message_id(&view, id, 32));
    CHECK(cairn_filter_matches(nullptr, &view));
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    INVALID_STATUS(cairn_append_result_message_id(&result, id, sizeof id));
    cairn_batch_free(batch);
}

static bool see(const cairn_message_view *, void *) {
    return true;
}

static void reading(const cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_tail *tail = nullptr;
    cairn_consumer *consumer = nullptr;
    cairn_consumer_options *options = cairn_consumer_options_new();
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    const cairn_str topic = CAIRN_STR("t");
    request.topic = BROKEN;
    INVALID(cairn_store_read(store, &request, &batch, &error));
    INVALID(cairn_store_query_key(store, topic, topic, 0, 1, 0, &batch, &error));
    INVALID(cairn_store_scan(store, topic, -1, 0, see, nullptr, &error));
    CHECK_OK(cairn_tail_open(store, topic, 0, 0, nullptr, &tail, &error));
    INVALID(cairn_tail_next(tail, 0, 0, &batch, &error));
    CHECK_OK(cairn_consumer_options_subscribe(options, topic, nullptr, &error));
    CHECK_OK(cairn_consumer_open(store, topic, options, &consumer, &error));
    INVALID(cairn_consumer_poll(consumer, 0, 0, &batch, &error));
    cairn_consumer_free(consumer);
    cairn_consumer_options_free(options);
    cairn_tail_free(tail);
}

static void reports(cairn_store *store, const char *directory) {
    cairn_error *error = nullptr;
    cairn_batch_items *items = cairn_batch_items_new();
    CHECK(cairn_batch_items_bytes(items).length == 0);
    cairn_batch_items_free(items);
    cairn_recovery *recovery = nullptr;
    INVALID(cairn_plan_recovery(CAIRN_STR(""), nullptr, &recovery, &error));
    INVALID(cairn_backup(cairn_str_from(directory), CAIRN_STR(""), nullptr, nullptr, nullptr,
                         &error));

    cairn_stats *stats = nullptr;
    cairn_topic_stats topic = CAIRN_TOPIC_STATS_INIT;
    CHECK_OK(cairn_store_take_stats(store, &stats, &error));
    CHECK(cairn_stats_topic_count(stats) == 0);
    INVALID_STATUS(cairn_stats_topic(stats, 0, &topic));
    cairn_stats_free(stats);

    cairn_metrics *metrics = nullptr;
    cairn_distribution distribution = CAIRN_DISTRIBUTION_INIT;
    CHECK_OK(cairn_store_take_metrics(store, CAIRN_STR("x"), &metrics, &error));
    INVALID_STATUS(cairn_metrics_distribution(metrics, -1, &distribution));
    INVALID_STATUS(cairn_metrics_distribution(metrics, 6, &distribution));
    cairn_metrics_free(metrics);

    cairn_replication *replication = nullptr;
    cairn_replication_status status = CAIRN_REPLICATION_STATUS_INIT;
    cairn_replication_peer peer = CAIRN_REPLICATION_PEER_INIT;
    CHECK_OK(cairn_store_take_replication(store, &replication, &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_replication_totals(replication, &status));
    CHECK(same_text(status.role, "none"));
    CHECK(status.peers == 0 && status.failure.data == nullptr);
    INVALID_STATUS(cairn_replication_peer_at(replication, 0, &peer));
    cairn_replication_free(replication);
    CHECK(!cairn_store_is_reader(store));
    INVALID(cairn_store_promote(store, &error));
    INVALID(cairn_store_promote_to(store, CAIRN_STR("sync_master"), &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_set_log_callback(nullptr, nullptr, CAIRN_LOG_LEVEL_TRACE));
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    versions_and_names();
    errors();
    cairn_store *store = open_store(directory, "store");
    reports(store, directory);
    appends(store);
    batches(store);
    reading(store);
    close_store(store);
    return 0;
}
