package io.cairnlog.spring;

import static java.util.stream.Collectors.counting;
import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.joining;
import static java.util.stream.Collectors.toSet;

import io.cairnlog.Message;
import io.cairnlog.MessageView;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;

/**
 * Carries the zones of a payload's {@link ZonedDateTime}s, of which JSON has only the offsets. The
 * mappers call {@link #note} and {@link #restore} while an instance is open on their thread.
 *
 * <p>The property has words {@code EPOCH_SECOND=ZONE}, each for one time, and then words {@code
 * ZONE}, for any time. A time gets the first zone that has its offset.
 */
final class TimeZones implements AutoCloseable {
  private static final String PROPERTY = "spring_zones";
  private static final ThreadLocal<TimeZones> OPEN = new ThreadLocal<>();

  private final List<ZonedDateTime> written = new ArrayList<>();
  private final List<String> unread = new ArrayList<>();

  /** A getter of a payload can append another one. */
  private final TimeZones outer = OPEN.get();

  private TimeZones() {}

  static TimeZones open() {
    TimeZones zones = new TimeZones();
    OPEN.set(zones);
    return zones;
  }

  static ZonedDateTime note(ZonedDateTime time) {
    TimeZones zones = OPEN.get();
    if (zones != null) {
      zones.written.add(time);
    }
    return time;
  }

  void writeTo(Message.Builder job) {
    Map<ZoneId, Long> counts =
        written.stream()
            .collect(groupingBy(ZonedDateTime::getZone, LinkedHashMap::new, counting()));
    if (counts.keySet().stream().allMatch(ZoneOffset.class::isInstance)) {
      return;
    }
    List<ZoneId> zones = new ArrayList<>(counts.keySet());
    zones.sort(Comparator.comparing(counts::get).reversed());
    Set<Long> ambiguous =
        written.stream()
            .filter(time -> !isFirstWithItsOffset(time, zones))
            .map(ZonedDateTime::toEpochSecond)
            .collect(toSet());
    Stream<String> exceptions =
        written.stream()
            .filter(time -> ambiguous.contains(time.toEpochSecond()))
            .map(time -> time.toEpochSecond() + "=" + time.getZone());
    Stream<String> words = Stream.concat(exceptions, zones.stream().map(ZoneId::getId));
    job.property(PROPERTY, words.collect(joining(" ")));
  }

  private static boolean isFirstWithItsOffset(ZonedDateTime time, List<ZoneId> zones) {
    return zones.subList(0, zones.indexOf(time.getZone())).stream()
        .noneMatch(zone -> time.withZoneSameInstant(zone).getOffset().equals(time.getOffset()));
  }

  void readFrom(MessageView job) {
    job.property(PROPERTY).ifPresent(words -> unread.addAll(List.of(words.split(" "))));
  }

  static ZonedDateTime restore(ZonedDateTime time) {
    TimeZones zones = OPEN.get();
    List<String> words = zones == null ? List.of() : zones.unread;
    for (String word : words) {
      int zoneAt = word.indexOf('=') + 1;
      if (zoneAt > 0 && !word.startsWith(time.toEpochSecond() + "=")) {
        continue;
      }
      ZonedDateTime zoned = time.withZoneSameInstant(ZoneId.of(word.substring(zoneAt)));
      // With another offset, the application's mapper has chosen the zone.
      if (zoned.getOffset().equals(time.getOffset())) {
        if (zoneAt > 0) {
          words.remove(word);
        }
        return zoned;
      }
    }
    return time;
  }

  @Override
  public void close() {
    OPEN.set(outer);
  }
}
