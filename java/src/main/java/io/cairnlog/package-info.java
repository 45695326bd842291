/**
 * A durable message log that runs inside your program, in the file format of Apache RocketMQ.
 *
 * <p>A store is one directory. Most programs need only these methods of {@link
 * io.cairnlog.CairnStore}:
 *
 * <ul>
 * <li>{@link io.cairnlog.CairnStore#open(java.nio.file.Path, io.cairnlog.StoreOptions) open} opens
 * a store, or creates it.
 * <li>{@link io.cairnlog.CairnStore#append append} appends a message, {@link
 * io.cairnlog.CairnStore#appendAll appendAll} several, and {@link
 * io.cairnlog.CairnStore#appendAsync appendAsync} one without waiting.
 * <li>{@link io.cairnlog.CairnStore#scan() scan} reads all messages, {@link
 * io.cairnlog.CairnStore#read read} those of a queue, and {@link io.cairnlog.CairnStore#tail tail}
 * waits for new ones.
 * <li>{@link io.cairnlog.ConsumerGroups#consumer consumer} and {@link
 * io.cairnlog.ConsumerGroups#pushConsumer(ConsumerOptions, MessageListener) pushConsumer} share
 * messages with other workers. {@link io.cairnlog.CairnStore#groups groups} has them.
 * <li>{@link io.cairnlog.CairnStore#close close} makes everything durable.
 * </ul>
 *
 * <p>These rules hold for all classes:
 *
 * <ul>
 * <li>You can call every method on any thread, and use and close one object on several threads at
 * once. Exceptions are builders, {@link io.cairnlog.MessageTail} and {@link io.cairnlog.LogScan}:
 * use them on one thread at a time.
 * <li>A failed call throws a {@link io.cairnlog.CairnException} with a {@link io.cairnlog.Status}.
 * If an object that the call needs is closed, this is a {@link io.cairnlog.StoreClosedException}.
 * <li>A method with a time limit returns early if its thread is interrupted, as if the time had run
 * out. The thread stays interrupted. In a shared store, an interrupt also ends a call without a
 * time limit that waits for a stalled leader. The call throws a {@link io.cairnlog.CairnException}
 * with {@link io.cairnlog.Status#WAIT_TIMEOUT}, and the leader may still carry it out.
 * <li>A physical offset is a position in the log, in bytes. A queue offset is the index of a
 * message in its queue, from 0.
 * <li>No argument is null. Only results with the annotation {@code @Nullable} can be null, and
 * their description says when.
 * </ul>
 */
package io.cairnlog;
