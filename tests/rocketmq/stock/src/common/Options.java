/*
 * The options of the judge for one store directory.
 *
 * SPDX-License-Identifier: Apache-2.0
 */
package io.cairnlog.stock;

import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;

/** The options for one directory. If a file size is 0, the judge takes it from the files. */
final class Options {
    Path root;
    int commitLogSize;
    int queueSize;
    /** Must be the value of the store's writer. Otherwise look-ups in the index find nothing. */
    int indexSlots = 5_000_000;
    int indexItems = 20_000_000;
    /** What happens to the copy's abort file before opening: as-is, present or absent. */
    String abort = "as-is";
    /** Names in the store directory that are removed from the copy before opening. */
    List<String> drop = new ArrayList<>();
    /** Names in the store directory that contain the commit log. */
    List<String> logDirectories = List.of("commitlog");
    /** Topics whose queues are batch queues (5.x). */
    List<String> batchTopics = new ArrayList<>();
    boolean keys = true;
    boolean walk;
    boolean verifyPropertyCrc;
    /**
     * If set, a file of JSON lines with questions. The judge answers them and lists no messages.
     */
    Path queries;
    /** The limits of one read in messages and bytes, for messages in memory and on disk. */
    int transferCount = 32;
    int transferBytes = 262_144;
    /** If set, the judge closes the copy cleanly and keeps it under this name. */
    Path keep;
    /** If set, the judge makes a survey. Each line of this file has a record's offset and size. */
    Path survey;
    /** Whether a survey also starts the store, like a broker. Otherwise it only loads the store. */
    boolean start;

    /** Parses {@code [OPTION...] ROOT}, which may repeat. Options apply to the next root. */
    static List<Options> parse(List<String> arguments) {
        List<Options> all = new ArrayList<>();
        Options next = new Options();
        Iterator<String> words = arguments.iterator();
        while (words.hasNext()) {
            String word = words.next();
            if (word.startsWith("--")) {
                next.set(word, words);
            } else {
                next.root = Paths.get(word);
                all.add(next);
                next = new Options();
            }
        }
        return all;
    }

    private void set(String option, Iterator<String> words) {
        switch (option) {
            case "--commitlog-size": commitLogSize = Integer.parseInt(words.next()); break;
            case "--cq-size": queueSize = Integer.parseInt(words.next()); break;
            case "--index-slots": indexSlots = Integer.parseInt(words.next()); break;
            case "--index-items": indexItems = Integer.parseInt(words.next()); break;
            case "--abort": abort = abortMode(words.next()); break;
            case "--drop": drop.add(entryName(words.next())); break;
            case "--log-directories": logDirectories = entryNames(words.next()); break;
            case "--batch-topic": batchTopics.add(words.next()); break;
            case "--no-keys": keys = false; break;
            case "--walk": walk = true; break;
            case "--verify-prop-crc": verifyPropertyCrc = true; break;
            case "--queries": queries = Paths.get(words.next()); break;
            case "--transfer-count": transferCount = Integer.parseInt(words.next()); break;
            case "--transfer-bytes": transferBytes = Integer.parseInt(words.next()); break;
            case "--keep": keep = Paths.get(words.next()); break;
            case "--survey": survey = Paths.get(words.next()); break;
            case "--start": start = true; break;
            default: throw new IllegalArgumentException("unknown option " + option);
        }
    }

    private static String abortMode(String mode) {
        if (!List.of("as-is", "present", "absent").contains(mode)) {
            throw new IllegalArgumentException("abort is as-is, present or absent, not " + mode);
        }
        return mode;
    }

    private static List<String> entryNames(String names) {
        List<String> all = new ArrayList<>();
        for (String name : names.split(",")) {
            all.add(entryName(name));
        }
        return all;
    }

    private static String entryName(String name) {
        if (name.indexOf('/') >= 0 || name.startsWith(".")) {
            throw new IllegalArgumentException("not an entry of a store root: " + name);
        }
        return name;
    }
}
