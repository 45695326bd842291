package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.NestedTransactionNotSupportedException;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;

/** The table of all places from which a transaction can append, with each propagation. */
class PropagationTest extends DatabaseCase {
  record Setup(Boolean outbox, boolean jpa, boolean autoCommit) {}

  enum Ending {
    COMMIT,
    ROLLBACK,
    /** A method that has joined the transaction marks it, and the mark stays after the end. */
    ROLLBACK_OF_A_PARTICIPANT
  }

  enum Place {
    BODY,
    BEFORE_COMMIT,
    AFTER_COMMIT_CALLBACK,
    AFTER_COMMIT,
    AFTER_ROLLBACK,
    AFTER_COMPLETION;

    boolean isReachedBy(Ending ending) {
      return switch (this) {
        case BODY, AFTER_COMPLETION -> true;
        case BEFORE_COMMIT, AFTER_COMMIT_CALLBACK, AFTER_COMMIT -> ending == Ending.COMMIT;
        case AFTER_ROLLBACK -> ending != Ending.COMMIT;
      };
    }
  }

  record Event(Place place, Runnable work) {
    void reach(Place reached) {
      if (reached == place) {
        work.run();
      }
    }
  }

  @EnableTransactionManagement
  static class Events {
    @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
    void beforeCommit(Event event) {
      event.reach(Place.BEFORE_COMMIT);
    }

    @TransactionalEventListener(phase = TransactionPhase.AFTER_COMMIT)
    void afterCommit(Event event) {
      event.reach(Place.AFTER_COMMIT);
    }

    @TransactionalEventListener(phase = TransactionPhase.AFTER_ROLLBACK)
    void afterRollback(Event event) {
      event.reach(Place.AFTER_ROLLBACK);
    }

    @TransactionalEventListener(phase = TransactionPhase.AFTER_COMPLETION)
    void afterCompletion(Event event) {
      event.reach(Place.AFTER_COMPLETION);
    }
  }

  static Stream<Setup> setups() {
    Stream.Builder<Setup> all = Stream.builder();
    for (Boolean outbox : new Boolean[] {false, true, null}) {
      for (boolean jpa : List.of(false, true)) {
        all.add(new Setup(outbox, jpa, true));
        all.add(new Setup(outbox, jpa, false));
      }
    }
    return all.build();
  }

  private void startWith(Setup setup) {
    startWith(
        List.of(setup.jpa ? Jpa.class : Jdbc.class, Events.class),
        outbox(setup.outbox),
        "auto-commit=" + setup.autoCommit);
  }

  private void transact(Ending ending, Place place, Runnable work) {
    Event event = new Event(place, work);
    in(
        PROPAGATION_REQUIRED,
        status -> {
          context.publishEvent(event);
          afterCommit(() -> event.reach(Place.AFTER_COMMIT_CALLBACK));
          event.reach(Place.BODY);
          if (ending == Ending.ROLLBACK_OF_A_PARTICIPANT) {
            in(PROPAGATION_REQUIRED, TransactionStatus::setRollbackOnly);
          }
          if (ending != Ending.COMMIT) {
            status.setRollbackOnly();
          }
        });
  }

  @ParameterizedTest
  @MethodSource("setups")
  void aJobIsAppendedOnceUnlessItsTransactionRollsBack(Setup setup) {
    startWith(setup);
    List<String> expected = new ArrayList<>();
    for (Ending ending : Ending.values()) {
      for (Place place : Place.values()) {
        if (place.isReachedBy(ending)) {
          expected.addAll(appendWithEachPropagation(ending, place));
        }
      }
    }
    assertThat(relayed()).containsExactlyInAnyOrderElementsOf(expected);
  }

  /** Returns the jobs that must exist. */
  private List<String> appendWithEachPropagation(Ending ending, Place place) {
    List<String> expected = new ArrayList<>();
    boolean rollbackFollows = place == Place.BODY && ending != Ending.COMMIT;
    String direct = ending + " " + place;
    transact(ending, place, () -> append(direct));
    if (!rollbackFollows) {
      expected.add(direct);
    }
    for (Propagation propagation : Propagation.values()) {
      String job = direct + " " + propagation;
      boolean isIndependent =
          propagation == Propagation.REQUIRES_NEW || propagation == Propagation.NOT_SUPPORTED;
      List<String> entered = new ArrayList<>();
      transact(ending, place, () -> appendWith(propagation, job, entered));
      if (entered.isEmpty()) {
        assertThat(propagation).as(job).isIn(Propagation.NEVER, Propagation.NESTED);
      } else if (isIndependent || !rollbackFollows) {
        expected.add(job);
      }
    }
    return expected;
  }

  private void appendWith(Propagation propagation, String job, List<String> entered) {
    try {
      in(
          propagation.value(),
          status -> {
            entered.add(job);
            append(job);
          });
    } catch (IllegalTransactionStateException | NestedTransactionNotSupportedException refused) {
      assertThat(entered).as("only Spring may refuse " + job).isEmpty();
    }
  }

  @ParameterizedTest
  @MethodSource("setups")
  void aMethodThatJoinsAfterTheCommitCannotRollBack(Setup setup) {
    startWith(setup);
    Runnable calls =
        () -> {
          in(PROPAGATION_REQUIRED, status -> afterCommit(() -> append("callback")));
          Event event = new Event(Place.BEFORE_COMMIT, () -> append("event"));
          in(PROPAGATION_REQUIRED, status -> context.publishEvent(event));
          in(
              PROPAGATION_REQUIRED,
              status -> {
                append("marked");
                status.setRollbackOnly();
              });
          in(PROPAGATION_REQUIRED, status -> append("next"));
        };
    transact(Ending.COMMIT, Place.AFTER_COMMIT, calls);
    assertThat(relayed()).containsExactly("callback", "event", "marked", "next");
  }

  @ParameterizedTest
  @MethodSource("setups")
  void theFailureOfAnInnerMethodAfterTheCommitDropsNoJob(Setup setup) {
    startWith(setup);
    Runnable call =
        () ->
            in(
                PROPAGATION_REQUIRED,
                status -> {
                  append("outer");
                  in(PROPAGATION_REQUIRED, TransactionStatus::setRollbackOnly);
                });
    transact(Ending.COMMIT, Place.AFTER_COMPLETION, call);
    assertThat(relayed()).containsExactly("outer");
  }
}
