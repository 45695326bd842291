//! The texts at the end of the long help: the rules of all commands, and the examples of each.
//!
//! `tests/project/test_help.py` runs the examples of each command after those of `append`. `...`
//! stands for any text. A line has at most 80 columns, so that clap does not wrap it.

pub(super) const RULES: &str = "\
Exit status:
  0    success, also if the reader of the output stops early, as head does
  1    the command failed, or it found damage
  2    wrong usage; nothing was done
  130  stopped by Ctrl-C, SIGTERM or SIGHUP

After a signal, the store is closed first. A second signal ends the command at once.

Sizes can have a unit: 65536, 64K, 64MiB, \"1 GB\". All units are powers of 1024.

Durations are written as 500ms, 5s, 2m, 1h30m or 3d. A day has 24 hours. A capital M, as in 5M, is \
refused, because it could mean months. Each option names the unit of a bare number.

Times can be a date (2026-12-18, 20261218, today, yesterday), a time of day (12:00), both \
(\"2026-12-18 12:00\", 20261218120000), a relative time (\"1h ago\"), 0, or the seconds (10 \
digits) or milliseconds (13 digits) since 1970. They are local times unless they name a time zone \
(2026-12-18T12:00Z). In the output, times are milliseconds since 1970. The store time of a message \
is the time of its append.

Output: In scripts, use --json. Errors, warnings and summaries on standard error begin with \
\"cairnlog:\". A terminal gets control codes as text, such as \\u{1b}, and a pipe or a file gets \
every byte as it is. Only in a table, a line break becomes a space. A command fails if a standard \
stream that it needs is closed (>&-); use /dev/null instead.

A store without queues, such as one of cairnlog-lite, gets them only from a command that has work \
for them, which then says so. If --conf names consume_queue_enable, that decides.

Tasks: In place of an existing topic, each option takes the name of its task, such as mail.send. \
The output has the topic, mail%2Esend, and so must the lines of append --format jsonl.

A topic, queue or group that does not exist is a failure only for jobs, pause and resume. The \
other commands say so on standard error.

Beside a running program: Commands that change nothing always work. Those that write share the \
store wherever that is possible. Beside a program without `shared`, they fail and name its \
process; with --lock-timeout they wait first. recover and handover need the store for themselves.

On a cluster: append, consume, work, groups and cancel also take rocketmq://HOST:PORT in place of \
a directory.

If a part of the store is missing, the commands that only read do this: Without queues or key \
index, they search the whole log, which takes longer. Without the newest part of the log, as in an \
incomplete copy, they print the messages that are there, report \"durable records are missing\", \
and end with exit status 1. If the whole log, one of its directories or a file in its middle is \
missing, they name it and end with exit status 1. If only a file is missing, cat prints all other \
messages first. If the log is not in the store's directory, they need --conf.

Limits: The file of --conf has at most 1 MiB, and a compressed body at most 1 GiB when it is \
decompressed. A state file in config/ has at most 256 MiB, and backup reads at most 2 GiB of all \
files there.

The examples in the help of a command use the store that the examples of append create.";

pub(super) const APPEND: &str = r#"Examples:
  $ printf 'pears\nplums\n' | cairnlog append data -t orders --preset jobs
  2 messages, 10 bytes, ...
  $ echo '{"body": "melon", "tags": "paid", "keys": ["order-3"]}' > order.json
  $ cairnlog append data -t orders --format jsonl order.json
  1 message, 5 bytes, ...
  $ echo 'call Ada' | cairnlog append data -t calls --keys ada --delay 2h
  1 message, 8 bytes, ..."#;

pub(super) const CAT: &str = r#"Examples:
  $ cairnlog cat data -t orders -q 0 --from-queue-offset 1
  plums
  melon
  $ cairnlog cat data -t orders --reverse --max 2
  melon
  plums
  $ cairnlog cat data -t orders --key order-3
  melon
  $ cairnlog cat data --tag paid --json
  {...,"body":"melon","tags":"paid","keys":["order-3"],...}
  $ cairnlog cat data -t orders --json | cairnlog append copy --format jsonl
  3 messages, 15 bytes, ..."#;

pub(super) const QUERY: &str = "Examples:
  $ cairnlog query data -t orders --key order-3
  melon
  $ id=$(echo figs | cairnlog append data -t orders --ids 2>/dev/null)
  $ cairnlog query data --id $id
  figs";

pub(super) const CONSUME: &str = "Examples:
  $ cairnlog consume data -g billing -t orders --max 2
  pears
  plums
  $ cairnlog consume data -g billing -t orders
  melon";

pub(super) const WORK: &str = r#"Examples:
  $ cairnlog work data -g billing -t orders --idle 0 -- sh -c 'echo "$(cat)"'
  pears
  plums
  melon"#;

pub(super) const RESULT: &str = r#"Examples:
  $ printf pears | cairnlog append data -t words --ids > id
  cairnlog: 1 message, ...
  $ cairnlog work data -g counters -t words --idle 0 --result -- wc -c
  $ cairnlog result data -g counters "$(cat id)" --timeout 5s
  ...5"#;

pub(super) const JOBS: &str = "Examples:
  $ cairnlog work data -g billing -t orders --idle 0 -- grep -qv plums
  cairnlog: attempt 1 of job ... has failed: exit status 1
  $ cairnlog jobs data -g billing --state retrying
  id topic state attempts due process error
  ... orders scheduled 1 ... - exit status 1
  $ cairnlog jobs data -g billing -t orders --state retrying --retry
  retrying jobs of topic orders that were made ready: 1
  $ cairnlog jobs data -g billing -t orders --state dead --key acme --retry
  dead jobs of topic orders with the key acme that were made ready: 0";

pub(super) const PAUSE: &str = "Examples:
  $ cairnlog consume data -g billing -t orders --max 1
  pears
  $ cairnlog pause data -g billing -t orders
  group billing is paused, and gets no jobs of topic orders
  $ cairnlog resume data -g billing -t orders
  group billing gets jobs of topic orders again";

pub(super) const TOPICS: &str = "Examples:
  $ cairnlog topics data --purge orders --yes
  topic orders is purged";

pub(super) const GROUPS: &str = "Examples:
  $ cairnlog consume data -g billing -t orders > /dev/null
  $ cairnlog groups data -g billing -t orders -q 0 --reset-to 2
  group topic queue_id next_consumed first_offset next_offset lag
  billing orders 0 2 0 3 1";

pub(super) const DELAYS: &str = "Examples:
  $ cairnlog delays data --list
  due topic queue_id keys every body
  ... calls 0 ada - call Ada";

pub(super) const CANCEL: &str = "Examples:
  $ cairnlog cancel data calls ada
  cairnlog: 1 cancelled";

pub(super) const FOLLOWERS: &str = "Examples:
  $ cairnlog cat data --name uplink --max 1
  pears
  $ cairnlog followers data
  name offset lag_bytes state selection
  uplink ... closed *
  $ cairnlog followers data --delete uplink
  cairnlog: deleted the name uplink";

pub(super) const RETAIN: &str = "Examples:
  $ seq 3000 | cairnlog append log -t numbers --segment-size 64K
  3000 messages, 10893 bytes, ...
  $ cairnlog retain log --max-bytes 200K
  deleted ... files with ... bytes; the log begins at physical offset ...";

pub(super) const VERIFY: &str = r"Examples:
  $ printf '20 pears\n5 apples\n7 plums\n' > orders.txt
  $ cairnlog append broken -t orders --segment-size 64K orders.txt
  3 messages, ...
  $ log=broken/commitlog/00000000000000000000
  $ printf X | dd of=$log bs=1 seek=200 conv=notrunc 2>/dev/null
  $ cairnlog verify broken || echo exit status $?
  broken/commitlog/...: bad record CRC at 125: expected ..., found ...
  1 findings: 1 log file, 2 records, 0 blanks, 1 queue with 3 units, ...
  exit status 1";

pub(super) const BACKUP: &str = "Examples:
  $ cairnlog backup data copy
  copied ...";

pub(super) const RECOVER: &str = "Examples:
  $ cairnlog recover data
  last shutdown:   clean
  ...";

pub(super) const OPTIONS: &str = "Examples:
  $ cairnlog options > store.conf
  $ echo max_message_size_bytes=8M >> store.conf
  $ cairnlog --conf store.conf cat data -t orders --last 1
  melon";
