import java.lang.reflect.Method;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** Lets JUnit run each test on a virtual thread, and prints a line for each. */
public final class OnVirtualThreads implements InvocationInterceptor {
  @Override
  public void interceptTestMethod(
      Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
      throws Throwable {
    AtomicReference<Throwable> failure = new AtomicReference<>();
    Runnable call =
        () -> {
          System.out.println(context.getDisplayName() + " runs on " + Thread.currentThread());
          try {
            test.proceed();
          } catch (Throwable thrown) {
            failure.set(thrown);
          }
        };
    Thread.startVirtualThread(call).join();
    if (failure.get() != null) {
      throw failure.get();
    }
  }

  @Override
  public void interceptTestTemplateMethod(
      Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
      throws Throwable {
    interceptTestMethod(test, method, context);
  }
}
