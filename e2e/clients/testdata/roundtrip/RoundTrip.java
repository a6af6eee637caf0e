import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.protobuf.DescriptorProtos;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.util.JsonFormat;
import com.squareup.wire.schema.Location;
import com.squareup.wire.schema.internal.parser.MessageElement;
import com.squareup.wire.schema.internal.parser.ProtoFileElement;
import com.squareup.wire.schema.internal.parser.ProtoParser;
import com.squareup.wire.schema.internal.parser.TypeElement;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;

/**
 * Uses the libraries on which Confluent's serializers are built, because Maven Central lacks the serializers.
 * Like them, it counts the message blocks that Wire parses.
 * See roundTripRecord in roundtrip_test.go for the protocol.
 */
public class RoundTrip {
    static final ObjectMapper JSON = new ObjectMapper();
    static final Map<String, JsonNode> responses = new HashMap<>();
    static String url;

    public static void main(String[] args) throws Exception {
        url = args[1];
        JsonNode records = JSON.readTree(System.in);
        for (JsonNode record : records) {
            if (args[0].equals("write")) {
                write((ObjectNode) record);
            } else {
                read((ObjectNode) record);
            }
        }
        JSON.writeValue(System.out, records);
    }

    static void write(ObjectNode record) throws Exception {
        String path = subjectPath(record) + "/versions?normalize=" + record.get("normalize");
        String message = record.get("message").toString();
        JsonNode schema = record.get("schema");
        var bytes = new ByteArrayOutputStream();
        var out = new DataOutputStream(bytes);
        var encoder = EncoderFactory.get().directBinaryEncoder(out, null); // Message indexes are Avro integers.
        out.write(0);
        if (record.get("avro").asBoolean()) {
            Schema parsed = parseAvro(schema);
            out.writeInt(submit(path, schema, parsed.toString()));
            var decoder = DecoderFactory.get().jsonDecoder(parsed, message);
            Object value = new GenericDatumReader<>(parsed).read(null, decoder);
            new GenericDatumWriter<>(parsed).write(value, encoder);
        } else {
            ProtoFileElement parsed = parseProtobuf(schema);
            out.writeInt(submit(path, schema, parsed.toSchema()));
            String[] names = record.get("type").asText().split("\\.");
            encoder.writeInt(names.length - 1);
            List<TypeElement> blocks = messageBlocks(parsed.getTypes());
            for (int i = 1; i < names.length; i++) {
                int index = blocks.stream().map(TypeElement::getName).toList().indexOf(names[i]);
                encoder.writeInt(index);
                blocks = messageBlocks(blocks.get(index).getNestedTypes());
            }
            FileDescriptor file = link(record.at("/descriptors/0"), record.at("/descriptors/1"));
            var builder = DynamicMessage.newBuilder(findMessage(file, record.get("type").asText()));
            JsonFormat.parser().merge(message, builder);
            builder.build().writeTo(out);
        }
        record.put("value", bytes.toByteArray());
    }

    static void read(ObjectNode record) throws Exception {
        var in = new DataInputStream(new ByteArrayInputStream(record.get("value").binaryValue()));
        var decoder = DecoderFactory.get().directBinaryDecoder(in, null);
        in.readByte();
        String path = "/schemas/ids/" + in.readInt();
        JsonNode schema = request(path, null);
        var ids = record.putArray("ids");
        String type, message;
        if (record.get("avro").asBoolean()) {
            Schema parsed = parseAvro(schema);
            type = parsed.getFullName();
            message = new GenericDatumReader<>(parsed).read(null, decoder).toString();
            ids.add(submit(subjectPath(record), schema, parsed.toString()));
            ids.add(submit(subjectPath(record), JSON.createObjectNode(), parsed.toString())); // without references
        } else {
            ProtoFileElement parsed = parseProtobuf(schema);
            type = parsed.getPackageName();
            List<TypeElement> types = parsed.getTypes();
            int count = decoder.readInt();
            for (int i = 0; i < Math.max(count, 1); i++) {
                TypeElement block = messageBlocks(types).get(count == 0 ? 0 : decoder.readInt());
                type += "." + block.getName();
                types = block.getNestedTypes();
            }
            FileDescriptor file = link(
                request("/subjects/common.proto/versions/1?format=serialized", null).get("schema"),
                request(path + "?format=serialized", null).get("schema"));
            message = JsonFormat.printer().print(DynamicMessage.parseFrom(findMessage(file, type), in));
            ids.add(submit(subjectPath(record), schema, parsed.toSchema()));
            ids.add(submit(subjectPath(record), schema,
                Base64.getEncoder().encodeToString(file.toProto().toByteArray())));
        }
        record.put("type", type).set("message", JSON.readTree(message));
    }

    static Schema parseAvro(JsonNode schema) throws IOException {
        var parser = new Schema.Parser();
        parser.parse(request("/subjects/common.Money/versions/1", null).get("schema").asText());
        return parser.parse(schema.get("schema").asText());
    }

    static ProtoFileElement parseProtobuf(JsonNode schema) {
        return ProtoParser.Companion.parse(Location.get(""), schema.get("schema").asText());
    }

    static List<TypeElement> messageBlocks(List<TypeElement> types) {
        return types.stream().filter(MessageElement.class::isInstance).toList();
    }

    static FileDescriptor link(JsonNode common, JsonNode main) throws Exception {
        var named = FileDescriptorProto.parseFrom(common.binaryValue()).toBuilder().setName("common.proto").build();
        var imported = FileDescriptor.buildFrom(named, new FileDescriptor[] {DescriptorProtos.getDescriptor()});
        return FileDescriptor.buildFrom(FileDescriptorProto.parseFrom(main.binaryValue()),
            new FileDescriptor[] {imported});
    }

    static Descriptor findMessage(FileDescriptor file, String type) {
        String[] names = type.split("\\.");
        Descriptor message = file.findMessageTypeByName(names[1]);
        for (int i = 2; i < names.length; i++) {
            message = message.findNestedTypeByName(names[i]);
        }
        return message;
    }

    static String subjectPath(JsonNode record) {
        return "/subjects/" + record.get("topic").asText() + "-value";
    }

    /** Posts text with the type and references of schema, and returns the ID. */
    static int submit(String path, JsonNode schema, String text) throws IOException {
        ObjectNode body = schema.deepCopy();
        return request(path, body.retain("schemaType", "references").put("schema", text)).get("id").asInt();
    }

    static JsonNode request(String path, JsonNode body) throws IOException {
        String key = path + " " + body;
        if (!responses.containsKey(key)) {
            var connection = (HttpURLConnection) URI.create(url + path).toURL().openConnection();
            if (body != null) {
                connection.setDoOutput(true);
                connection.setRequestProperty("Content-Type", "application/json");
                JSON.writeValue(connection.getOutputStream(), body);
            }
            if (connection.getResponseCode() != 200) {
                throw new IOException(JSON.readTree(connection.getErrorStream()) + " for " + key);
            }
            responses.put(key, JSON.readTree(connection.getInputStream()));
        }
        return responses.get(key);
    }
}
