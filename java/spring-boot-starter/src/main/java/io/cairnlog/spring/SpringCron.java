package io.cairnlog.spring;

import java.time.DayOfWeek;
import java.time.LocalDateTime;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.springframework.scheduling.support.CronExpression;

/**
 * Translates Spring's cron expressions for the store, which refuses the day fields on which Spring
 * and Quartz do not agree, and counts steps as Vixie cron does.
 */
final class SpringCron {
  private static final int FIELDS = 6;
  private static final int DAY_OF_MONTH = 3;
  private static final int DAY_OF_WEEK = 5;

  /** The last or the n-th such weekday of a month, as in {@code 5L} and {@code 5#2}. */
  private static final Pattern ONCE_A_MONTH = Pattern.compile("(.+)(L|#\\d+)");

  /** The week begins on Monday in Spring, and on Sunday in the store. These forms depend on it. */
  private static final Pattern DEPENDS_ON_WEEK = Pattern.compile("(?i)/|SUN-SUN");

  private SpringCron() {}

  /** Returns empty if the schedule is no expression of Spring with six fields. */
  static Optional<String> translate(String schedule) {
    String[] fields = schedule.strip().toUpperCase(Locale.ROOT).split("\\s+");
    if (fields.length != FIELDS || !CronExpression.isValidExpression(String.join(" ", fields))) {
      return Optional.empty();
    }
    if (!isEveryDay(fields[DAY_OF_WEEK])) {
      String names =
          Arrays.stream(fields[DAY_OF_WEEK].split(","))
              .map(SpringCron::withNames)
              .collect(Collectors.joining(","));
      // In Spring, a day must match both fields. A star or a plus sign tells the store so.
      boolean hasStar = isEveryDay(fields[DAY_OF_MONTH].substring(0, 1));
      fields[DAY_OF_WEEK] = hasStar ? names : "+" + names;
    }
    return Optional.of(String.join(" ", fields));
  }

  /** Translates only a schedule that the store could accept with other days than Spring. */
  static String translateIfDaysDiffer(String schedule) {
    String[] fields = schedule.strip().split("\\s+");
    boolean differs =
        fields.length == FIELDS && DEPENDS_ON_WEEK.matcher(fields[DAY_OF_WEEK]).find();
    return differs ? translate(schedule).orElse(schedule) : schedule;
  }

  private static boolean isEveryDay(String field) {
    return field.equals("*") || field.equals("?");
  }

  private static String withNames(String weekdays) {
    Matcher monthly = ONCE_A_MONTH.matcher(weekdays);
    if (monthly.matches()) {
      return withNames(monthly.group(1)) + monthly.group(2);
    }
    // Spring says which days its ranges and steps mean.
    CronExpression expression = CronExpression.parse("0 0 0 * * " + weekdays);
    Set<DayOfWeek> days = EnumSet.noneOf(DayOfWeek.class);
    LocalDateTime run = expression.next(LocalDateTime.of(2000, 1, 1, 0, 0));
    while (run != null && days.add(run.getDayOfWeek())) {
      run = expression.next(run);
    }
    return days.stream().map(day -> day.name().substring(0, 3)).collect(Collectors.joining(","));
  }
}
