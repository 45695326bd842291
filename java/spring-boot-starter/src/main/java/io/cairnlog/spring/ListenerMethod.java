package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.Delivery;
import io.cairnlog.MessageView;
import java.io.IOException;
import java.lang.annotation.Annotation;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.stereotype.Component;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** A method of a bean that has {@link CairnListener}. */
final class ListenerMethod {
  private final Object bean;
  private final Class<?> beanClass;
  private final Method method;

  /** The method to call on the bean, which can be a proxy. */
  private final Method invocable;

  /** Null if the method takes no payload. */
  private final Type payloadType;

  private ListenerMethod(Object bean, Class<?> beanClass, Method method) {
    this.bean = bean;
    this.beanClass = beanClass;
    this.method = method;
    List<Type> payloads =
        Arrays.stream(method.getGenericParameterTypes())
            .filter(type -> type != Delivery.class)
            .map(type -> GenericTypeResolver.resolveType(type, beanClass))
            .toList();
    require(listener() != null, "has @CairnRecurring, and so needs @CairnListener, too");
    require(payloads.size() <= 1, "can have only one parameter beside a Delivery");
    require(recurring() == null || payloads.isEmpty(), "is recurring, and so gets no payload");
    String early = ", because its job would be acknowledged before the work is done";
    require(method.getReturnType() == void.class, "must return void" + early);
    require(
        !AnnotatedElementUtils.hasAnnotation(method, Async.class)
            && !AnnotatedElementUtils.hasAnnotation(beanClass, Async.class),
        "must not be @Async" + early);
    require(
        !AopUtils.isCglibProxy(bean) || !Modifier.isFinal(method.getModifiers()),
        "must not be final, because its bean is a proxy");
    this.payloadType = payloads.isEmpty() ? null : payloads.getFirst();
    this.invocable = AopUtils.selectInvocableMethod(method, bean.getClass());
    ReflectionUtils.makeAccessible(invocable);
  }

  /** Finds the methods in all beans, and creates those of their beans that are lazy. */
  static List<ListenerMethod> findAll(ConfigurableListableBeanFactory beans) {
    List<ListenerMethod> found = new ArrayList<>();
    for (String name : beans.getBeanNamesForType(Object.class)) {
      Class<?> type = AutoProxyUtils.determineTargetClass(beans, name);
      if (type == null
          || ScopedProxyUtils.isScopedTarget(name)
          || isOfSpring(type)
          || !AnnotationUtils.isCandidateClass(type, CairnListener.class)) {
        continue;
      }
      Class<?> beanClass = ClassUtils.getUserClass(type);
      ReflectionUtils.MethodFilter isAnnotated =
          one -> AnnotatedElementUtils.hasAnnotation(one, CairnListener.class) || isRecurring(one);
      for (Method method : MethodIntrospector.selectMethods(beanClass, isAnnotated)) {
        found.add(new ListenerMethod(beans.getBean(name), beanClass, method));
      }
    }
    return found;
  }

  /** Such a class can name types of libraries that the application lacks. */
  private static boolean isOfSpring(Class<?> type) {
    return type.getName().startsWith("org.springframework.")
        && !AnnotatedElementUtils.isAnnotated(ClassUtils.getUserClass(type), Component.class);
  }

  /**
   * Returns whether the application has a method with an annotation, with or without a bean.
   *
   * @param name a result of {@link #toString}
   */
  static boolean isInCode(
      String name, Class<? extends Annotation> annotation, ClassLoader classes) {
    if (!ClassUtils.isPresent(classOf(name), classes)) {
      return false;
    }
    Class<?> type = ClassUtils.resolveClassName(classOf(name), classes);
    return Arrays.stream(ReflectionUtils.getAllDeclaredMethods(type))
        .filter(one -> name.endsWith("#" + one.getName()))
        .anyMatch(one -> AnnotatedElementUtils.hasAnnotation(one, annotation));
  }

  /**
   * Returns whether a name means this method, also in a class that inherits or overrides it.
   *
   * @param name a result of {@link #toString}
   */
  boolean isKnownAs(String name, ClassLoader classes) {
    if (!name.endsWith("#" + method.getName()) || !ClassUtils.isPresent(classOf(name), classes)) {
      return false;
    }
    Class<?> type = ClassUtils.resolveClassName(classOf(name), classes);
    return type.isAssignableFrom(beanClass) || method.getDeclaringClass().isAssignableFrom(type);
  }

  /** Returns the name of the class in a result of {@link #toString}. */
  static String classOf(String name) {
    return name.split("#", 2)[0];
  }

  private static boolean isRecurring(Method method) {
    return AnnotatedElementUtils.hasAnnotation(method, CairnRecurring.class);
  }

  private void require(boolean condition, String rule) {
    Assert.state(condition, () -> "the listener " + this + " " + rule);
  }

  CairnListener listener() {
    return AnnotatedElementUtils.findMergedAnnotation(method, CairnListener.class);
  }

  /** Returns null if the method has no such annotation. */
  CairnRecurring recurring() {
    return AnnotatedElementUtils.findMergedAnnotation(method, CairnRecurring.class);
  }

  Object[] arguments(Delivery job, PayloadMapper mapper) throws IOException {
    Object payload = payloadType == null ? null : payload(job.message(), mapper);
    return Arrays.stream(method.getParameterTypes())
        .map(type -> type == Delivery.class ? job : payload)
        .toArray();
  }

  private Object payload(MessageView job, PayloadMapper mapper) throws IOException {
    byte[] body = job.content();
    if (payloadType == byte[].class) {
      return body;
    }
    if (body.length > 0 && body[0] == 0) {
      // No text begins like a pack. For one, this fails with an error that says so.
      job.text();
    }
    if (payloadType == String.class) {
      return UTF_8.newDecoder().decode(ByteBuffer.wrap(body)).toString();
    }
    Object payload;
    try (TimeZones zones = TimeZones.open()) {
      zones.readFrom(job);
      payload = mapper.read(body, payloadType);
    }
    if (payload == null) {
      throw new IOException("the payload is null");
    }
    return payload;
  }

  /** Throws the method's own exception, so that a dead letter names it. */
  void invoke(Object[] arguments) throws Throwable {
    try {
      invocable.invoke(bean, arguments);
    } catch (InvocationTargetException wrapper) {
      throw wrapper.getCause();
    }
  }

  /** {@link RecurringJobs} and {@link GroupOwners} store this text, and read it again. */
  @Override
  public String toString() {
    return beanClass.getName() + "#" + method.getName();
  }
}
