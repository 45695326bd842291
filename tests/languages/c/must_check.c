// This must not compile with -Werror, because it ignores the returned status.
#include "cairnlog.h"

int main() {
    cairn_store_flush(nullptr, nullptr);
    return 0;
}
