package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Few and short ASCII texts take faster ways than others, with the same results. */
class FieldsTest extends StoreTestCase {
  private static final List<String> TEXTS =
      List.of(
          "a",
          "\u007F",
          "\u0080",
          "gr\u00FCn",
          "\u0141",
          "a\uD83C\uDF50",
          "x".repeat(32),
          "x".repeat(33),
          "x".repeat(31) + "\u20AC",
          "x".repeat(600));

  /** Appends a message in each way, and returns what a scan has for each. */
  private static List<MessageView> appendInEachWay(CairnStore store, Message message) {
    long from = store.append(message).physicalOffset();
    store.appendAll(List.of(message));
    store.appendBatch(EncodedBatch.of(List.of(message)));
    store.appendPacked(List.of(message), Compression.NONE);
    List<MessageView> read = store.scan(from).stream().toList();
    assertEquals(4, read.size());
    return read;
  }

  @Test
  void eachTextComesBack() {
    try (CairnStore store = openSmall()) {
      for (String text : TEXTS) {
        Message.Builder builder = Message.builder(TOPIC, "x").tag(text).keys(text);
        for (MessageView read : appendInEachWay(store, builder.property(text, text).build())) {
          assertEquals(Optional.of(text), read.tag());
          assertEquals(List.of(text), read.keys());
          assertEquals(Optional.of(text), read.property(text));
          assertEquals(text, read.properties().get(text));
        }
      }
    }
  }

  @Test
  void oddTextsAreRefused() {
    for (String text : List.of("\uD83C", "x".repeat(40) + "\uDF50")) {
      refused(Status.INVALID_ARGUMENT, Message.builder(TOPIC, "x").tag(text)::build);
      refused(Status.INVALID_ARGUMENT, Message.builder(TOPIC, "x").keys(text)::build);
      refused(Status.INVALID_ARGUMENT, Message.builder(TOPIC, "x").property("a", text)::build);
    }
    assertThrows(NullPointerException.class, () -> Message.builder(TOPIC, "x").keys("a", null));
    assertThrows(NullPointerException.class, () -> Message.builder(TOPIC, (byte[]) null));
    try (CairnStore store = openSmall()) {
      Message.Builder builder = Message.builder(TOPIC, "x");
      refused(Status.PROPERTIES_ILLEGAL, () -> store.append(builder.property("a", "").build()));
      Message large = builder.property("a", "x".repeat(2 << 20)).build();
      refused(Status.PROPERTIES_TOO_LARGE, () -> store.append(large));
    }
  }

  @Test
  void anyNumberOfPropertiesKeepsItsOrderAndItsLastValues() {
    try (CairnStore store = openSmall()) {
      for (int count = 0; count < 40; count++) {
        Message.Builder builder = Message.builder(TOPIC, "x");
        Map<String, String> expected = new LinkedHashMap<>();
        for (int number = 0; number < count; number++) {
          for (String name : List.of("p" + number, "p" + number / 2)) {
            builder.property(name, "v" + number);
            expected.put(name, "v" + number);
          }
        }
        List<String> keys = IntStream.range(0, count).mapToObj(it -> "k" + it).toList();
        for (MessageView read : appendInEachWay(store, builder.keys(keys).build())) {
          assertEquals(keys, read.keys());
          List<Map.Entry<String, String>> found = new ArrayList<>(read.properties().entrySet());
          found.removeIf(pair -> !pair.getKey().startsWith("p"));
          assertEquals(List.copyOf(expected.entrySet()), found);
        }
      }
    }
  }

  @Test
  void aMessageKeepsItsFieldsIfItsBuilderOrItsKeysChange() {
    String[] keys = {"a", "b", "c"};
    Message.Builder builder = Message.builder(TOPIC, "x").keys(keys).property("p", "1");
    keys[0] = "changed";
    Message first = builder.build();
    builder.property("p", "2").build();
    try (CairnStore store = openSmall()) {
      MessageView read = store.scan(store.append(first).physicalOffset()).next();
      assertEquals(List.of("a", "b", "c"), read.keys());
      assertEquals(Optional.of("1"), read.property("p"));
      assertEquals(Optional.empty(), read.property(null));
    }
  }

  @ParameterizedTest
  @EnumSource
  void eachKindOfBufferIsABodyInEachWay(Body body) {
    try (CairnStore store = openSmall()) {
      Message message = Message.builder(TOPIC, body.make()).flag(-2).build();
      for (MessageView read : appendInEachWay(store, message)) {
        assertEquals(Body.TEXT + -2, read.text() + read.flag());
      }
    }
  }

  /** Another producer can store properties that an append refuses. */
  @Test
  void aSearchFindsWhatTheMapHas() {
    String crc = "__CRC32#\u00010123456789\u0002";
    String[] parts = {"a", "ab", "b", "\u00FC", "12345678", "\u0001", "\u0001", "\u0002", crc};
    List<String> names = List.of("a", "ab", "b", "", "\u00FC", "a\u0001b", "12345678", "__CRC32#");
    Random random = new Random(1);
    for (int round = 0; round < 20_000; round++) {
      StringBuilder text = new StringBuilder();
      random.ints(round % 14, 0, parts.length).forEach(index -> text.append(parts[index]));
      byte[] encoded = text.toString().getBytes(UTF_8);
      ByteBuffer record = ByteBuffer.allocate(Short.BYTES + encoded.length + round % 9);
      record.putShort((short) encoded.length).put(encoded);
      // The next record can begin with anything.
      while (record.hasRemaining()) {
        record.put((byte) random.nextInt(4));
      }
      Map<String, String> expected = pairsOf(text.toString(), crc);
      assertEquals(expected, StoredProperties.all(record.array(), Short.BYTES));
      for (String name : names) {
        if (StoredProperties.isSearchable(record.array(), Short.BYTES, name)) {
          String found = StoredProperties.search(record.array(), Short.BYTES, name);
          assertEquals(expected.get(name), found, text.toString());
        }
      }
    }
    assertNull(StoredProperties.search(new byte[Short.BYTES], Short.BYTES, "a"));
  }

  private static Map<String, String> pairsOf(String text, String crc) {
    boolean hasCrc = text.equals(crc) || text.endsWith("\u0002" + crc);
    Map<String, String> pairs = new LinkedHashMap<>();
    String covered = hasCrc ? text.substring(0, text.length() - crc.length()) : text;
    for (String pair : covered.split("\u0002")) {
      String[] halves = pair.split("\u0001", 2);
      if (halves.length == 2 && !halves[0].isEmpty() && !halves[1].isEmpty()) {
        pairs.put(halves[0], halves[1]);
      }
    }
    return pairs;
  }
}
