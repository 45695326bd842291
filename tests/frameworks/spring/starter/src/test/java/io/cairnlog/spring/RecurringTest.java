package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.cairnlog.Message;
import io.cairnlog.SeriesInfo;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.scheduling.support.CronExpression;

/** Which process stores and ends a series. */
class RecurringTest extends ApplicationCase {
  private static final String KEY = "spring:shop";

  static class Reports {
    final BlockingQueue<String> runs = new LinkedBlockingQueue<>();

    @CairnRecurring(schedule = "${schedule:PT24H}", zone = "${zone:}")
    @CairnListener(topic = "${topic:reports}", id = "reports")
    void report() {
      runs.add("run");
    }
  }

  /** With a further series. */
  static class ReportsAndBackups extends Reports {
    @CairnRecurring(schedule = "PT24H")
    @CairnListener(topic = "backups")
    void backUp() {}
  }

  /** The same as {@link Reports}, after the annotation was removed. */
  static class Former {
    @CairnListener(topic = "former")
    void report() {}
  }

  private List<SeriesInfo> seriesAfter(Class<?> beans, String... properties) {
    if (context != null) {
      context.close();
    }
    start(beans, properties);
    return store().series();
  }

  @Test
  void aSeriesRunsAndARestartKeepsItsNextTime() throws Exception {
    SeriesInfo first = seriesAfter(Reports.class).get(0);
    assertThat(first.key()).isEqualTo(KEY);
    assertThat(first.overlap()).isFalse();
    assertThat(seriesAfter(Reports.class)).extracting(SeriesInfo::id).containsExactly(first.id());
    store().runSeriesNow("reports", KEY);
    assertThat(next(bean(Reports.class).runs)).isEqualTo("run");
  }

  @Test
  void theRestartOfAnOldVersionDoesNotEndASeriesForGood() {
    var old = start(Reports.class, "schedule=-");
    start(Reports.class);
    var store = store();
    var restarted = start(Reports.class, "schedule=-");
    assertThat(store.series()).isEmpty();
    restarted.close();
    old.close();
    await(() -> store.series().size() == 1);
  }

  @Test
  void aSeriesThatAnOperatorHasEndedStaysEndedWhenAnOldVersionStops() {
    var old = start(ReportsAndBackups.class, "schedule=-");
    start(ReportsAndBackups.class);
    var store = store();
    var restarted = start(ReportsAndBackups.class, "schedule=-");
    assertThat(store.cancel("backups", KEY)).isEqualTo(1);
    restarted.close();
    old.close();
    await(() -> !store.series().isEmpty());
    assertThat(store.series()).extracting(SeriesInfo::topic).containsExactly("reports");
  }

  @Test
  void aChangeReplacesTheSeriesAndADashEndsIt() {
    seriesAfter(Reports.class);
    assertThat(seriesAfter(Reports.class, "schedule=0 0 3 * * *", "zone=-05:00"))
        .singleElement()
        .satisfies(series -> assertThat(series.schedule()).contains("0 3 * * *", "GMT+5"));
    assertThat(seriesAfter(Reports.class, "topic=other"))
        .extracting(SeriesInfo::topic)
        .containsExactly("other");
    assertThat(seriesAfter(Reports.class, "topic=other", "schedule=-")).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "0 0 9 * * 1-5",
        "0 0 9 ? * 0",
        "0 0 9 * * 6,7",
        "0 0 9 * * 7-2",
        "0 0 9 * * 1/2",
        "0 0 9 * * */2",
        "0 0 9 * * 5L",
        "0 0 9 ? * 1#2,fri#1",
        "0 0 9 */2 * 3",
        "0 0 9 1-7 * MON",
        "0 0 9 13 * 5",
        "0 0 9 L * 1-5",
        "0 0 9 L-3 * *",
        "0 0 9 1,L-1 * 1-5",
        "0 0 9 LW * *"
      })
  void anExpressionOfSpringHasTheTimesOfSpring(String schedule) {
    CronExpression spring = CronExpression.parse(schedule);
    seriesAfter(Reports.class, "schedule=" + schedule, "zone=UTC");
    // The first run can become due during the test.
    skipRun();
    skipRun();
    for (int run = 0; run < 12; run++) {
      ZonedDateTime skipped = skipRun().atZone(ZoneOffset.UTC);
      assertThat(store().series().get(0).nextRun()).isEqualTo(spring.next(skipped).toInstant());
    }
  }

  /** Returns the time of the skipped run. */
  private Instant skipRun() {
    SeriesInfo series = store().series().get(0);
    store().skipRun(series.id());
    return series.nextRun();
  }

  @ParameterizedTest
  @ValueSource(strings = {"0 0 9 * * mon-fri", "0 9 13 * 5", "0 9 * * */2"})
  void anExpressionKeepsItsTextUnlessSpringHasOtherDays(String schedule) {
    assertThat(seriesAfter(Reports.class, "schedule=" + schedule).get(0).schedule())
        .containsIgnoringCase(schedule);
  }

  @Test
  void onlyAWorkerOfTheSameApplicationEndsASeriesWhoseAnnotationIsGone() {
    seriesAfter(Reports.class);
    Map.of("former", Former.class.getName() + "#report", "old", "old.Class#run")
        .forEach(
            (topic, method) -> {
              Message run = Message.builder(topic, "{}").property("spring_method", method).build();
              store().every("1d", KEY, run);
            });
    store().every("1d", "by-hand", Message.of("former", "{}"));

    assertThat(seriesAfter(Former.class, "cairnlog.listener.enabled=false")).hasSize(4);
    assertThat(seriesAfter(Former.class, "spring.application.name=sho")).hasSize(4);
    assertThat(seriesAfter(Former.class, "spring.application.name=")).hasSize(4);
    // The bean with the annotation is missing here, as in another profile.
    assertThat(seriesAfter(Former.class))
        .extracting(SeriesInfo::key)
        .containsExactlyInAnyOrder(KEY, "by-hand");
  }

  static class BetterReports extends Reports {}

  @Test
  void aSubclassTakesOverTheSeries() {
    seriesAfter(Reports.class);
    assertThat(seriesAfter(BetterReports.class)).hasSize(1);
    assertThat(seriesAfter(Reports.class, "schedule=-")).isEmpty();
  }

  static class Audit {
    @CairnListener(topic = "reports", group = "audit", id = "audit")
    void read() {}
  }

  @Test
  void aListenerThatIsTurnedOffLeavesItsSeriesAlone() {
    String off = "cairnlog.listeners.reports.enabled=false";
    assertThat(seriesAfter(Reports.class, off)).isEmpty();
    String id = seriesAfter(Reports.class).get(0).id();
    assertThat(seriesAfter(Reports.class, off, "schedule=-"))
        .extracting(SeriesInfo::id)
        .containsExactly(id);
  }

  @Test
  void aMistakeStopsTheStart() {
    assertThatThrownBy(() -> start(List.of(Reports.class, Audit.class)))
        .hasMessageContaining("give one another topic");
    assertThatThrownBy(() -> start(Reports.class, "schedule=daily"))
        .hasMessageContainingAll("Reports#report", "daily");
    assertThatThrownBy(() -> start(Reports.class, "zone=Mars"))
        .hasMessageContainingAll("Reports#report", "Mars");
    assertThatThrownBy(() -> start(Reports.class, "spring.application.name="))
        .hasMessageContaining("needs the property spring.application.name");
  }
}
