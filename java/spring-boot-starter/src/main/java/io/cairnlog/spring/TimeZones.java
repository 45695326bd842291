package io.cairnlog.spring;

import io.cairnlog.Message;
import io.cairnlog.MessageView;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Carries the zones of a payload's {@link ZonedDateTime}s, of which JSON has only the offsets. The
 * mappers call {@link #note} and {@link #restore} while an instance is open on their thread.
 *
 * <p>The property has one zone for all times, or a word {@code EPOCH_SECOND=ZONE} for each.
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
    List<ZoneId> zones = written.stream().map(ZonedDateTime::getZone).distinct().toList();
    if (zones.stream().allMatch(ZoneOffset.class::isInstance)) {
      return;
    }
    String each =
        written.stream()
            .map(time -> time.toEpochSecond() + "=" + time.getZone())
            .collect(Collectors.joining(" "));
    job.property(PROPERTY, zones.size() == 1 ? zones.get(0).getId() : each);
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
