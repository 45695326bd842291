package io.cairnlog;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import java.lang.reflect.Method;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Leaves a test out on other systems than Linux, and names it. See tests/harness/systems.py. */
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@ExtendWith(NeedsLinux.Condition.class)
@interface NeedsLinux {
  /** Whether tests may use what only Linux has, such as /proc, LD_PRELOAD and namespaces. */
  boolean USES_LINUX =
      System.getProperty("os.name").equals("Linux")
          && !"macos".equals(System.getenv("CAIRNLOG_TEST_SYSTEM"));

  /** The feature of Linux that the test needs. */
  String value();

  /** Decides whether a test with this annotation runs. */
  final class Condition implements ExecutionCondition {
    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
      if (USES_LINUX) {
        return ConditionEvaluationResult.enabled("this is Linux");
      }
      Method test = context.getRequiredTestMethod();
      String name = test.getDeclaringClass().getSimpleName() + "." + test.getName();
      String why = "it needs Linux, for " + test.getAnnotation(NeedsLinux.class).value();
      System.out.println("*** LEFT OUT: " + name + ": " + why + " ***");
      return ConditionEvaluationResult.disabled(why);
    }
  }
}
