"""The tests in Rust that need Linux. On other systems, rust.py leaves them out and names them.

SPDX-License-Identifier: Apache-2.0
"""

_TESTS_BY_FEATURE = {
    "/proc": (
        "cli/tool/everyday::commands_can_wait_for_a_store_in_use",
        "cli/tool/interrupted::a_hangup_does_not_end_what_nohup_has_started",
        "cli/tool/interrupted::the_end_of_the_input_does_not_hide_ctrl_c",
        "core/cairnlog/replication::tests::a_closed_connection_raises_no_signal",
        "core/cairnlog/tests::closing::a_closed_store_that_is_still_referred_to_holds_no_file",
        "core/cairnlog/tests::signals::threads_of_the_store_block_the_signals_of_the_program",
        "core/fork/a_forked_child_is_refused_and_the_parent_goes_on",
        "core/store/descriptors::a_store_that_lost_a_descriptor_writes_nothing_to_others",
        "core/threads/no_thread_is_left_behind",
        "core/warm_up/warm_files_are_locked_until_some_seconds_after_their_end",
    ),
    "/dev/full": ("cli/tool/consume::an_output_that_is_closed_or_full_consumes_nothing",),
    "a mount in a namespace": ("cli/tool/retain::a_full_disk_can_be_freed",),
    "a library in ELF format": (
        "ffi/abi/the_header_declares_what_the_library_exports",
        "ffi/abi/the_library_exports_the_listed_symbols_and_no_others",
        "ffi/abi/the_shared_library_has_its_soname",
        "ffi/install/the_links_of_the_shared_library_lead_to_it",
    ),
    "a static C library": ("ffi/install/pkg_config_compiles_links_and_runs",),
}

# For each test, the feature of Linux that it needs.
NEEDS_LINUX = {test: feature for feature, tests in _TESTS_BY_FEATURE.items() for test in tests}
