/*
 * Imitates on Linux those rules of the kernel of macOS (XNU) that differ and concern cairnlog. Load
 * it with LD_PRELOAD. In the engine's code for macOS, `fdatasync` stands for F_FULLFSYNC there.
 *
 *   XNU_LOG=FILE        appends a line for each sync: "fsync", "F_FULLFSYNC" or "msync BYTES"
 *   XNU_FULLFSYNC=NAME  F_FULLFSYNC fails with this error: ENOTSUP or EIO
 *
 * SPDX-License-Identifier: Apache-2.0
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

constexpr int MAX_ADDRESS_BYTES = 103;
constexpr int SOCKET_BUFFER_BYTES = 8192;

/* The function of the C library that has this name. */
#define REAL(name) (__extension__(typeof(&name)) dlsym(RTLD_NEXT, #name))
/* The same, looked up only once. */
#define CACHED(name) \
    static typeof(&name) real; \
    if (real == nullptr) real = REAL(name)

static int log_file = -1;
static int full_sync_error;

[[gnu::constructor]] static void begin() {
    const char *log = getenv("XNU_LOG"), *error = getenv("XNU_FULLFSYNC");
    if (log != nullptr) log_file = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    if (error != nullptr) full_sync_error = strcmp(error, "EIO") == 0 ? EIO : ENOTSUP;
}

static int fail(int error) {
    errno = error;
    return -1;
}

/* --- Syncs ---------------------------------------------------------------------------------- */

int fsync(int file) {
    CACHED(fsync);
    if (log_file >= 0) dprintf(log_file, "fsync\n");
    return real(file);
}

int fdatasync(int file) {
    CACHED(fdatasync);
    if (log_file >= 0) dprintf(log_file, "F_FULLFSYNC\n");
    return full_sync_error != 0 ? fail(full_sync_error) : real(file);
}

int msync(void *at, size_t size, int flags) {
    CACHED(msync);
    if (log_file >= 0) dprintf(log_file, "msync %zu\n", size);
    return real(at, size, flags);
}

/* --- Pipes ---------------------------------------------------------------------------------- */

static int is_writing_end(int file) {
    struct stat found;
    return syscall(SYS_fstat, file, &found) == 0 && S_ISFIFO(found.st_mode) &&
           (fcntl(file, F_GETFL) & O_ACCMODE) == O_WRONLY;
}

/* At the writing end of a pipe, FIONREAD is 0. */
int ioctl(int file, unsigned long request, ...) {
    CACHED(ioctl);
    va_list arguments;
    va_start(arguments, request);
    void *value = va_arg(arguments, void *);
    va_end(arguments);
    int result = real(file, request, value);
    if (result == 0 && request == FIONREAD && is_writing_end(file)) *(int *)value = 0;
    return result;
}

/* The size of a pipe is the number of its bytes, as long as it has a reader. */
int fstat64(int file, struct stat64 *found) {
    int result = (int)syscall(SYS_fstat, file, found), bytes = 0;
    if (result != 0 || !S_ISFIFO(found->st_mode)) return result;
    struct pollfd polled = {file, 0, 0};
    REAL(ioctl)(file, FIONREAD, &bytes);
    poll(&polled, 1, 0);
    found->st_size = polled.revents & POLLERR ? 0 : bytes;
    return 0;
}

/* Nothing is reported unless an event is asked for. A pipe without a reader is hung up. */
int ppoll(struct pollfd *all, nfds_t count, const struct timespec *limit, const sigset_t *signals) {
    CACHED(ppoll);
    int ready = real(all, count, limit, signals);
    for (nfds_t index = 0; ready > 0 && index < count; index++) {
        struct pollfd *one = &all[index];
        if (!(one->revents & POLLERR) || !is_writing_end(one->fd)) continue;
        one->revents = one->events == 0 ? 0 : POLLHUP;
        ready -= one->revents == 0;
    }
    return ready;
}

/* --- Sockets -------------------------------------------------------------------------------- */

static int option(int socket, int name) {
    int value = -1;
    socklen_t length = sizeof value;
    getsockopt(socket, SOL_SOCKET, name, &value, &length);
    return value;
}

static int with_small_buffer(int socket) {
    /* Linux doubles the number. */
    int bytes = SOCKET_BUFFER_BYTES / 2, error = errno;
    if (socket >= 0 && option(socket, SO_DOMAIN) == AF_UNIX) {
        REAL(setsockopt)(socket, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
    }
    errno = error;
    return socket;
}

int socket(int family, int kind, int protocol) {
    return with_small_buffer(REAL(socket)(family, kind, protocol));
}

int socketpair(int family, int kind, int protocol, int pair[2]) {
    int result = REAL(socketpair)(family, kind, protocol, pair);
    for (int index = 0; result == 0 && index < 2; index++) with_small_buffer(pair[index]);
    return result;
}

/* An accepted socket does not wait if the listening one does not. */
int accept4(int listener, __SOCKADDR_ARG address, socklen_t *length, int flags) {
    if (fcntl(listener, F_GETFL) & O_NONBLOCK) flags |= SOCK_NONBLOCK;
    return with_small_buffer(REAL(accept4)(listener, address, length, flags));
}

static int is_too_long(__CONST_SOCKADDR_ARG address, socklen_t length) {
    const struct sockaddr_un *local = address.__sockaddr_un__;
    return local->sun_family == AF_UNIX &&
           strnlen(local->sun_path, length - sizeof local->sun_family) > MAX_ADDRESS_BYTES;
}

int bind(int socket, __CONST_SOCKADDR_ARG address, socklen_t length) {
    return is_too_long(address, length) ? fail(ENAMETOOLONG) : REAL(bind)(socket, address, length);
}

int connect(int socket, __CONST_SOCKADDR_ARG address, socklen_t length) {
    if (is_too_long(address, length)) return fail(ENAMETOOLONG);
    return REAL(connect)(socket, address, length);
}

/* A listening socket cannot be shut down. Bytes that have arrived are discarded. */
int shutdown(int socket, int how) {
    if (option(socket, SO_ACCEPTCONN) == 1) return fail(ENOTCONN);
    char bytes[4096];
    int result = REAL(shutdown)(socket, how);
    while (result == 0 && how != SHUT_WR && recv(socket, bytes, sizeof bytes, MSG_DONTWAIT) > 0) {
    }
    return result;
}

/* MSG_DONTWAIT does not keep a send from waiting for room. */
ssize_t send(int socket, const void *bytes, size_t size, int flags) {
    CACHED(send);
    return real(socket, bytes, size, flags & ~MSG_DONTWAIT);
}

/* No option can be set after the other side has closed the connection. */
int setsockopt(int socket, int level, int name, const void *value, socklen_t length) {
    struct pollfd polled = {socket, POLLRDHUP, 0};
    if (option(socket, SO_DOMAIN) == AF_UNIX && poll(&polled, 1, 0) == 1 &&
        (polled.revents & POLLHUP) && (polled.revents & POLLRDHUP)) {
        return fail(EINVAL);
    }
    return REAL(setsockopt)(socket, level, name, value, length);
}

/* --- Signals -------------------------------------------------------------------------------- */

/* An ignored signal is discarded even while it is blocked. */
int sigwait(const sigset_t *signals, int *number) {
    struct sigaction action;
    int error;
    do {
        error = REAL(sigwait)(signals, number);
    } while (error == 0 && sigaction(*number, nullptr, &action) == 0 &&
             action.sa_handler == SIG_IGN);
    return error;
}
