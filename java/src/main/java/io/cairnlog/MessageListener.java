package io.cairnlog;

import java.util.List;

/**
 * Processes the messages of a {@link PushConsumer}, on several threads at the same time.
 *
 * <p>A call can take as long as it needs, unless you name {@link
 * ConsumerOptions.Builder#consumeTimeout}, {@code autoExtend(false)} or {@link
 * PushOptions#interruptOnTimeout}, or call {@link Delivery#extend}.
 *
 * <p>A call that outlasts its visibility timeout is a failed attempt, and a warning names its job.
 * The call keeps its thread, unless {@link PushOptions#interruptOnTimeout} ends it, and an idle
 * thread gets the retry. So <b>the retry can overlap the call that hangs:</b> guard the data that
 * both use. A job never gets a third thread, nor the last one that does not hang. Its attempt then
 * waits, and can time out, too.
 */
@FunctionalInterface
public interface MessageListener {
  /**
   * Processes messages of one queue. It can use the store, and close the consumer that calls it.
   *
   * @param deliveries the messages in the order of the queue, at least one; unmodifiable
   * @return one status for all of them. It does not count for a message after {@link
   *     Delivery#retryLater}, {@link Delivery#giveUp} or {@link Delivery#giveBack}. Null is
   *     logged, and means {@link ConsumeStatus#RETRY_LATER}
   * @throws Exception is logged, and means {@link ConsumeStatus#RETRY_LATER}. While the consumer,
   *     the store or the virtual machine stops, an {@link InterruptedException}, a {@link
   *     java.util.concurrent.CancellationException} or a {@link
   *     java.nio.channels.ClosedByInterruptException}, also as a cause, means {@link
   *     ConsumeStatus#GIVE_BACK}
   */
  ConsumeStatus consume(List<Delivery> deliveries) throws Exception;
}
