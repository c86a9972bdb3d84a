// Passes records through Confluent's AvroConverter, first as a sink of Kafka Connect does, and then as a source.
//
//     java Connect.java TASKS RESULTS
//
// Both files have a JSON array. java.py makes the tasks.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import io.confluent.connect.avro.AvroConverter;
import java.io.File;
import java.util.ArrayList;
import java.util.Map;

public class Connect {
    @SuppressWarnings("unchecked")
    public static void main(String[] files) throws Exception {
        var json = new ObjectMapper();
        var results = new ArrayList<Object>();
        for (JsonNode task : json.readTree(new File(files[0]))) {
            var converter = new AvroConverter();
            converter.configure(json.convertValue(task.get("settings"), Map.class), false);
            String topic = task.get("topic").asText();
            var read = converter.toConnectData(topic, task.get("record").binaryValue());
            byte[] copy = converter.fromConnectData(topic + "-copy", read.schema(), read.value());
            results.add(Map.of("version", read.schema().version(), "copy", copy));
        }
        json.writeValue(new File(files[1]), results);
        System.exit(0);
    }
}
