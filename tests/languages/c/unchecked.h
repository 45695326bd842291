// Stores a body that an append would refuse, as a broker can. For the tests in C and C++.
#ifndef CAIRNLOG_TESTS_UNCHECKED_H
#define CAIRNLOG_TESTS_UNCHECKED_H

#include <stdint.h>
#include <stdio.h>

// A system flag that names zstd, but does not mark the body as compressed.
constexpr int32_t UNMARKED_ZSTD = 0x200;

// Marks the body of a record in the first log file. The store must not have append_record_crc.
static inline bool mark_as_compressed(const char *store, int64_t physical_offset) {
    constexpr long LAST_BYTE_OF_SYS_FLAG = 39;
    char path[8192];
    snprintf(path, sizeof path, "%s/commitlog/%020d", store, 0);
    FILE *file = fopen(path, "r+b");
    return file != nullptr && fseek(file, physical_offset + LAST_BYTE_OF_SYS_FLAG, SEEK_SET) == 0 &&
           fputc(1, file) == 1 && fclose(file) == 0;
}

#endif
