// RocksDB without compression. A flush is a write with `sync`.
#include <rocksdb/c.h>

#include "store.h"

static rocksdb_t *database;
static rocksdb_writeoptions_t *with_sync;
static rocksdb_writeoptions_t *without_sync;

void store_open(const char *path, const char *) {
    rocksdb_options_t *settings = rocksdb_options_create();
    rocksdb_options_set_create_if_missing(settings, true);
    rocksdb_options_set_compression(settings, rocksdb_no_compression);
    char *error = nullptr;
    database = rocksdb_open(settings, path, &error);
    if (error != nullptr) {
        fail(error);
    }
    rocksdb_options_destroy(settings);
    without_sync = rocksdb_writeoptions_create();
    with_sync = rocksdb_writeoptions_create();
    rocksdb_writeoptions_set_sync(with_sync, true);
}

void store_append(const struct message *message, bool flushes) {
    // Big-endian, so that the keys ascend.
    uint64_t key = __builtin_bswap64(message->number);
    char *error = nullptr;
    rocksdb_put(database, flushes ? with_sync : without_sync, (const char *)&key, sizeof key,
                (const char *)message->body, message->size, &error);
    if (error != nullptr) {
        fail(error);
    }
}

void store_close() {
    rocksdb_close(database);
    rocksdb_writeoptions_destroy(with_sync);
    rocksdb_writeoptions_destroy(without_sync);
}
