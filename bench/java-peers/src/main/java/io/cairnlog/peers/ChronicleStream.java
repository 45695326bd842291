package io.cairnlog.peers;

import java.nio.file.Path;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

import net.openhft.chronicle.bytes.Bytes;
import net.openhft.chronicle.queue.ExcerptAppender;
import net.openhft.chronicle.queue.ExcerptTailer;
import net.openhft.chronicle.wire.DocumentContext;

/** Chronicle Queue for bench/languages/Stream.java. */
public final class ChronicleStream {
    private ChronicleStream() {}

    /** Returns what appends a body. */
    public static Consumer<byte[]> writer(Path directory) {
        ExcerptAppender appender = ChroniclePeer.open(directory).createAppender();
        Bytes<?> bytes = Bytes.allocateDirect(100);
        return body -> appender.writeBytes(bytes.clear().write(body));
    }

    /** Returns what gives the first number of the next body, or 0 if there is none. */
    public static LongSupplier reader(Path directory) {
        ExcerptTailer tailer = ChroniclePeer.open(directory).createTailer();
        return () -> {
            try (DocumentContext next = tailer.readingDocument()) {
                return next.isPresent() ? Long.reverseBytes(next.wire().bytes().readLong()) : 0;
            }
        };
    }
}
