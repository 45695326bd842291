package io.cairnlog.spring;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import tools.jackson.core.JsonGenerator;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.SerializationConfig;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.jsontype.TypeSerializer;
import tools.jackson.databind.ser.ValueSerializerModifier;
import tools.jackson.databind.ser.bean.BeanSerializerBase;
import tools.jackson.databind.util.NameTransformer;

/**
 * Lets Jackson 3 write the type of a value whose declared type is erased. It shares no classes with
 * Jackson 2, and so no code with {@link Jackson2Subtypes}, which has the reasons.
 */
final class Jackson3Subtypes extends ValueSerializerModifier {
  private static final long serialVersionUID = 1;

  private Jackson3Subtypes() {}

  /** Lets the mapper write these types. */
  static JsonMapper.Builder addTo(JsonMapper.Builder copy) {
    // The modules of the application put their modifiers before this one.
    copy.serializerFactory(copy.serializerFactory().withSerializerModifier(new Jackson3Subtypes()));
    return copy;
  }

  @Override
  public ValueSerializer<?> modifySerializer(
      SerializationConfig config, BeanDescription.Supplier bean, ValueSerializer<?> plain) {
    boolean isOfJackson =
        plain instanceof BeanSerializerBase
            || plain.getClass().getName().startsWith("tools.jackson.");
    boolean isSubtype = bean.getClassAnnotations().has(JsonTypeInfo.class);
    return isOfJackson && isSubtype ? new WithType(plain, null, bean.getType()) : plain;
  }

  /** Returns whether the declaration of a property decides how the type of a value is written. */
  private static boolean isDeclared(BeanProperty property, JavaType value) {
    JavaType content = property.getType();
    while (content.getContentType() != null) {
      content = content.getContentType();
    }
    boolean isInGenericClass =
        property.getMember() != null
            && property.getMember().getDeclaringClass().getTypeParameters().length > 0;
    boolean isErased =
        isInGenericClass
            || content.isJavaLangObject()
            || !content.isTypeOrSuperTypeOf(value.getRawClass());
    return !isErased || property.getAnnotation(JsonTypeInfo.class) != null;
  }

  private static final class WithType extends ValueSerializer<Object> {
    private final ValueSerializer<Object> plain;

    /** Null until Jackson has said where the value is. */
    private final TypeSerializer typeWriter;

    private final JavaType type;

    @SuppressWarnings("unchecked")
    WithType(ValueSerializer<?> plain, TypeSerializer typeWriter, JavaType type) {
      this.plain = (ValueSerializer<Object>) plain;
      this.typeWriter = typeWriter;
      this.type = type;
    }

    @Override
    public void resolve(SerializationContext context) {
      plain.resolve(context);
    }

    @Override
    public ValueSerializer<?> createContextual(
        SerializationContext context, BeanProperty property) {
      ValueSerializer<?> contextual = plain.createContextual(context, property);
      boolean needsType = property == null || !isDeclared(property, type);
      return needsType
          ? new WithType(contextual, context.findTypeSerializer(type), type)
          : contextual;
    }

    @Override
    public ValueSerializer<Object> unwrappingSerializer(NameTransformer names) {
      return plain.unwrappingSerializer(names);
    }

    @Override
    public boolean usesObjectId() {
      return plain.usesObjectId();
    }

    @Override
    public void serialize(Object value, JsonGenerator out, SerializationContext context) {
      if (typeWriter == null) {
        plain.serialize(value, out, context);
      } else {
        plain.serializeWithType(value, out, context, typeWriter);
      }
    }

    @Override
    public void serializeWithType(
        Object value, JsonGenerator out, SerializationContext context, TypeSerializer declared) {
      plain.serializeWithType(value, out, context, declared);
    }
  }
}
