"""Writes a C program that passes NULL for each pointer of each function in the header.

    python3 tests/languages/c/null.py >target/c/test_pointers.c

There is one call for each pointer that must not be NULL, and all other arguments of the call are
right. The function has to name the pointer in its error, and to set the object that it would give
to NULL. A function that returns a value has to return a neutral one. In another call, all pointers
are NULL, also the one for the error.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

HEADER = (Path(__file__).parents[3] / "include" / "cairnlog.h").read_text()

# These can be NULL. A function name before the colon limits that to one function.
OPTIONAL = {
    "filter",
    "out_begin_offset",
    "out_bytes",
    "out_bytes_copied",
    "out_count",
    "out_done",
    "out_end_offset",
    "out_error",
    "out_files",
    "out_found",
    "out_id",
    "out_moved",
    "out_result",
    "out_results",
    "release",
    "skipped",
    "user_data",
    "cairn_backup:options",
    "cairn_options_set_recovery_progress:callback",
    "cairn_plan_recovery:options",
    "cairn_set_log_callback:callback",
    "cairn_store_open:options",
    "cairn_store_open_reader:options",
}
REQUIRED = {
    "cairn_cursor_next:out_count",
    "cairn_error_appended:out_result",
    "cairn_filter_free:filter",
}

# What functions return for NULL, if it is not 0, false, NULL or an empty text.
NEUTRAL = {
    "cairn_batch_max_offset": "-1",
    "cairn_batch_min_offset": "-1",
    "cairn_batch_next_offset": "-1",
    "cairn_batch_outcome": "CAIRN_READ_OUTCOME_END_OF_LOG",
    "cairn_consumer_is_closed": "true",
    "cairn_cursor_offset": "-1",
    "cairn_error_offset": "-1",
    "cairn_open_transactions_get": "-1",
    "cairn_queue_ids_get": "-1",
    "cairn_store_is_closed": "true",
    "cairn_tail_offset": "-1",
}

PROGRAM = """\
#include "check.h"

static void done(cairn_status, const cairn_append_result *, const cairn_error *, void *) {
}

static bool seen(const cairn_message_view *, void *) {
    return true;
}

