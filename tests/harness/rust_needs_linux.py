"""The tests in Rust that need Linux. On other systems, rust.py leaves them out and names them.

SPDX-License-Identifier: Apache-2.0
"""

_OF_THE_LOG = ("files", "sys", "tests::disk_full", "tests::flushes", "tests::staging")


def _in(module: str, *names: str) -> tuple[str, ...]:
    """The full names of tests in a module of the log or the engine."""
    crate = "log/cairnlog_log" if module.startswith(_OF_THE_LOG) else "core/cairnlog"
    return tuple(f"{crate}/{module}::{name}" for name in names)


_TESTS_BY_FEATURE = {
    "/proc": (
        "cli/tool/everyday::commands_can_wait_for_a_store_in_use",
        "cli/tool/interrupted::a_hangup_does_not_end_what_nohup_has_started",
        "cli/tool/interrupted::the_end_of_the_input_does_not_hide_ctrl_c",
        "core/cairnlog/replication::tests::a_closed_connection_raises_no_signal",
        "core/cairnlog/tests::closing::a_closed_store_that_is_still_referred_to_holds_no_file",
        "core/cairnlog/tests::signals::threads_of_the_store_block_the_signals_of_the_program",
        *_in(
            "files",
            "clock::tests::ticks_are_used_where_the_system_says_that_they_are_steady",
            "lock::tests::a_process_is_named_only_if_it_uses_the_store",
            "mapped::region_writer::tests::pages_are_not_mapped_while_they_are_synced",
        ),
        *_in("sys::unix::os_disk::tests", "a_directory_that_cannot_be_synced_is_accepted"),
        *_in("sys::unix::kernel::procfs::tests", "only_network_file_systems_have_a_name"),
        "core/store/fork::a_forked_child_is_refused_and_the_parent_goes_on",
        "core/store/descriptors::a_store_that_lost_a_descriptor_writes_nothing_to_others",
        "core/store/footprint::mlockall_does_not_lock_log_files",
        "core/store/footprint::without_address_space::the_error_names_the_option_that_needs_less",
        "core/store/footprint::without_address_space::"
        "a_call_that_cannot_start_its_thread_stores_nothing_and_other_starts_are_repeated",
        "core/store/threads::a_service_has_a_thread_only_when_it_has_work",
        "core/store/threads::no_thread_is_left_behind",
        "core/store/warm_up::warm_files_are_locked_until_some_seconds_after_their_end",
    ),
    "punching holes in a file": (
        "core/store/footprint::a_closed_store_takes_little_more_space_than_its_messages",
        "core/store/footprint::the_reserve_has_a_limit_and_stays_only_for_jobs",
    ),
    "memory that processes share": (
        "core/cairnlog/shared::offer::tests::only_the_open_offer_can_be_used",
        *_in(
            "shared::transport::connection::tests",
            "more_clients_than_bits_get_their_own_answers",
            "nonsense_in_the_ring_ends_only_its_own_connection",
        ),
        *_in(
            "shared::transport::mailbox::tests",
            "a_frame_arrives_only_while_the_other_side_listens",
            "a_frame_that_is_too_long_sends_the_listener_to_the_socket",
            "a_wrong_length_is_refused",
        ),
        *_in(
            "sys",
            "unix::handed::tests::the_receiver_shares_the_memory_and_cannot_shorten_it",
            "words::tests::a_signal_wakes_a_thread_that_saw_fewer",
        ),
        *_in(
            "tests::prefetch",
            "a_crash_counts_only_for_the_job_that_has_started",
            "a_new_limit_of_the_group_ends_the_offers",
            "a_prefetched_job_is_ready_and_can_be_revoked",
            "a_prefetched_job_that_has_started_takes_one_place",
            "a_sole_worker_gets_its_jobs_in_order_also_if_offers_get_old",
            "after_a_failover_a_worker_keeps_its_job_and_repeats_none",
            "an_idle_worker_gets_what_a_busy_one_has_prefetched",
            "an_old_offer_is_settled_without_a_call_and_the_timeout_begins_then",
            "no_job_starts_before_a_prefetched_one_of_its_key_or_beyond_the_limit",
            "random_calls_have_the_results_of_a_model",
        ),
    ),
    "O_TMPFILE": _in("sys::disk::tests", "a_file_is_never_seen_shorter_than_it_was_made"),
    "SEEK_DATA": (
        *_in("tests::index::geometry", "a_search_ends_where_it_has_read_enough"),
        *_in("tests::write_limit", "the_limit_follows_the_system_that_the_store_is_on"),
        "cli/tool/missing_parts::an_index_file_that_was_cut_short_is_noticed",
    ),
    "fallocate": (
        *_in("tests::disk_full", "the_reserve_grows_before_the_next_file_is_created"),
        *_in("tests::staging", "an_idle_store_writes_zeros_for_its_next_burst"),
    ),
    "large folios": _in(
        "tests::flushes",
        "a_failed_write_is_not_acknowledged_and_fences_the_store",
        "an_append_to_the_mapping_waits_for_the_zeros",
        "only_frequent_flushes_write_zeros_and_one_sync_covers_them",
        "single_flushes_are_written_through_and_imports_are_mapped",
    ),
    "syncfs": _in("tests::many_queues", "a_backup_of_many_queues_syncs_the_file_system_once"),
    "LD_PRELOAD": tuple(
        f"cli/tool/{name}"
        for name in (
            "doctor::faults::a_failing_sync_is_reported_without_the_path",
            "doctor::faults::a_failing_write_is_reported",
            "doctor::faults::a_hang_is_a_failure",
            "doctor::faults::a_hanging_child_ends_when_the_command_is_killed",
            "doctor::faults::ctrl_c_leaves_nothing_although_a_child_hangs",
            "threads::commands_fail_with_a_message",
            "threads::the_children_of_the_doctor_name_the_cause",
            "threads::the_web_page_starts_with_all_its_threads_or_not_at_all",
        )
    ),
    "/dev/full": ("cli/tool/consume::an_output_that_is_closed_or_full_consumes_nothing",),
    "a mount in a namespace": (
        "cli/tool/recover::an_empty_log_file_is_not_read",
        "cli/tool/retain::a_full_disk_can_be_freed",
        *_in(
            "tests::space",
            "only_what_the_rule_allows_is_deleted_and_appends_work_again",
            "reserve::a_reserve_neither_deletes_nor_refuses_and_is_given_back",
            "reserve::a_reserve_stays_while_an_append_holds_the_lock",
            "reserve::a_reserve_takes_the_disk_over_no_threshold",
        ),
    ),
    "a library in ELF format": (
        "ffi/library/abi::the_header_declares_what_the_library_exports",
        "ffi/library/abi::the_library_exports_the_listed_symbols_and_no_others",
        "ffi/library/abi::the_shared_library_has_its_soname",
        "ffi/library/install::the_flag_of_the_manual_hides_the_static_library_in_a_plugin",
        "ffi/library/install::the_links_of_the_shared_library_lead_to_it",
    ),
    "a static C library": ("ffi/library/install::pkg_config_compiles_links_and_runs",),
}

# For each test, the feature of Linux that it needs.
NEEDS_LINUX = {test: feature for feature, tests in _TESTS_BY_FEATURE.items() for test in tests}
