/**
 * Durable jobs for Spring Boot. {@link io.cairnlog.spring.CairnTemplate} appends them, and methods
 * with {@link io.cairnlog.spring.CairnListener} work on them. The manual's page on Spring Boot has
 * the common tasks.
 */
package io.cairnlog.spring;
