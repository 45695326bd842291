import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.Filter;
import io.cairnlog.FollowerInfo;
import io.cairnlog.LogScan;
import io.cairnlog.Message;
import io.cairnlog.MessageTail;
import io.cairnlog.MessageView;
import io.cairnlog.ReadableStore;
import io.cairnlog.ScanOptions;
import io.cairnlog.StoreOptions;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Runs the tails of test_tails.py. The arguments are platform or virtual, and the options. */
public final class Tail {
  private final List<String> options;
  private final Deque<Runnable> ends = new ArrayDeque<>();
  private Path path;
  private ReadableStore store;
  private ReadableStore readable;
  private String bookmark;
  private MessageTail tail;
  private LogScan scan;

  private Tail(List<String> options) {
    this.options = options;
  }

  public static void main(String[] arguments) throws InterruptedException {
    Tail table = new Tail(List.of(arguments).subList(1, arguments.length));
    Thread.Builder kind = arguments[0].equals("virtual") ? Thread.ofVirtual() : Thread.ofPlatform();
    kind.start(table::run).join();
  }

  private void run() {
    try (Scanner input = new Scanner(System.in, StandardCharsets.UTF_8)) {
      while (input.hasNext()) {
        try {
          System.out.println(take(input.next(), input.next(), input.next()));
        } catch (CairnException failure) {
          System.out.println("error " + failure.status());
        }
      }
    }
  }

  private String take(String verb, String first, String second) {
    switch (verb) {
      case "open", "client", "reader", "beside" -> open(verb, Path.of(first));
      case "queue", "topic", "scan", "named" -> begin(verb, first);
      case "mark" -> bookmark = scan == null ? tail.bookmark() : scan.bookmark();
      case "names" -> {
        return names();
      }
      case "next" -> {
        return next(Integer.parseInt(first), Duration.ofMillis(Long.parseLong(second)));
      }
      case "commit" -> scan.commit();
      case "append" -> append(first, Integer.parseInt(second));
      case "flush" -> writer().flush();
      case "durable" -> {
        return writer().positions().durableOffset() == store.maxOffset() ? "yes" : "no";
      }
      case "remove" -> writer().removeBefore(store.maxOffset());
      case "close" -> store.close();
      case "later" -> {
        var soon = CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS);
        ends.push(CompletableFuture.runAsync(() -> later(first), soon)::join);
      }
      default -> {
        while (!ends.isEmpty()) {
          ends.pop().run();
        }
        closeTail();
      }
    }
    return "ok";
  }

  private CairnStore openStore(boolean isShared) {
    StoreOptions.Builder builder = StoreOptions.builder().shared(isShared);
    options.forEach(option -> builder.set(option.split("=")[0], option.split("=")[1]));
    return CairnStore.open(path, builder.build());
  }

  private void open(String verb, Path directory) {
    path = directory;
    if (verb.equals("client")) {
      ends.push(openStore(true)::close);
    }
    store = verb.equals("reader") ? CairnStore.openReader(path) : openStore(verb.equals("client"));
    ends.push(store::close);
    readable = verb.equals("beside") ? CairnStore.openReader(path) : store;
    ends.push(readable::close);
  }

  private CairnStore writer() {
    return (CairnStore) store;
  }

  private void append(String topic, int bytes) {
    writer().append(Message.builder(topic, new byte[bytes]).build());
  }

  private void later(String what) {
    switch (what) {
      case "append" -> append("t", 1);
      case "close" -> store.close();
      default -> openStore(false).close();
    }
  }

  private void begin(String kind, String start) {
    closeTail();
    String saved = start.equals("mark") ? bookmark : null;
    ScanOptions wanted =
        ScanOptions.defaults().topic(start.equals("other") ? start : "t").bookmark(saved);
    if (start.equals("end")) {
      wanted = wanted.initialOffset(store.maxOffset());
    }
    switch (kind) {
      case "queue" -> tail = readable.tail("t", 0, Long.parseLong(start), Filter.all());
      case "topic" -> tail = readable.follow("t", saved, Filter.all());
      case "scan" -> scan = readable.scan(wanted);
      default -> scan = readable.scan(wanted.name("uplink"));
    }
  }

  private String names() {
    FollowerInfo first = readable.followers().getFirst();
    if (!store.metrics().followerLagBytes().equals(Map.of(first.name(), first.lagBytes()))) {
      return "the metric has another lag";
    }
    String lags = first.lagBytes() > 0 ? " lags" : "";
    return first.name() + " " + first.selection().orElseThrow() + lags;
  }

  private void closeTail() {
    if (tail != null) {
      tail.close();
    }
    if (scan != null) {
      scan.close();
    }
    tail = null;
    scan = null;
  }

  private String next(int max, Duration limit) {
    StringBuilder answer = new StringBuilder("got");
    for (MessageView message : scan == null ? tail.next(max, limit) : scan.next(max, limit)) {
      answer.append(' ').append(message.queueOffset());
    }
    return answer.toString();
  }
}
