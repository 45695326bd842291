package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import io.cairnlog.examples.AppendMessages;
import io.cairnlog.examples.DelayAndCommit;
import io.cairnlog.examples.Details;
import io.cairnlog.examples.Jobs;
import io.cairnlog.examples.ReadMessages;
import io.cairnlog.examples.WorkInGroup;
import org.junit.jupiter.api.Test;

/** The examples print what they should, and the JVM's check of JNI reports nothing. */
class ExamplesTest extends StoreTestCase {
  private String run(Class<?> example) throws Exception {
    Said said = runJvm(0, CHECKED, example, directory.toString());
    assertFalse(said.contains("WARNING"), said.toString());
    assertFalse(said.contains("native method"), said.toString());
    assertFalse(said.errors().contains("SEVERE"), said.toString());
    return said.output();
  }

  @Test
  void details() throws Exception {
    assertEquals("20 pears\nat 1\nlistening for billing\nstopped\n", run(Details.class));
  }

  @Test
  void appendMessages() throws Exception {
    assertEquals(
        "queue 0, offset 0\n2 at once\n1003 in the queue\n21.5\n22\n", run(AppendMessages.class));
  }

  @Test
  void readMessages() throws Exception {
    String all = "orders: 20 pears\norders: 3 plums\norders: 1 fig\n";
    String orders = "20 pears\n3 plums\n1 fig\n";
    String queue = "0: 20 pears\n1: 3 plums\n2: 1 fig\nnext time from 3\n3: 7 apples\n";
    String beside = "0: 20 pears\n1: 3 plums\n2: 1 fig\n3: 7 apples\n";
    String found = "1: 3 plums\nstored since then: from 0\n1: 3 plums\n";
    String filtered = "0: 20 pears\n1: 3 plums\n";
    String newest = "3: 7 apples\n2: 1 fig\n";
    String history = beside + "1: 3 plums\n0 older, 1 newer\n";
    assertEquals(
        all + orders + queue + beside + found + filtered + newest + history,
        run(ReadMessages.class));
  }

  @Test
  void workInGroup() throws Exception {
    String charged = "charged: 20 pears\ncharged: 3 plums\ncharged: 1 fig\nwaiting: 0\n";
    String booked = "booked: 20 pears\nbooked: 3 plums\nbooked: 1 fig\n";
    assertEquals(charged + booked, run(WorkInGroup.class));
  }

  @Test
  void jobs() throws Exception {
    String waiting = "2 jobs wait\nremind Ada\nremind Bob\n1 cancelled\n";
    assertEquals(waiting + "appended\nrepeated\n", run(Jobs.class));
  }

  @Test
  void delayAndCommit() throws Exception {
    assertEquals("remind me\n20 pears, paid\n3 plums, paid\n", run(DelayAndCommit.class));
  }
}
