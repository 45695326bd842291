// A plain file that has only the bodies. A flush is `fdatasync`.
#define _POSIX_C_SOURCE 200809L
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "store.h"

static int file;

static ssize_t must(ssize_t result) {
    if (result < 0) {
        fail(strerror(errno));
    }
    return result;
}

void store_open(const char *path, const char *) {
    file = (int)must(open(path, O_WRONLY | O_CREAT | O_APPEND, 0600));
}

void store_append(const struct message *message, bool flushes) {
    if (must(write(file, message->body, message->size)) != (ssize_t)message->size) {
        fail("a message was written only in part");
    }
    if (flushes) {
        must(fdatasync(file));
    }
}

void store_close() {
    must(close(file));
}
