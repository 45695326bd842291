package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.cairnlog.Message;
import io.cairnlog.SeriesInfo;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.List;
import java.util.Locale;
import java.util.Random;
import java.util.function.IntFunction;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.scheduling.support.CronExpression;

/** Compares random expressions with Spring. The property {@code seed} chooses others. */
class CronTest extends ApplicationCase {
  private static final int EXPRESSIONS = Integer.getInteger("expressions", 150);
  private static final int RUNS = 10;
  private static final String[] WEEKDAYS = "SUN MON TUE WED THU FRI SAT SUN".split(" ");
  private static final String[] MONTHS =
      "- JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC".split(" ");

  private final Random random = new Random(Long.getLong("seed", 1));

  private String anyOf(String... choices) {
    return choices[random.nextInt(choices.length)];
  }

  private String listOf(Supplier<String> part) {
    return Stream.generate(part).limit(random.nextInt(1, 3)).collect(Collectors.joining(","));
  }

  private String range(int first, int last, IntFunction<String> text) {
    String one = text.apply(random.nextInt(first, last + 1));
    String range = one + "-" + text.apply(random.nextInt(first, last + 1));
    String step = "/" + random.nextInt(1, 9);
    return anyOf(one, one, range, range, range + step, one + step, "*" + step, "*");
  }

  /** Spring leaves runs out, or repeats them, if a greater number leads out of the month. */
  private String day() {
    String plain = range(1, 31, Integer::toString);
    String nearest = random.nextInt(1, 28) + "W";
    return anyOf(plain, plain, plain, "L", "L-" + random.nextInt(1, 28), "LW", nearest);
  }

  private String weekday() {
    boolean hasNames = random.nextBoolean();
    IntFunction<String> text = day -> hasNames ? WEEKDAYS[day] : Integer.toString(day);
    String plain = range(0, 7, text);
    String one = text.apply(random.nextInt(8));
    return anyOf(plain, plain, plain, one + "L", one + "#" + random.nextInt(1, 6));
  }

  private String expression() {
    String months = listOf(() -> range(1, 12, month -> anyOf(MONTHS[month], "" + month)));
    String text =
        String.join(
            " ",
            "0 30 9",
            anyOf("*", "?", listOf(this::day), listOf(this::day)),
            anyOf("*", "*", months),
            anyOf("*", "?", listOf(this::weekday), listOf(this::weekday)));
    return anyOf(text, text.toLowerCase(Locale.ROOT));
  }

  @Test
  void aSeriesHasTheTimesOfSpring() {
    start(List.of());
    Stream.concat(
            Stream.of("@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight"),
            Stream.generate(this::expression).filter(CronExpression::isValidExpression))
        .filter(schedule -> CronExpression.parse(schedule).next(now()) != null)
        .limit(EXPRESSIONS)
        .forEach(this::compare);
  }

  private static ZonedDateTime now() {
    return ZonedDateTime.now(ZoneOffset.UTC);
  }

  private void compare(String schedule) {
    CronExpression spring = CronExpression.parse(schedule);
    RecurringJobs.schedule(store(), schedule, ZoneOffset.UTC, "key", Message.of("reports", "{}"));
    // The first run can become due during the test.
    skipRun();
    ZonedDateTime last = skipRun();
    for (int run = 0; run < RUNS && spring.next(last) != null; run++) {
      ZonedDateTime next = skipRun();
      assertThat(next).as("%s after %s", schedule, last).isEqualTo(spring.next(last));
      last = next;
    }
    store().cancel("reports", "key");
  }

  /** Returns the time of the skipped run. */
  private ZonedDateTime skipRun() {
    SeriesInfo series = store().series().get(0);
    store().skipRun(series.id());
    return series.nextRun().atZone(ZoneOffset.UTC);
  }
}