static int32_t consumed(const cairn_batch *, void *) {
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

static int32_t checked(const cairn_transaction_check *, void *) {
    return CAIRN_TRANSACTION_ANSWER_UNKNOWN;
}

static bool ran(cairn_statement *, void *) {
    return false;
}

// Requires that the call fails because of this argument.
#define CHECK_NULL(name, call) \\
    do { \\
        cairn_status status = (call); \\
        CHECK(strstr(cairn_error_message(error), name) != nullptr); \\
        CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, status); \\
    } while (0)

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    const cairn_str text = CAIRN_STR("text"), no_text = {nullptr, 4};
    const cairn_bytes bytes = CAIRN_BYTES("bytes"), no_bytes = {nullptr, 4};
    char stale = 0, buffer[64];
    cairn_error *error = nullptr, *failed = nullptr;
    CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT, cairn_store_flush(nullptr, &failed));
    cairn_options *options = cairn_options_new();
    cairn_store *store = open_store(directory, "store");
    cairn_message message = message_of("text", "body");
    cairn_append_result append_result = CAIRN_APPEND_RESULT_INIT;
    cairn_read_request read_request = CAIRN_READ_REQUEST_INIT;
    read_request.topic = text;
    cairn_scan_options scan_options = CAIRN_SCAN_OPTIONS_INIT;
    cairn_message_view message_view = CAIRN_MESSAGE_VIEW_INIT;
    cairn_queue *queue = nullptr;
    cairn_batch *batch = nullptr;
    cairn_tail *tail = nullptr;
    cairn_cursor *cursor = nullptr;
    cairn_batch_items *batch_items = cairn_batch_items_new();
    cairn_consumer_options *consumer_options = cairn_consumer_options_new();
    cairn_consumer *consumer = nullptr;
    cairn_push_consumer *push_consumer = nullptr;
    cairn_assigned_queues *assigned_queues = nullptr;
    cairn_group_progress *group_progress = nullptr;
    cairn_delays *delays = nullptr;
    cairn_replication *replication = nullptr;
    cairn_stats *stats = nullptr;
    cairn_metrics *metrics = nullptr;
    cairn_outbox *outbox = nullptr;
    cairn_job_list *job_list = nullptr;
    cairn_series_list *series_list = nullptr;
    cairn_worker_list *worker_list = nullptr;
    cairn_follower_list *follower_list = nullptr;
    const cairn_recovery *recovery = cairn_store_recovery(store);
    CHECK_OK(cairn_store_append(store, &message, &append_result, &error));
    CHECK_OK(cairn_queue_open(store, text, 0, &queue, &error));
    CHECK_OK(cairn_store_read_at(store, 0, &batch, &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_batch_get(batch, 0, &message_view));
    CHECK_OK(cairn_tail_open(store, text, 0, 0, nullptr, &tail, &error));
    CHECK_OK(cairn_cursor_open(store, 0, &cursor, &error));
    CHECK_OK(cairn_consumer_options_subscribe(consumer_options, text, nullptr, &error));
    CHECK_OK(cairn_consumer_open(store, text, consumer_options, &consumer, &error));
    CHECK_OK(cairn_push_consumer_start(store, CAIRN_STR("pushed"), consumer_options, consumed,
                                       nullptr, 1, 1, &push_consumer, &error));
    CHECK_OK(cairn_consumer_assigned(consumer, &assigned_queues, &error));
    CHECK_OK(cairn_store_group_progress(store, text, &group_progress, &error));
    CHECK_OK(cairn_store_delays(store, text, text, 1, &delays, &error));
    CHECK_OK(cairn_store_take_replication(store, &replication, &error));
    CHECK_OK(cairn_store_take_stats(store, &stats, &error));
    CHECK_OK(cairn_store_take_metrics(store, text, &metrics, &error));
    CHECK_OK(cairn_store_job_page(store, text, text, CAIRN_JOB_SET_READY, CAIRN_STR(""), 1,
                                  &job_list, &error));
    CHECK_OK(cairn_outbox_new(CAIRN_STR("sqlite"), text, &outbox, &error));
    CHECK_OK(cairn_store_series(store, text, &series_list, &error));
    CHECK_OK(cairn_store_workers(store, text, &worker_list, &error));
    CHECK_OK(cairn_store_followers(store, &follower_list, &error));

@CALLS@

    cairn_outbox_free(outbox);
    cairn_worker_list_free(worker_list);
    cairn_follower_list_free(follower_list);
    cairn_series_list_free(series_list);
    cairn_job_list_free(job_list);
    cairn_metrics_free(metrics);
    cairn_stats_free(stats);
    cairn_replication_free(replication);
    cairn_group_progress_free(group_progress);
    cairn_delays_free(delays);
    cairn_assigned_queues_free(assigned_queues);
    cairn_push_consumer_free(push_consumer);
    cairn_consumer_free(consumer);
    cairn_consumer_options_free(consumer_options);
    cairn_batch_items_free(batch_items);
    cairn_cursor_free(cursor);
    cairn_tail_free(tail);
    cairn_batch_free(batch);
    cairn_queue_free(queue);
    close_store(store);
    cairn_options_free(options);
    cairn_error_free(failed);
    return 0;
}
"""
# Arguments that are no pointers to an object or a struct. All others are 0.
RIGHT = {
    "size_t": "1",
    "cairn_str": "text",
    "cairn_bytes": "bytes",
    "cairn_append_callback": "done",
    "cairn_consume_callback": "consumed",
    "cairn_scan_callback": "seen",
    "cairn_sql_callback": "ran",
    "cairn_transaction_callback": "checked",
}
RIGHT_BY_NAME = {"state": "CAIRN_JOB_SET_READY", "columns": "&bytes", "statement": "nullptr"}


class Parameter(NamedTuple):
    function: str
    kind: str
    stars: str
    name: str

    def is_optional(self) -> bool:
        names = {self.name, f"{self.function}:{self.name}"}
        return bool(names & OPTIONAL) and not names & REQUIRED

    def null(self) -> str | None:
        """The argument that is missing. None if it is a number."""
        absent = {"cairn_str": "no_text", "cairn_bytes": "no_bytes"}
        is_pointer = self.stars or self.kind.endswith("_callback")
        return "nullptr" if is_pointer else absent.get(self.kind)

    def right(self) -> str:
        """An argument that is right."""
        if self.name == "out_error":
            return "&error"
        if self.is_optional():
            return "nullptr"
        if self.stars == "**":
            return f"&{self.name}"
        if self.name in ("capacity", "out_text"):
            return "sizeof buffer" if self.name == "capacity" else "buffer"
        if self.name == "size":
            return "sizeof message"
        if self.name in RIGHT_BY_NAME:
            return RIGHT_BY_NAME[self.name]
        if self.kind == "cairn_error":
            return "failed"
        short = self.kind.removeprefix("cairn_")
        initial = f"CAIRN_{short.upper()}_INIT"
        if self.name.startswith("out_") or (self.kind == "size_t" and self.name == "cursor"):
            return f"&({self.kind}){initial if initial in HEADER else '{0}'}"
        if self.stars:
            # Objects and structs have the name of their type.
            return f"&{short}" if initial in HEADER else short
        return "0" if self.name == "index" else RIGHT.get(self.kind, "0")


def functions() -> Iterator[tuple[str, str, list[Parameter]]]:
    """The type, the name and the parameters of each function in the header."""
    code = re.sub(r"//.*|^#.*(?:\\\n.*)*|\b(?:const|struct) ", "", HEADER, flags=re.M)
    for kind, name, listed in re.findall(r"(\w+ \**)(cairn_\w+)\(([^()]*)\);", code):
        parts = re.findall(r"(\w+) (\**)(\w+)", listed)
        yield kind.replace(" ", ""), name, [Parameter(name, *part) for part in parts]


def returned(kind: str, name: str, call: str) -> str:
    """The check of a function that cannot fail."""
    if kind == "void":
        return f"{call};"
    if kind in ("cairn_str", "cairn_bytes"):
        return f"CHECK({call}.length == 0);"
    if kind == "char*":
        return f'CHECK(strcmp({call}, "") == 0);'
    neutral = NEUTRAL.get(name, "nullptr" if kind.endswith("*") else "0")
    return f"CHECK({call} == {neutral});"


def calls(kind: str, name: str, parameters: list[Parameter]) -> Iterator[str]:
    """The calls of a function, with their checks."""
    is_status = kind == "cairn_status" and name != "cairn_error_status"
    wanted = [one for one in parameters if one.null() and not one.is_optional()]
    if is_status and wanted:
        nothing = ", ".join(one.null() or one.right() for one in parameters)
        yield f"CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT, {name}({nothing}));"
    made = [one for one in parameters if one.stars == "**" and one.name != "out_error"]
    for missing in wanted:
        given = [one.null() if one is missing else one.right() for one in parameters]
        call = f"{name}({', '.join(map(str, given))})"
        if not is_status:
            yield returned(kind, name, call)
        elif parameters[-1].name != "out_error":
            yield f"CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT, {call});"
        else:
            others = [one for one in made if one is not missing]
            stale = [f"{one.kind} *{one.name} = ({one.kind} *)&stale;" for one in others]
            check = f'CHECK_NULL("{missing.name}", {call});'
            cleared = [f"CHECK({one.name} == nullptr);" for one in others]
            yield " ".join(["{", *stale, check, *cleared, "}"])


def main() -> None:
    lines = [f"    {call}" for function in functions() for call in calls(*function)]
    print(PROGRAM.replace("@CALLS@", "\n".join(lines)), end="")


if __name__ == "__main__":
    main()
