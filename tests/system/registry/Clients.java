// Runs tasks with Confluent's Java clients.
//
//     java Clients.java TASKS RESULTS
//
// Both files have a JSON array. java.py makes the tasks.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.DescriptorProtos.FileDescriptorSet;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.Message;
import com.google.protobuf.util.JsonFormat;
import io.confluent.kafka.schemaregistry.avro.AvroSchema;
import io.confluent.kafka.schemaregistry.client.rest.RestService;
import io.confluent.kafka.serializers.KafkaAvroDeserializer;
import io.confluent.kafka.serializers.KafkaAvroSerializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufDeserializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufSerializer;
import java.io.File;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.DecoderFactory;

public class Clients {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] files) throws Exception {
        var results = new ArrayList<Object>();
        for (JsonNode task : JSON.readTree(new File(files[0]))) {
            results.add(run(task));
        }
        JSON.writeValue(new File(files[1]), results);
        System.exit(0);
    }

    @SuppressWarnings("unchecked")
    static Object run(JsonNode task) throws Exception {
        Map<String, Object> settings = JSON.convertValue(task.get("settings"), Map.class);
        String topic = task.path("topic").asText();
        String schema = task.path("schema").asText();
        switch (task.get("do").asText()) {
            case "print":
                return new Schema.Parser().parse(schema).toString();
            case "normalize":
                return new AvroSchema(schema).normalize().canonicalString();
            case "write AVRO":
                var avroSerializer = new KafkaAvroSerializer();
                avroSerializer.configure(settings, false);
                return avroSerializer.serialize(topic, avroRecord(schema, task.get("value")));
            case "write PROTOBUF":
                var protobufSerializer = new KafkaProtobufSerializer<Message>();
                protobufSerializer.configure(settings, false);
                Message written = message(task.get("schema").binaryValue(), task.get("value"));
                return protobufSerializer.serialize(topic, written);
            case "read AVRO":
                var avroDeserializer = new KafkaAvroDeserializer();
                avroDeserializer.configure(settings, false);
                return JSON.readTree(avroDeserializer.deserialize(topic, task.get("record").binaryValue()).toString());
            case "read PROTOBUF":
                var protobufDeserializer = new KafkaProtobufDeserializer<Message>();
                protobufDeserializer.configure(settings, false);
                Message read = protobufDeserializer.deserialize(topic, task.get("record").binaryValue());
                return JSON.readTree(JsonFormat.printer().print(read));
            case "type PROTOBUF":
                var typeReader = new KafkaProtobufDeserializer<Message>();
                typeReader.configure(settings, false);
                var types = new ArrayList<String>();
                for (JsonNode record : task.get("records")) {
                    types.add(typeReader.deserialize(topic, record.binaryValue()).getDescriptorForType().getFullName());
                }
                return types;
            case "manage":
                return manage(new RestService((String) settings.get("schema.registry.url")), topic, schema);
            default:
                throw new IllegalArgumentException("unknown task: " + task);
        }
    }

    static Object avroRecord(String text, JsonNode value) throws Exception {
        Schema schema = new Schema.Parser().parse(text);
        return new GenericDatumReader<>(schema).read(null, DecoderFactory.get().jsonDecoder(schema, value.toString()));
    }

    // The type is the first message of the last file. A generated class has the same descriptor.
    static Message message(byte[] descriptorSet, JsonNode value) throws Exception {
        var files = new LinkedHashMap<String, FileDescriptor>();
        FileDescriptor last = null;
        for (var file : FileDescriptorSet.parseFrom(descriptorSet).getFileList()) {
            var imports = file.getDependencyList().stream().map(files::get).toArray(FileDescriptor[]::new);
            last = FileDescriptor.buildFrom(file, imports);
            files.put(file.getName(), last);
        }
        var builder = DynamicMessage.newBuilder(last.getMessageTypes().get(0));
        JsonFormat.parser().merge(value.toString(), builder);
        return builder.build();
    }

    // Makes the calls with which AKHQ creates, shows and deletes a subject.
    static Object manage(RestService registry, String subject, String schema) throws Exception {
        registry.registerSchema(schema, "AVRO", List.of(), subject);
        int id = registry.getLatestVersion(subject).getId();
        return List.of(
            registry.getAllSubjects().contains(subject),
            registry.getConfig(null).getCompatibilityLevel(),
            registry.updateCompatibility("FULL", subject).getCompatibilityLevel(),
            registry.getConfig(Map.of(), subject, true).getCompatibilityLevel(),
            registry.getAllVersions(subject),
            registry.getVersion(subject, 1).getSchemaType(),
            registry.getAllVersionsById(id).get(0).getSubject(),
            registry.lookUpSubjectVersion(new Schema.Parser().parse(schema).toString(), subject, false).getVersion(),
            registry.deleteSubject(Map.of(), subject));
    }
}
