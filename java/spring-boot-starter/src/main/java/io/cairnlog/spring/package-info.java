/**
 * Durable jobs for Spring Boot. {@link io.cairnlog.spring.CairnTemplate} appends them, and methods
 * with {@link io.cairnlog.spring.CairnListener} work on them. {@code docs/spring.md} is the manual.
 */
package io.cairnlog.spring;
