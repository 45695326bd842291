// The marks are in a file that the recording disk serves beside its image. So the disk knows their
// order among its writes and flushes. For a check, the file has the marks of the time of the cut.
#define _GNU_SOURCE
#include <fcntl.h>
#include <unistd.h>

#include "load.h"

struct marks marks;
static int file;

void open_marks() {
    file = open(settings.marks_path, O_RDWR);
    read_marks();
}

void read_marks() {
    if (file < 0 || pread(file, &marks, sizeof marks, 0) != sizeof marks) {
        FAULT("the marks cannot be read from %s", settings.marks_path);
    }
}

void send_mark(const void *field, size_t size) {
    off_t offset = (const char *)field - (const char *)&marks;
    if (pwrite(file, field, size, offset) != (ssize_t)size) FAULT("a mark cannot be written");
}
