// The store that driver.c measures. Each other C file in this directory implements one.
#ifndef STORE_H
#define STORE_H

#include <stddef.h>
#include <stdint.h>

// Only cairnlog stores the topic, the tag, the key and the property.
struct message {
    // Unique and ascending.
    uint64_t number;
    const uint8_t *body;
    size_t size;
    const char *topic;
    bool has_key;
    bool has_tag_and_property;
};

// Opens or creates the store. Only cairnlog has options.
void store_open(const char *path, const char *options);

// Appends a message, from any thread. With `flushes`, all messages so far are then durable.
void store_append(const struct message *message, bool flushes);

void store_close();

// Prints the reason, and ends the program.
[[noreturn]] void fail(const char *reason);

#endif
