package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;

/** The starter works without its optional dependencies. */
@Tag("slow")
class BareApplicationTest extends ApplicationCase {
  private static final Pattern OPTIONAL =
      Pattern.compile(
          "actuator|health|jdbc|jpa|orm|sql|data|hibernate|Hikari|brave|tracing|boot-micrometer"
              + "|micrometer-core|reactor");

  @EnableAutoConfiguration
  static class Worker {
    @CairnListener(topic = "mails")
    void send(Mail mail) {
      Runtime.getRuntime().halt(mail.to().length());
    }

    /** The job is due after this has returned, so something must keep the process alive. */
    public static void main(String[] arguments) {
      CairnTemplate jobs =
          SpringApplication.run(Worker.class, arguments).getBean(CairnTemplate.class);
      jobs.append("mails", new Mail("ada"), job -> job.delay(Duration.ofSeconds(2)));
    }
  }

  @Test
  void aWorkerWithOnlyTheStarterStaysAliveAndWorks() throws Exception {
    String classes =
        Arrays.stream(System.getProperty("java.class.path").split(File.pathSeparator))
            .filter(
                entry -> {
                  String name = Path.of(entry).getFileName().toString();
                  return name.startsWith("jackson") || !OPTIONAL.matcher(name).find();
                })
            .collect(Collectors.joining(File.pathSeparator));
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    Path log = directory.resolve("log");
    Process worker =
        new ProcessBuilder(
                java,
                "-Djava.io.tmpdir=" + directory,
                "-cp",
                classes,
                Worker.class.getName(),
                "--cairnlog.path=" + directory.resolve("jobs"))
            .redirectErrorStream(true)
            .redirectOutput(log.toFile())
            .start();
    try {
      assertThat(worker.waitFor(LONG.toSeconds(), TimeUnit.SECONDS)).isTrue();
      assertThat(worker.exitValue()).as(Files.readString(log)).isEqualTo("ada".length());
    } finally {
      worker.destroyForcibly();
    }
  }
}
