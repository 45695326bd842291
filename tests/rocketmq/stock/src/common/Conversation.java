/*
 * A process that answers each line of its input.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;

/** Answers each line of the input with a line of JSON. */
interface Conversation {
    /** The process ends after this time, so that a forgotten one does not run for ever. */
    long LIFE_MS = 1_800_000;

    /** Returns the answer to the words of a line. */
    Object answer(String[] words) throws Exception;

    /** Ends what answers. */
    void shutdown();

    /** Starts what answers. */
    interface Start {
        Conversation start(String[] arguments) throws Exception;
    }

    /**
     * Starts, says so with a line, and answers until the input ends. RocketMQ's own output goes to
     * the standard error output.
     */
    static void hold(Start start, String[] arguments, String separator) {
        PrintStream out = new PrintStream(new FileOutputStream(FileDescriptor.out), true,
            StandardCharsets.UTF_8);
        System.setOut(System.err);
        endInTime();
        int code = 1;
        try {
            Conversation answering = start.start(arguments);
            out.println("null");
            BufferedReader lines = new BufferedReader(
                new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                out.println(Json.of(answering.answer(line.split(separator))));
            }
            answering.shutdown();
            code = 0;
        } catch (Exception | LinkageError e) {
            e.printStackTrace();
        }
        // RocketMQ leaves threads that would keep the process running.
        Runtime.getRuntime().halt(code);
    }

    private static void endInTime() {
        Thread watch = new Thread(() -> {
            try {
                Thread.sleep(LIFE_MS);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            System.err.println("this process ends, because it has run for " + LIFE_MS + " ms");
            Runtime.getRuntime().halt(3);
        });
        watch.setDaemon(true);
        watch.start();
    }
}
