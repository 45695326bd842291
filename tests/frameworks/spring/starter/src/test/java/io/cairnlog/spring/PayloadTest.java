package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import io.cairnlog.JobSet;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A listener gets what was appended, or does not run. */
class PayloadTest extends ApplicationCase {
  private static final List<String> ZONES =
      List.of("Europe/Berlin", "Europe/Paris", "America/New_York", "UTC", "Z", "+05:30");

  record Values(
      long number,
      double fraction,
      BigDecimal amount,
      String text,
      UUID id,
      Duration duration,
      Instant instant,
      LocalDateTime local,
      OffsetDateTime withOffset,
      List<ZonedDateTime> zoned,
      Map<ZonedDateTime, Integer> byTime,
      Optional<Mail> mail,
      Set<Long> ordered,
      Map<UUID, Float> byId) {}

  @JsonIgnoreProperties("removed")
  record Line(int amount) {
    public int getTwice() {
      return 2 * amount;
    }
  }

  @JsonIgnoreProperties(ignoreUnknown = true)
  record Note(@JsonFormat(pattern = "dd.MM.yyyy HH:mmXXX") ZonedDateTime time) {}

  record Refund(List<Line> lines, Note note) {}

  static class Shop {
    final BlockingQueue<Object> got = new LinkedBlockingQueue<>();

    @CairnListener(topic = "values")
    void take(Values values) {
      got.add(values);
    }

    @CairnListener(topic = "times")
    void plan(List<ZonedDateTime> times) {
      got.add(times);
    }

    @CairnListener(topic = "refunds", retryDelays = "1d")
    void refund(Refund refund) {
      got.add(refund);
    }
  }

  private final Random random = new Random(Long.getLong("seed", 1));

  private Values values() {
    Instant instant = Instant.ofEpochSecond(random.nextInt(0, 1 << 30), random.nextInt(1 << 29));
    Stream<ZonedDateTime> zoned =
        Stream.generate(() -> ZoneId.of(ZONES.get(random.nextInt(ZONES.size()))))
            .map(zone -> instant.plusSeconds(random.nextInt(2)).atZone(zone));
    int[] letters = random.ints(4, 0, 0x20000).filter(c -> c < 0xD800 || c > 0xDFFF).toArray();
    return new Values(
        random.nextLong(),
        Double.longBitsToDouble(random.nextLong()),
        BigDecimal.valueOf(random.nextLong(), random.nextInt(-3, 20)),
        new String(letters, 0, letters.length),
        new UUID(random.nextLong(), random.nextLong()),
        Duration.ofNanos(random.nextLong()),
        instant,
        LocalDateTime.ofInstant(instant, ZoneOffset.UTC),
        instant.atOffset(ZoneOffset.ofHours(random.nextInt(-12, 13))),
        zoned.limit(random.nextInt(5)).toList(),
        Map.of(instant.atZone(ZoneId.of(ZONES.get(random.nextInt(ZONES.size())))), 1),
        Optional.of(new Mail("ada")).filter(mail -> random.nextBoolean()),
        new LinkedHashSet<>(random.longs(5).boxed().toList()),
        Map.of(new UUID(1, random.nextLong()), random.nextFloat()));
  }

  @Test
  void aJobGetsWhatADirectCallGets() throws Exception {
    start(Shop.class, "cairnlog.options.flush-mode=async");
    for (int round = 0; round < 200; round++) {
      Values sent = values();
      jobs().append("values", sent);
      // The text also has the order of the set.
      assertThat(next(bean(Shop.class).got)).isEqualTo(sent).hasToString(sent.toString());
    }
    assertThatThrownBy(() -> jobs().append("values", "half of \uD83D"))
        .isInstanceOf(IllegalArgumentException.class);
  }

  @Test
  void thousandsOfTimesKeepTheirZones() throws Exception {
    start(Shop.class);
    List<ZonedDateTime> times =
        IntStream.range(0, 3000)
            .mapToObj(day -> Instant.EPOCH.plus(Duration.ofDays(20_000 + day)))
            .flatMap(day -> Stream.of("Europe/Berlin", "UTC").map(ZoneId::of).map(day::atZone))
            .toList();
    jobs().append("times", times);
    assertThat(next(bean(Shop.class).got)).isEqualTo(times);
  }

  @Test
  void anOrderlyListenerDoesNotPassAPayloadThatItCannotRead() {
    start(Shop.class, "cairnlog.listeners.refunds.options.order=orderly");
    jobs().append("refunds", "{\"lines\":\"of a newer version\"}");
    jobs().append("refunds", "{}");
    await(() -> hasRetry("refunds") || !bean(Shop.class).got.isEmpty());
    assertThat(bean(Shop.class).got).isEmpty();
    assertThat(backlog("refunds").dead()).isZero();
  }

  private boolean hasRetry(String topic) {
    return store().jobs(topic, topic, JobSet.RETRYING).iterator().hasNext();
  }

  @Test
  void theBodyHasNoZone() throws Exception {
    start(Shop.class);
    ZonedDateTime time = ZonedDateTime.parse("2030-01-02T09:00+01:00[Europe/Berlin]");
    Refund refund = new Refund(List.of(new Line(5)), new Note(time));
    jobs().append("refunds", refund);
    assertThat(next(bean(Shop.class).got)).isEqualTo(refund);
    assertThat(new String(bean(PayloadMapper.class).write(refund), "UTF-8"))
        .contains("\"twice\":10", "\"02.01.2030 09:00+01:00\"");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "{\"amount\":5,\"lines\":[{\"amount\":7}]}",
        "{\"lines\":[{\"amount\":7,\"currency\":\"EUR\"}]}"
      })
  void anUnknownFieldFailsTheAttempt(String body) {
    start(Shop.class);
    jobs().append("refunds", body);
    await(() -> backlog("refunds").scheduled() == 1 || !bean(Shop.class).got.isEmpty());
    assertThat(bean(Shop.class).got).isEmpty();
    assertThat(backlog("refunds").dead()).isZero();
  }

  @Test
  void aClassCanIgnoreFields() throws Exception {
    start(Shop.class);
    jobs().append("refunds", "{\"lines\":[{\"amount\":7,\"removed\":1}],\"note\":{\"new\":2}}");
    assertThat(next(bean(Shop.class).got))
        .isEqualTo(new Refund(List.of(new Line(7)), new Note(null)));
  }

  @Test
  void whatTheApplicationNamesForJacksonStays() throws Exception {
    start(
        Shop.class,
        "spring.jackson.deserialization.FAIL_ON_UNKNOWN_PROPERTIES=false",
        "spring.jackson.time-zone=Asia/Tokyo");
    jobs().append("refunds", "{\"new\":1,\"note\":{\"time\":\"02.01.2030 09:00+01:00\"}}");
    Refund refund = (Refund) next(bean(Shop.class).got);
    assertThat(refund.note().time().getHour()).isEqualTo(17);
  }
}
