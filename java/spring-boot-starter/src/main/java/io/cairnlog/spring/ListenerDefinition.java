package io.cairnlog.spring;

import io.cairnlog.ConsumerOptions;
import io.cairnlog.spring.CairnlogProperties.OneListener;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.UnaryOperator;
import org.springframework.core.env.Environment;
import org.springframework.util.Assert;

/**
 * A listener with its settings, from the annotation and the properties.
 *
 * @param isEnabledById whether it is on, if {@code cairnlog.listener.enabled} is left aside
 * @param optionValues the options of its consumer, by the engine's names
 */
record ListenerDefinition(
    ListenerMethod method,
    String id,
    String topic,
    String group,
    boolean isEnabled,
    boolean isEnabledById,
    int threads,
    Map<String, String> optionValues) {

  private static final int MAX_THREADS = 1024;

  static List<ListenerDefinition> ofAll(
      List<ListenerMethod> methods, CairnlogProperties properties, Environment environment) {
    List<ListenerDefinition> all = new ArrayList<>();
    for (ListenerMethod method : methods) {
      ListenerDefinition next;
      try {
        next = of(method, properties, environment::resolveRequiredPlaceholders);
      } catch (RuntimeException failure) {
        throw illegal(method, failure);
      }
      all.forEach(next::checkDiffersFrom);
      all.add(next);
    }
    List<String> ids = all.stream().map(ListenerDefinition::id).toList();
    for (String id : properties.listeners().keySet()) {
      Assert.state(
          ids.stream().anyMatch(one -> isSameId(one, id)),
          () -> "cairnlog.listeners." + id + " names no listener; the ids are " + ids);
    }
    return List.copyOf(all);
  }

  static IllegalStateException illegal(ListenerMethod method, RuntimeException cause) {
    return new IllegalStateException(
        "the listener " + method + " cannot start: " + cause.getMessage(), cause);
  }

  private static ListenerDefinition of(
      ListenerMethod method, CairnlogProperties properties, UnaryOperator<String> resolve) {
    CairnListener annotation = method.listener();
    String topic = resolve.apply(annotation.topic());
    String group = orElse(resolve.apply(annotation.group()), topic);
    String id = orElse(resolve.apply(annotation.id()), topic);
    OneListener own =
        properties.listeners().entrySet().stream()
            .filter(entry -> isSameId(entry.getKey(), id))
            .map(Map.Entry::getValue)
            .findFirst()
            .orElse(new OneListener(true, null, Map.of()));

    String threads = orElse(resolve.apply(annotation.threads()), properties.listener().threads());
    threads = own.threads() == null ? threads.strip() : own.threads().toString();
    int count = threads.matches("\\d{1,4}") ? Integer.parseInt(threads) : 0;
    Assert.isTrue(
        count >= 1 && count <= MAX_THREADS,
        "threads must be from 1 to " + MAX_THREADS + ", but is " + threads);

    Map<String, String> annotated = new LinkedHashMap<>();
    annotated.put("max_reconsume_times", resolve.apply(annotation.retries()));
    annotated.put("retry_delays", resolve.apply(String.join(",", annotation.retryDelays())));
    annotated.put("consume_timeout_ms", resolve.apply(annotation.timeout()));
    annotated.values().removeIf(String::isEmpty);
    Map<String, String> options = new LinkedHashMap<>();
    for (Map<String, String> layer :
        List.of(properties.listener().options(), annotated, own.options())) {
      options.putAll(CairnlogProperties.withEngineNames(layer));
    }
    boolean isEnabled = properties.listener().enabled() && own.enabled();
    return new ListenerDefinition(
        method, id, topic, group, isEnabled, own.enabled(), count, options);
  }

  ConsumerOptions options() {
    return optionsBuilder().build();
  }

  ConsumerOptions optionsToReplace(String oldGroup) {
    return optionsBuilder().continues("").replaces(oldGroup).build();
  }

  ConsumerOptions optionsToContinue(String oldGroup) {
    return optionsBuilder().replaces("").continues(oldGroup).build();
  }

  private ConsumerOptions.Builder optionsBuilder() {
    ConsumerOptions.Builder options = ConsumerOptions.builder(group).subscribe(topic);
    // The starter asks for interrupts, which must not give a timeout to a listener without one.
    options.set("consume_timeout_ms", "");
    optionValues.forEach(options::set);
    return options;
  }

  boolean isBroadcasting() {
    return "broadcasting".equalsIgnoreCase(optionValues.get("mode"));
  }

  boolean isOrderly() {
    return "orderly".equalsIgnoreCase(optionValues.getOrDefault("order", "").strip());
  }

  /** Returns whether its options say where in the log a new group begins. */
  boolean namesItsStart() {
    return optionValues.containsKey("start_from") || isBroadcasting();
  }

  /** Returns its option {@code replaces}, or null. */
  String replacedGroup() {
    return optionValues.get("replaces");
  }

  /** Returns its option {@code continues}, or null. */
  String continuedGroup() {
    return optionValues.get("continues");
  }

  private static String orElse(String text, Object fallback) {
    return text.isEmpty() ? fallback.toString() : text;
  }

  /** The name of an environment variable has neither the case nor the dashes of an id. */
  private static boolean isSameId(String one, String other) {
    UnaryOperator<String> plain = id -> id.replaceAll("[-_]", "").toLowerCase(Locale.ROOT);
    return plain.apply(one).equals(plain.apply(other));
  }

  private void checkDiffersFrom(ListenerDefinition other) {
    String both = "the listeners " + other.method + " and " + method;
    boolean hasSeries = method.recurring() != null || other.method.recurring() != null;
    Assert.state(
        !topic.equals(other.topic) || !hasSeries,
        both + " would each get the runs in the topic " + topic + ": give one another topic");
    Assert.state(
        !topic.equals(other.topic) || !group.equals(other.group),
        both + " would share the jobs of the topic " + topic + ": give one another group");
    Assert.state(!isSameId(id, other.id), both + " have the id " + id + ": give one another id");
  }
}
