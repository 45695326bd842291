// A library for LD_PRELOAD. A process can start as many threads as ALLOWED_THREADS says, and no
// more. At the first refusal, the library creates the file that REFUSED_THREAD names.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

static atomic_int asked;

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *),
                   void *argument) {
    if (atomic_fetch_add(&asked, 1) >= atoi(getenv("ALLOWED_THREADS"))) {
        close(open(getenv("REFUSED_THREAD"), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
        return EAGAIN;
    }
    typeof(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    return create(thread, attributes, run, argument);
}
