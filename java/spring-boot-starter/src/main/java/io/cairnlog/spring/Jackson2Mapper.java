package io.cairnlog.spring;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.KeyDeserializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.SerializationConfig;
import com.fasterxml.jackson.databind.deser.BeanDeserializerModifier;
import com.fasterxml.jackson.databind.deser.DeserializationProblemHandler;
import com.fasterxml.jackson.databind.deser.std.StdDelegatingDeserializer;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.BeanSerializerModifier;
import com.fasterxml.jackson.databind.ser.std.StdDelegatingSerializer;
import com.fasterxml.jackson.databind.util.StdConverter;
import io.cairnlog.spring.JacksonMappers.Rules;
import java.io.IOException;
import java.lang.reflect.Type;
import java.time.ZonedDateTime;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.function.Supplier;
import java.util.function.ToIntFunction;
import java.util.function.UnaryOperator;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.util.function.SingletonSupplier;

/** Converts payloads with a copy of the application's mapper of Jackson 2. */
record Jackson2Mapper(Supplier<ObjectMapper> json, Rules rules) implements PayloadMapper {
  /** Returns null if the application has no such mapper. */
  static PayloadMapper of(BeanFactory beans, Rules rules) {
    ObjectMapper given = beans.getBeanProvider(ObjectMapper.class).getIfAvailable();
    // The copy is made late, because other beans can still configure the mapper.
    return given == null
        ? null
        : new Jackson2Mapper(SingletonSupplier.of(() -> copyOf(given, rules)), rules);
  }

  private static ObjectMapper copyOf(ObjectMapper given, Rules rules) {
    SimpleModule module = new SimpleModule(Jackson2Mapper.class.getName());
    module.addAbstractTypeMapping(Set.class, LinkedHashSet.class);
    ObjectMapper copy = Jackson2Subtypes.addTo(given);
    if (rules.keepsOffsets() && !copy.getDeserializationConfig().hasExplicitTimeZone()) {
      copy.disable(DeserializationFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE);
      module.setSerializerModifier(new NotesZones());
      module.setDeserializerModifier(new RestoresZones());
    }
    return copy.registerModule(module);
  }

  @Override
  public byte[] write(Object payload) throws IOException {
    return json.get().writeValueAsBytes(payload);
  }

  @Override
  public Object read(byte[] body, Type type) throws IOException {
    ObjectReader reader = json.get().readerFor(json.get().constructType(type));
    UnknownFields unknown = new UnknownFields();
    if (rules.refusesUnknownFields()) {
      reader =
          reader
              .without(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
              .withHandler(new NotesUnknownFields(unknown));
    }
    Object payload = reader.readValue(body);
    unknown.check(() -> fieldsOf(body), () -> fieldsOf(write(payload)));
    return payload;
  }

  private ToIntFunction<String> fieldsOf(byte[] body) throws IOException {
    JsonNode tree = json.get().readTree(body);
    return name -> count(tree, name);
  }

  private static int count(JsonNode tree, String name) {
    return tree.findValues(name).stream().mapToInt(value -> 1 + count(value, name)).sum();
  }

  private static final class NotesUnknownFields extends DeserializationProblemHandler {
    private final UnknownFields unknown;

    NotesUnknownFields(UnknownFields unknown) {
      this.unknown = unknown;
    }

    @Override
    public boolean handleUnknownProperty(
        DeserializationContext context,
        JsonParser parser,
        JsonDeserializer<?> reader,
        Object beanOrClass,
        String field) {
      unknown.add(field, beanOrClass);
      return false;
    }
  }

  private static StdConverter<Object, Object> converter(UnaryOperator<ZonedDateTime> step) {
    return new StdConverter<>() {
      @Override
      public Object convert(Object time) {
        return step.apply((ZonedDateTime) time);
      }
    };
  }

  private static final class NotesZones extends BeanSerializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public JsonSerializer<?> modifySerializer(
        SerializationConfig config, BeanDescription bean, JsonSerializer<?> plain) {
      return bean.getBeanClass() == ZonedDateTime.class
          ? new StdDelegatingSerializer(converter(TimeZones::note), bean.getType(), plain)
          : plain;
    }

    @Override
    public JsonSerializer<?> modifyKeySerializer(
        SerializationConfig config,
        JavaType type,
        BeanDescription bean,
        JsonSerializer<?> plain) {
      return modifySerializer(config, bean, plain);
    }
  }

  private static final class RestoresZones extends BeanDeserializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public JsonDeserializer<?> modifyDeserializer(
        DeserializationConfig config, BeanDescription bean, JsonDeserializer<?> plain) {
      return bean.getBeanClass() == ZonedDateTime.class
          ? new StdDelegatingDeserializer<>(converter(TimeZones::restore), bean.getType(), plain)
          : plain;
    }

    @Override
    public KeyDeserializer modifyKeyDeserializer(
        DeserializationConfig config, JavaType type, KeyDeserializer plain) {
      if (!type.hasRawClass(ZonedDateTime.class)) {
        return plain;
      }
      return new KeyDeserializer() {
        @Override
        public Object deserializeKey(String key, DeserializationContext context)
            throws IOException {
          Object read = plain.deserializeKey(key, context);
          return read instanceof ZonedDateTime time ? TimeZones.restore(time) : read;
        }
      };
    }
  }
}
