"""The tests of core/tests/store/cluster.rs that cannot run on a cluster, by their reason.

SPDX-License-Identifier: Apache-2.0
"""

LEFT_OUT = {
    "it looks at files, or changes them": [
        "attempts::a_job_that_kills_its_worker_becomes_a_dead_letter",
        "group_promises::a_damaged_message_stops_its_queue_alone",
        "group_promises::a_group_begins_once_with_a_topic",
        "group_promises::stored_offsets_never_run_ahead_of_the_log",
        "group_promises::the_start_of_each_of_many_groups_survives_a_kill",
        "groups::offsets_survive_closing_and_what_was_not_acknowledged_comes_again",
        "queues::a_log_without_keys_is_not_put_into_the_index_again",
        "queues::a_read_ends_with_the_file_of_the_queue",
        "queues::a_unit_that_points_to_another_message_is_named",
        "queues::each_wrong_byte_stops_a_read_with_and_without_a_filter_alike",
        "queues::outcomes_and_next_offsets_are_rocketmq_s",
        "queues::queues_come_back_after_closing_killing_and_deleting",
        "queues::queues_of_rocketmq_are_read_and_built_to_the_same_bytes",
        "queues::the_key_of_the_first_record_is_found_after_the_index_was_lost",
        "waits::a_message_ends_the_waits_for_it",
        "waits::a_reader_looks_for_many_tasks",
        "waits::closing_ends_all_waits",
    ],
    "it makes a call that a cluster refuses": [
        "attempts::a_group_has_only_so_many_jobs_running",
        "attempts::a_worker_chooses_the_delay_or_gives_up",
        "attempts::jitter_spreads_the_retries",
        "attempts::the_rate_of_a_group_survives_its_consumers_and_a_restart",
        "attempts::the_result_of_a_listener_does_not_count_for_a_job_that_it_has_ended",
        "failed_messages::an_inner_batch_comes_back_message_by_message",
        "failed_messages::a_split_batch_fails_if_one_of_its_messages_is_ended",
        "failed_messages::a_split_batch_runs_now_and_has_a_result_only_as_a_whole",
        "failed_messages::each_message_of_an_inner_batch_keeps_its_own_id",
        "group_promises::members_with_other_filters_and_topics_get_what_they_want",
        "group_promises::offsets_are_within_the_queue_and_members_follow_them",
        "groups::a_group_begins_where_it_is_told",
        "groups::a_deleted_group_is_new_when_it_comes_back",
        "groups::everybody_gets_everything_when_broadcasting",
        "priorities::a_message_that_failed_or_waited_keeps_its_priority",
        "topics::a_queue_that_a_group_has_not_read_keeps_its_files",
        "topics::a_scan_selects_a_topic_over_all_queues",
        "topics::dead_letters_and_retries_keep_their_files",
        "topics::encoded_messages_go_to_no_other_topic_or_queue",
        "topics::files_go_when_all_groups_have_had_them",
        "waits::a_sync_ends_the_waits_for_it",
    ],
    "it needs more than 8 queues without create_topic": [
        "async_tail::a_thousand_streams_in_one_thread",
    ],
    "it takes too long with a request for each step": [
        "async_tail::a_long_search_gives_other_tasks_their_turn",
    ],
    "members divide the queues only in a directory": [
        "group_promises::members_that_replace_each_other_are_one_group",
        "groups::two_members_divide_the_queues_and_one_takes_over_from_the_other",
    ],
    "an orderly poll has one message, and giving it back is an attempt": [
        "group_promises::no_failed_message_stays_with_its_listener",
        "groups::a_message_that_is_given_back_comes_again_at_once",
        "groups::a_message_that_is_given_up_takes_none_of_those_in_front_of_it_along",
    ],
    "a job that is given back is not the next one": [
        "attempts::a_delivery_says_whether_it_is_a_redelivery",
    ],
    "a broker notes the offset of a group a moment later": [
        "group_promises::no_acknowledgement_sets_an_offset_back",
    ],
    "a tail learns of a message after its append has returned": [
        "async_tail::a_waker_that_polls_at_once_blocks_nothing",
    ],
    "the wait of a consumer also ends without a message": ["waits::consumers_wait_as_tasks"],
    "a read or a search has the limits of a broker": [
        "queues::a_filter_that_matches_little_is_told_how_far_it_came",
        "queues::keys_and_message_ids_lead_to_their_messages_only",
    ],
    "the result of an append has the time of the client": [
        "queues::a_message_is_found_by_the_time_it_was_stored",
    ],
}
