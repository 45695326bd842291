/*
 * Records, fails or delays the calls with which a program changes files. Load it with LD_PRELOAD.
 * The line of a call is its name and the path of the file: "fdatasync /store/checkpoint".
 *
 *   CALLS_LOG=FILE    appends the line of each call that has succeeded
 *   CALLS_FAIL=TEXT   calls whose line begins with this text fail with EIO
 *   CALLS_DELAY=1     pauses before and after some calls, and shortens some writes. Then a kill can
 *                     come between calls that follow each other within microseconds. `write` is not
 *                     delayed, because writers acknowledge messages with it
 *   CALLS_SYNC_US=N   each sync takes so many microseconds longer, as on a slow disk
 *   CALLS_STOP=TEXT   the first call whose line begins with this text appends "stopping" to
 *                     CALLS_LOG, and stops the process with SIGSTOP. After SIGCONT, the call gives
 *                     the other threads a moment to run first
 *
 * SPDX-License-Identifier: Apache-2.0
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

constexpr int PATH_BYTES = 2 * PATH_MAX;

static int log_file = -1;
static const char *failing;
static const char *stopping;
static int delays;
static useconds_t sync_us;

[[gnu::constructor]] static void begin() {
    const char *log = getenv("CALLS_LOG");
    if (log != nullptr) log_file = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    failing = getenv("CALLS_FAIL");
    stopping = getenv("CALLS_STOP");
    delays = getenv("CALLS_DELAY") != nullptr;
    const char *slow = getenv("CALLS_SYNC_US");
    if (slow != nullptr) sync_us = (useconds_t)atoi(slow);
}

/* A random number. Each thread has its own sequence. */
static uint32_t number() {
    static thread_local uint64_t state;
    state = (state + (uintptr_t)&state) * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (uint32_t)(state >> 33);
}

static void pause_shortly() {
    int error = errno;
    struct timespec time = {0, 20000 + number() % 400000};
    nanosleep(&time, nullptr);
    errno = error;
}

static int begins_with(const char *line, const char *text) {
    return text != nullptr && strncmp(line, text, strlen(text)) == 0;
}

static void stop_once() {
    static atomic_flag has_stopped = ATOMIC_FLAG_INIT;
    if (atomic_flag_test_and_set(&has_stopped)) return;
    if (log_file >= 0) dprintf(log_file, "stopping\n");
    raise(SIGSTOP);
    usleep(200000);
}

/* The path of an open file. */
static char *opened(int file, char *path) {
    char link[64];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, PATH_MAX);
    path[length < 0 ? 0 : length] = '\0';
    return path;
}

/* The path of a name in an open directory. */
static const char *named(int directory, const char *name, char *path) {
    if (directory == AT_FDCWD || name[0] == '/') return name;
    return strcat(strcat(opened(directory, path), "/"), name);
}

/* The path of the file that is mapped at an address. */
static const char *mapped(const void *address, char *path) {
    char line[PATH_BYTES];
    unsigned long start, end;
    FILE *maps = fopen("/proc/self/maps", "re");
    while (maps != nullptr && fgets(line, sizeof line, maps) != nullptr) {
        *path = '\0';
        sscanf(line, "%lx-%lx %*s %*s %*s %*s %[^\n]", &start, &end, path);
        if ((uintptr_t)address >= start && (uintptr_t)address < end) break;
    }
    if (maps != nullptr) fclose(maps);
    return path;
}

/* The path of a file that is written to, or "zeros" if only zeros are written. The log writes zeros
 * ahead of its end at any time, and needs no sync after them. */
static const char *written(int file, const char *bytes, size_t size, char *path) {
    int zeros = size > 0 && bytes[0] == 0 && memcmp(bytes, bytes + 1, size - 1) == 0;
    return zeros ? "zeros" : opened(file, path);
}

/* Replaces a function of the C library. `path` is the file's path, for which there is `room`. */
#define CALL(type, name, parameters, arguments, path) \
    type name parameters { \
        static type(*real) parameters; \
        if (real == nullptr) *(void **)&real = dlsym(RTLD_NEXT, #name); \
        char room[PATH_BYTES] = "", line[PATH_BYTES + 16] = ""; \
        int needs_line = log_file >= 0 || failing != nullptr || stopping != nullptr; \
        if (needs_line) snprintf(line, sizeof line, "%s %s", #name, path); \
        if (begins_with(line, stopping)) stop_once(); \
        if (begins_with(line, failing)) { \
            errno = EIO; \
            return -1; \
        } \
        int delayed = delays && strcmp(#name, "write") != 0 && number() % 4 == 0; \
        if (delayed) pause_shortly(); \
        if (sync_us > 0 && strstr(#name, "sync") != nullptr) usleep(sync_us); \
        type result = real arguments; \
        if (log_file >= 0 && result >= 0) dprintf(log_file, "%s\n", line); \
        if (delayed) pause_shortly(); \
        return result; \
    }

CALL(int, fsync, (int file), (file), opened(file, room))
CALL(int, fdatasync, (int file), (file), opened(file, room))
CALL(int, msync, (void *at, size_t size, int flags), (at, size, flags), mapped(at, room))
CALL(int, ftruncate64, (int file, off64_t size), (file, size), opened(file, room))
CALL(ssize_t, write, (int file, const void *bytes, size_t size), (file, bytes, size),
     opened(file, room))
CALL(ssize_t, pwrite64, (int file, const void *bytes, size_t size, off64_t at),
     (file, bytes, delayed ? size - size / 2 : size, at), written(file, bytes, size, room))
CALL(int, mkdirat, (int directory, const char *name, mode_t mode), (directory, name, mode),
     named(directory, name, room))
CALL(int, unlinkat, (int directory, const char *name, int flags), (directory, name, flags),
     named(directory, name, room))
CALL(int, linkat, (int from, const char *old, int to, const char *new, int flags),
     (from, old, to, new, flags), named(to, new, room))
/* The path is the old one, because it tells which data gets the new name. */
CALL(int, renameat, (int from, const char *old, int to, const char *new), (from, old, to, new),
     named(from, old, room))
