package io.cairnlog.spring;

import io.cairnlog.spring.JacksonMappers.Rules;
import java.io.IOException;
import java.lang.reflect.Type;
import java.time.ZonedDateTime;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.function.ToIntFunction;
import java.util.function.UnaryOperator;
import org.springframework.beans.factory.BeanFactory;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationConfig;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.KeyDeserializer;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.SerializationConfig;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.deser.DeserializationProblemHandler;
import tools.jackson.databind.deser.ValueDeserializerModifier;
import tools.jackson.databind.deser.std.StdConvertingDeserializer;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.ValueSerializerModifier;
import tools.jackson.databind.ser.std.StdDelegatingSerializer;
import tools.jackson.databind.util.StdConverter;

/** Like {@link Jackson2Mapper}, for Jackson 3, which shares no classes with Jackson 2. */
record Jackson3Mapper(JsonMapper json, Rules rules) implements PayloadMapper {
  /** Returns null if the application has no such mapper. */
  static PayloadMapper of(BeanFactory beans, Rules rules) {
    JsonMapper given = beans.getBeanProvider(JsonMapper.class).getIfAvailable();
    return given == null ? null : new Jackson3Mapper(copyOf(given, rules), rules);
  }

  private static JsonMapper copyOf(JsonMapper given, Rules rules) {
    SimpleModule module = new SimpleModule(Jackson3Mapper.class.getName());
    module.addAbstractTypeMapping(Set.class, LinkedHashSet.class);
    JsonMapper.Builder copy = Jackson3Subtypes.addTo(given.rebuild());
    if (rules.keepsOffsets() && !given.deserializationConfig().hasExplicitTimeZone()) {
      copy.disable(DateTimeFeature.ADJUST_DATES_TO_CONTEXT_TIME_ZONE);
      module.setSerializerModifier(new NotesZones());
      module.setDeserializerModifier(new RestoresZones());
    }
    return copy.addModule(module).build();
  }

  @Override
  public byte[] write(Object payload) {
    return json.writeValueAsBytes(payload);
  }

  @Override
  public Object read(byte[] body, Type type) throws IOException {
    ObjectReader reader = json.readerFor(json.constructType(type));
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

  private ToIntFunction<String> fieldsOf(byte[] body) {
    JsonNode tree = json.readTree(body);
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
        ValueDeserializer<?> reader,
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

  /** The successor of this serializer is missing in Jackson 3.0. */
  @SuppressWarnings("deprecation")
  private static final class NotesZones extends ValueSerializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public ValueSerializer<?> modifySerializer(
        SerializationConfig config, BeanDescription.Supplier bean, ValueSerializer<?> plain) {
      return bean.getBeanClass() == ZonedDateTime.class
          ? new StdDelegatingSerializer(converter(TimeZones::note), bean.getType(), plain, null)
          : plain;
    }

    @Override
    public ValueSerializer<?> modifyKeySerializer(
        SerializationConfig config,
        JavaType type,
        BeanDescription.Supplier bean,
        ValueSerializer<?> plain) {
      return modifySerializer(config, bean, plain);
    }
  }

  private static final class RestoresZones extends ValueDeserializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public ValueDeserializer<?> modifyDeserializer(
        DeserializationConfig config, BeanDescription.Supplier bean, ValueDeserializer<?> plain) {
      return bean.getBeanClass() == ZonedDateTime.class
          ? new StdConvertingDeserializer<>(converter(TimeZones::restore), bean.getType(), plain)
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
        public Object deserializeKey(String key, DeserializationContext context) {
          Object read = plain.deserializeKey(key, context);
          return read instanceof ZonedDateTime time ? TimeZones.restore(time) : read;
        }
      };
    }
  }
}
