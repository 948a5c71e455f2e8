import com.fasterxml.jackson.databind.JsonNode;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.pulsar.client.api.Schema;
import org.apache.pulsar.common.schema.KeyValueEncodingType;
import org.apache.pulsar.common.schema.SchemaInfo;
import org.apache.pulsar.common.schema.SchemaType;

/** Makes the schema of a producer from {type, definition}, or from {type: "KEY_VALUE", key, value, encoding}. */
class Schemas {
    static Schema<?> of(JsonNode request) {
        SchemaType type = SchemaType.valueOf(request.path("type").asText("BYTES"));
        if (type == SchemaType.BYTES) {
            return Schema.BYTES;
        }
        if (type == SchemaType.KEY_VALUE) {
            return Schema.KeyValue(of(request.path("key")), of(request.path("value")), KeyValueEncodingType.valueOf(request.get("encoding").asText()));
        }
        byte[] definition = request.path("definition").asText().getBytes(StandardCharsets.UTF_8);
        return new Declared(SchemaInfo.builder().name("").type(type).schema(definition).properties(Map.of()).build());
    }

    /** Registers a schema and sends values as they are given. For AVRO they are given in Avro's JSON encoding. */
    record Declared(SchemaInfo info) implements Schema<byte[]> {
        @Override
        public byte[] encode(byte[] value) {
            if (value == null || info.getType() != SchemaType.AVRO) {
                return value;
            }
            try {
                var avro = new org.apache.avro.Schema.Parser().parse(info.getSchemaDefinition());
                Object datum = new GenericDatumReader<>(avro).read(null, DecoderFactory.get().jsonDecoder(avro, new ByteArrayInputStream(value)));
                ByteArrayOutputStream binary = new ByteArrayOutputStream();
                new GenericDatumWriter<>(avro).write(datum, EncoderFactory.get().directBinaryEncoder(binary, null));
                return binary.toByteArray();
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }

        @Override
        public SchemaInfo getSchemaInfo() {
            return info;
        }

        @Override
        public Schema<byte[]> clone() {
            return this;
        }
    }
}
