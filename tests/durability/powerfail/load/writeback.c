// The kernel can write any changed page to the disk at any time. By itself it waits 30 seconds,
// which is longer than a load runs. Without this file, no cut would have a queue, an index or
// positions of a group that are newer than the store has synced them.
#define _GNU_SOURCE
#include <fcntl.h>
#include <ftw.h>
#include <unistd.h>

#include "load.h"

constexpr int MAX_OPEN_DIRECTORIES = 16;

// `nftw` passes no argument of the caller.
static uint64_t *random_state;

static void write_random_part(int file, off_t size) {
    off_t start = (off_t)between(random_state, 0, (size_t)size);
    off_t length = (off_t)between(random_state, 0, (size_t)size);
    sync_file_range(file, start, length, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
}

static int visit(const char *path, const struct stat *status, int kind, struct FTW *) {
    // The store may have deleted the file meanwhile.
    int file = kind == FTW_F ? open(path, O_RDONLY) : -1;
    if (file < 0) return 0;
    size_t choice = between(random_state, 0, 2);
    if (choice == 0) write_random_part(file, status->st_size);
    if (choice == 1) fdatasync(file);
    close(file);
    return 0;
}

void write_back_some_pages(uint64_t *random) {
    random_state = random;
    nftw(settings.path, visit, MAX_OPEN_DIRECTORIES, FTW_PHYS);
}
