// Leaves behind what its argument names, and ends with success. The leak test must find it.
//
//     leaker thread|descriptor|mapping|memory|object|directory|shortly|sanitizer|failing|
//            fork|nothing
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

constexpr int BYTES = 100000;
constexpr int FORKS = 50;
constexpr int MAX_SECONDS = 120;

static void *volatile object;
static atomic_bool is_over;

static const char *below_temporary(char *path, size_t size, const char *name) {
    const char *directory = getenv("TMPDIR");
    if (!directory || (size_t)snprintf(path, size, "%s/%s", directory, name) >= size) abort();
    return path;
}

static int open_file() {
    char path[4096];
    int file = open(below_temporary(path, sizeof path, "log"), O_CREAT | O_RDWR, 0600);
    if (file < 0 || ftruncate(file, BYTES) != 0) abort();
    // Otherwise the file would count as left in the directory.
    unlink(path);
    return file;
}

static void *map(int file) {
    int flags = file < 0 ? MAP_PRIVATE | MAP_ANONYMOUS : MAP_SHARED;
    void *mapped = mmap(nullptr, BYTES, PROT_READ | PROT_WRITE, flags, file, 0);
    if (mapped == MAP_FAILED) abort();
    return mapped;
}

static void *sleep_ms(void *milliseconds) {
    usleep(1000 * (useconds_t)(size_t)milliseconds);
    return nullptr;
}

static void start_thread(size_t milliseconds) {
    pthread_t thread;
    if (pthread_create(&thread, nullptr, sleep_ms, (void *)milliseconds) != 0) abort();
    pthread_detach(thread);
}

static void *keep_mapping(void *unused) {
    while (!is_over) munmap(map(-1), BYTES);
    return unused;
}

// Each child maps memory, although another thread may have been in that call during the fork.
static void fork_while_mapping() {
    pthread_t thread;
    if (pthread_create(&thread, nullptr, keep_mapping, nullptr) != 0) abort();
    for (int left = FORKS; left > 0; left--) {
        pid_t child = fork();
        if (child == 0) {
            alarm(MAX_SECONDS);
            map(-1);
            _exit(0);
        }
        int status = 0;
        if (child < 0 || waitpid(child, &status, 0) != child || status != 0) abort();
    }
    is_over = true;
    pthread_join(thread, nullptr);
}

#ifdef __linux__
// It is null unless LeakSanitizer is loaded.
[[gnu::weak]] void __lsan_disable();
#else
// The linker of macOS refuses a weak symbol that no library defines.
static void (*__lsan_disable)(void);
#endif

int main(int argc, char **argv) {
    const char *what = argc == 2 ? argv[1] : "";
    char path[4096];
    int file = open_file();
    void *mapped = map(file), *memory = map(-1);
    if (strcmp(what, "descriptor") != 0) close(file);
    if (strcmp(what, "mapping") != 0) munmap(mapped, BYTES);
    if (strcmp(what, "memory") != 0) munmap(memory, BYTES);
    if (strcmp(what, "directory") == 0 && mkdir(below_temporary(path, sizeof path, "store"), 0700))
        abort();
    // Only the last object still has a pointer to it. Their number does not matter.
    for (int left = 10; left > 0 && strcmp(what, "object") == 0; left--) object = malloc(BYTES);
    if (strcmp(what, "thread") == 0) start_thread(600000);
    if (strcmp(what, "shortly") == 0) start_thread(100);
    if (strcmp(what, "fork") == 0) fork_while_mapping();
    // Plays a crash of LeakSanitizer. A real one needs hundreds of threads, and luck.
    if (strcmp(what, "sanitizer") == 0 && __lsan_disable) {
        puts("#0 in __sanitizer::ThreadRegistry::GetThreadLocked(unsigned int)");
        return 23;
    }
    if (strcmp(what, "failing") == 0) {
        start_thread(600000);
        return 1;
    }
    return 0;
}
