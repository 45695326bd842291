// Appends a job, and waits until it is on disk.
#include "must.h"

int main() {
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str options = CAIRN_STR("preset=jobs");
    must(cairn_store_open_with(CAIRN_STR("data"), options, &store, &error), &error);

    cairn_message mail = CAIRN_MESSAGE("mails", "ada@example.com");
    must(cairn_store_append(store, &mail, nullptr, &error), &error); // now it survives a crash
    must(cairn_store_flush(store, &error), &error);                  // and now a power failure

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}
