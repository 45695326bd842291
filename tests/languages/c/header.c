// Uses each kind of macro of the header. This is C11, the oldest standard of the header.
#include "cairnlog.h"

int main(void) {
    const cairn_message empty = CAIRN_MESSAGE_INIT;
    const cairn_message order = CAIRN_MESSAGE("orders", "20 pears");
    const bool good = cairn_abi_check(CAIRN_ABI_VERSION) == CAIRN_STATUS_OK &&
                      empty.struct_size == sizeof empty && order.struct_size == sizeof order &&
                      order.topic.length == CAIRN_STR("orders").length &&
                      order.body.length == CAIRN_BYTES("20 pears").length;
    return good ? 0 : 1;
}
