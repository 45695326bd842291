// pthread_cancel takes effect after a call of the library, and leaves no lock taken.
#include <pthread.h>

#include "check.h"

typedef struct job {
    const char *directory;
    cairn_store *store;
} job;

// Opening and syncing make system calls in which the C library would cancel the thread.
static void *work(void *user_data) {
    job *own = user_data;
    CHECK(pthread_cancel(pthread_self()) == 0);
    own->store = open_set(own->directory, "store", "flush_mode", "sync");
    append_number(own->store, "t", 0, 0);
    pthread_testcancel();
    return nullptr;
}

int main(int argc, char **argv) {
    job own = {directory_argument(argc, argv), nullptr};
    pthread_t thread;
    void *result = nullptr;
    CHECK(pthread_create(&thread, nullptr, work, &own) == 0 && pthread_join(thread, &result) == 0);
    CHECK(result == PTHREAD_CANCELED);
    append_number(own.store, "t", 0, 1);
    CHECK(totals_of(own.store).messages == 2);
    close_store(own.store);
    return 0;
}
