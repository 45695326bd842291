/*
 * Appends the messages that its inputs describe, or prints the log. Arguments, input and output are
 * those of write.c.
 *
 * SPDX-License-Identifier: Apache-2.0
 */

import io.cairnlog.AppendResult;
import io.cairnlog.CairnStore;
import io.cairnlog.EncodedBatch;
import io.cairnlog.Message;
import io.cairnlog.MessageView;
import io.cairnlog.StoreClosedException;
import io.cairnlog.StoreOptions;
import io.cairnlog.StorePositions;
import java.io.BufferedOutputStream;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;

/** The program. */
public final class Write {
  private static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);
  private static CairnStore store;

  private Write() {}

  private static void say(String line) {
    try {
      OUT.write((line + "\n").getBytes(StandardCharsets.UTF_8));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Ends the process with an error. */
  private static void die(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  /** The fields that all messages of a batch share. */
  private static Message.Builder shared(String[] fields, String body) {
    return Message.builder(fields[4], body)
        .queueId(Integer.parseInt(fields[5]))
        .bornTime(Instant.ofEpochMilli(Long.parseLong(fields[11])))
        .waitStoreOk(fields[3].equals("1"));
  }

  private static Message message(String[] fields) {
    Message.Builder message = shared(fields, fields[12]).flag(Integer.parseInt(fields[10]));
    if (!fields[6].isEmpty()) {
      message.tag(fields[6]);
    }
    if (!fields[7].isEmpty()) {
      message.keys(fields[7]);
    }
    if (!fields[8].isEmpty()) {
      message.property(fields[8], fields[9]);
    }
    return message.build();
  }

  private static void show(String id, AppendResult placed) {
    long committed = -1;
    long durable = -1;
    try {
      StorePositions positions = store.positions();
      committed = positions.committedOffset();
      durable = positions.durableOffset();
    } catch (StoreClosedException e) {
      // A store that closes still completes the appends that have begun.
    }
    StringBuilder line = new StringBuilder(id);
    for (long number :
        new long[] {
          placed.physicalOffset(),
          placed.endOffset(),
          placed.queueOffset(),
          placed.messageCount(),
          placed.storeTimestampMs(),
          committed,
          durable
        }) {
      line.append('\t').append(number);
    }
    say(line.toString());
  }

  private static void append(List<String[]> lines) {
    String[] first = lines.get(0);
    List<Message> messages = new ArrayList<>();
    lines.forEach(fields -> messages.add(message(fields)));
    switch (first[1]) {
      case "flushed":
        AppendResult appended = store.append(messages.get(0));
        store.flush();
        show(first[0], appended);
        break;
      case "async":
        store
            .appendAsync(messages.get(0))
            .thenAccept(placed -> show(first[0], placed))
            .whenComplete(
                (done, failure) -> {
                  if (failure != null) {
                    die(failure);
                  }
                });
        break;
      case "many":
        List<AppendResult> results = store.appendAll(messages);
        for (int i = 0; i < results.size(); i++) {
          show(lines.get(i)[0], results.get(i));
        }
        break;
      case "batch":
        EncodedBatch batch = EncodedBatch.of(shared(first, "").build(), messages);
        show(first[0], store.appendBatch(batch));
        break;
      default:
        show(first[0], store.append(messages.get(0)));
    }
  }

  private static void appendInput(String path) {
    try (BufferedReader input = Files.newBufferedReader(Path.of(path))) {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        List<String[]> lines = new ArrayList<>();
        lines.add(line.split("\t", -1));
        while (lines.size() < Integer.parseInt(lines.get(0)[2])) {
          lines.add(input.readLine().split("\t", -1));
        }
        append(lines);
      }
    } catch (Throwable failure) {
      die(failure);
    }
  }

  private static void printLog() throws IOException {
    try (OutputStream out = new BufferedOutputStream(System.out, 1 << 16)) {
      for (MessageView message : store.scan()) {
        out.write(message.body());
        out.write('\n');
      }
    }
  }

  /**
   * Runs the program.
   *
   * @param arguments the arguments that write.c describes
   * @throws Exception when the store cannot be opened, read or closed
   */
  public static void main(String[] arguments) throws Exception {
    StoreOptions.Builder options = StoreOptions.builder();
    List<Thread> threads = new ArrayList<>();
    for (String argument : List.of(arguments).subList(1, arguments.length)) {
      if (argument.contains("=")) {
        String[] option = argument.split("=", 2);
        options.set(option[0], option[1]);
      } else {
        threads.add(new Thread(() -> appendInput(argument)));
      }
    }
    Path directory = Path.of(arguments[0]);
    if (threads.isEmpty()) {
      store = CairnStore.open(directory, options.build());
      printLog();
      store.close();
      return;
    }
    say("opening");
    store = CairnStore.open(directory, options.build());
    say("open");
    threads.forEach(Thread::start);
    for (Thread thread : threads) {
      thread.join();
    }
    say("closing");
    store.close();
    say("closed");
  }
}
