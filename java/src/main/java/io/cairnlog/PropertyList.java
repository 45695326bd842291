package io.cairnlog;

import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;

/**
 * The properties of a message that is being built, in the order in which they were first set. Most
 * messages have so few that a map would cost more than their append.
 */
final class PropertyList {
  /** With more properties, a name is looked up in {@link #indexes}. */
  private static final int MAX_SEARCHED = 16;

  private static final String[] NONE = {};

  /** Each name, and then its value. */
  private String[] texts = NONE;

  private int size;
  private @Nullable Map<String, Integer> indexes;

  /** Adds a property, or replaces its value. */
  void put(String name, String value) {
    int index = indexOf(name);
    if (index == size) {
      if (2 * size == texts.length) {
        grow();
      }
      texts[2 * size++] = name;
    }
    texts[2 * index + 1] = value;
  }

  private void grow() {
    texts = size == 0 ? new String[8] : Arrays.copyOf(texts, 2 * texts.length);
  }

  /** Returns the index of a name, which for a new one is the size. */
  private int indexOf(String name) {
    if (size > MAX_SEARCHED) {
      return indexes().computeIfAbsent(name, absent -> size);
    }
    int index = 0;
    while (index < size && !texts[2 * index].equals(name)) {
      index++;
    }
    return index;
  }

  private Map<String, Integer> indexes() {
    if (indexes == null) {
      indexes = new HashMap<>();
      for (int index = 0; index < size; index++) {
        indexes.put(texts[2 * index], index);
      }
    }
    return indexes;
  }

  /** Returns how many bytes {@link #write} writes, if all texts are ASCII. */
  long minBytes() {
    long bytes = Integer.BYTES;
    for (int index = 0; index < 2 * size; index++) {
      bytes += Wire.minBytes(texts[index]);
    }
    return bytes;
  }

  void write(Wire.Writer to) {
    to.putInt(size);
    for (int index = 0; index < 2 * size; index++) {
      to.putText(texts[index]);
    }
  }
}
