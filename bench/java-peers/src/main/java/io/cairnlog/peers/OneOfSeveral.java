package io.cairnlog.peers;

import java.io.PrintStream;
import java.nio.file.Path;

/**
 * One of several processes that append durably to a Chronicle Queue. bench/programs/processes.py
 * starts it, and talks with it as with its own. Arguments: directory, seconds.
 */
public final class OneOfSeveral {
    private static final int WARM_UP = 2000;

    private OneOfSeveral() {
    }

    /** Prints how often it has appended, and how long the slowest append took. */
    public static void main(String[] words) throws Exception {
        PrintStream output = System.out;
        System.setOut(System.err);
        byte[] body = new byte[1024];
        Peer.Writer writer = new ChroniclePeer(Path.of(words[0]), true).writer(0);
        for (int number = 0; number < WARM_UP; number++) {
            writer.append(body);
        }
        output.println("ready");
        System.in.read();
        long count = 0;
        long slowest = 0;
        long now = System.nanoTime();
        for (long end = now + (long) (Double.parseDouble(words[1]) * 1e9); now < end; count++) {
            writer.append(body);
            long before = now;
            now = System.nanoTime();
            slowest = Math.max(slowest, now - before);
        }
        output.println(count + " " + slowest / 1e9);
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }
}
