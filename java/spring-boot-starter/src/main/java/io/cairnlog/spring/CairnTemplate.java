package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.Message;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.SenderContext;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharacterCodingException;
import java.util.Arrays;
import java.util.Objects;
import java.util.function.Consumer;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Appends jobs. Any thread can use it.
 *
 * <p>A job is durable when its append or its commit returns, unless you name the option {@code
 * flush-mode} or call {@link Message.Builder#waitStoreOk}. An event loop of Reactor only starts the
 * sync. On a cluster, an append waits only for the answer of the broker.
 *
 * <p>Inside a transaction, a job is appended only if the transaction commits. Where the outbox can
 * be used, the job is a row of that transaction. Otherwise it is appended after the commit. If the
 * store refuses it then, the commit throws a {@link JobsNotAppendedException}.
 *
 * <p>In both modes, a rollback drops the job, also a rollback to a savepoint. {@code REQUIRES_NEW}
 * commits only its own jobs. An illegal job fails at once, inside the transaction. A read-only
 * transaction appends after its commit, also with the outbox. Without a transaction, the job is
 * appended at once. A reactive transaction counts as none.
 *
 * <p>After a commit or a rollback, as in a {@code TransactionalEventListener}, the job goes to the
 * store directly. If a transactional method joins the ended transaction there, its jobs are
 * appended when it returns. Transaction managers should be beans, because only these report the end
 * of their transactions to the starter.
 *
 * <p>With the outbox, each process runs a relay, which borrows a connection of the pool for each
 * pass. With a routing {@code DataSource}, the relay reads only the default database. With {@code
 * cairnlog.outbox.enabled=true}, an append fails in a transaction of another one. The tables are
 * created after your migrations.
 *
 * <p>With {@code cairnlog.propagate-mdc}, a job stores up to 8 KiB of the MDC, and runs with it. On
 * a full disk, a job can still append its successors.
 */
public class CairnTemplate {
  private final DurableAppends appends;
  private final PayloadMapper mapper;
  private final ObservationRegistry observations;
  private final boolean propagatesMdc;

  /** Null without an outbox. */
  private final JobOutbox outbox;

  CairnTemplate(
      DurableAppends appends,
      PayloadMapper mapper,
      ObservationRegistry observations,
      boolean propagatesMdc,
      JobOutbox outbox) {
    this.appends = appends;
    this.mapper = mapper;
    this.observations = observations;
    this.propagatesMdc = propagatesMdc;
    this.outbox = outbox;
  }

  /**
   * Appends a job.
   *
   * @param payload a {@code String} or a {@code byte[]} is the body itself, and must not be empty.
   *     The {@link PayloadMapper} converts any other object
   * @throws io.cairnlog.CairnException if the store refuses the job
   */
  public void append(String topic, Object payload) {
    append(topic, payload, job -> {});
  }

  /**
   * Appends a job with options, as {@link #append(String, Object)} does.
   *
   * @param options sets them, as in {@code job -> job.delay(anHour).uniqueKey("invoice-42")}
   */
  public void append(String topic, Object payload, Consumer<Message.Builder> options) {
    Message.Builder job;
    try (TimeZones zones = TimeZones.open()) {
      job = Message.builder(topic, bodyOf(payload));
      zones.writeTo(job);
    }
    if (propagatesMdc) {
      MdcProperties.write(job);
    }
    if (JobRunner.current().isPresent()) {
      // Otherwise jobs with successors could not finish on a full disk, and so never free it.
      job.property("CAIRN_FINISHES", "true");
    }
    options.accept(job);
    Observation.createNotStarted("cairnlog.append", () -> contextOf(job), observations)
        .contextualName(topic + " send")
        .lowCardinalityKeyValue("topic", topic)
        .observe(() -> send(job.build()));
  }

  private byte[] bodyOf(Object payload) {
    Objects.requireNonNull(payload, "payload");
    if (payload instanceof byte[] bytes) {
      // The caller can change its array before the commit.
      return bytes.clone();
    }
    try {
      return payload instanceof String text ? bytesOf(text) : mapper.write(payload);
    } catch (IOException | RuntimeException failure) {
      String type = payload.getClass().getName();
      throw new IllegalArgumentException("cannot write a payload of the type " + type, failure);
    }
  }

  /** Unlike {@link String#getBytes}, this refuses half of a surrogate pair. */
  private static byte[] bytesOf(String text) throws CharacterCodingException {
    ByteBuffer encoded = UTF_8.newEncoder().encode(CharBuffer.wrap(text));
    return Arrays.copyOf(encoded.array(), encoded.limit());
  }

  private static SenderContext<Message.Builder> contextOf(Message.Builder job) {
    SenderContext<Message.Builder> context =
        new SenderContext<>(
            (carrier, name, value) -> {
              if (value != null && !value.isEmpty()) {
                carrier.property(name, value);
              }
            });
    context.setCarrier(job);
    return context;
  }

  private void send(Message job) {
    if (!TransactionSynchronizationManager.isSynchronizationActive()
        || !TransactionSynchronizationManager.isActualTransactionActive()) {
      appends.append(job);
    } else if (RecordedTransaction.isInAfterCommit()) {
      JobsAfterCommit.ofTransaction(appends).appendNow(job);
    } else if (outbox == null || TransactionSynchronizationManager.isCurrentTransactionReadOnly()) {
      JobsAfterCommit.ofTransaction(appends).add(job);
    } else {
      outbox.append(job);
    }
  }
}
