// Ends the program if a call failed.
#include <stdio.h>
#include <stdlib.h>

#include "cairnlog.h"

static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}
