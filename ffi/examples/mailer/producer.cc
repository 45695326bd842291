// Appends a job, and waits until it is on disk.
#include "cairnlog.hpp"

int main() {
    cairnlog::Store store("data", {{"preset", "jobs"}});
    store.append("mails", "ada@example.com"); // now it survives a crash of this program
    store.flush();                            // now it survives a power failure
    store.close();
}
