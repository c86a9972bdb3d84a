// The part of gaps.py that needs Java: a consumer, and the stores in which a worker of Kafka Connect keeps its state.
//
//     java Gaps.java BROKER read TOPIC OFFSET END    prints the offsets of the records up to END
//     java Gaps.java BROKER connect NAME             adds a connector, and prints those that each store knows

import com.fasterxml.jackson.databind.ObjectMapper;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.runtime.ConnectorStatus;
import org.apache.kafka.connect.runtime.distributed.DistributedConfig;
import org.apache.kafka.connect.storage.*;
import org.apache.kafka.connect.util.SharedTopicAdmin;

public class Gaps {
    static final long WAIT_SECONDS = 60;

    public static void main(String[] args) throws Exception {
        // A client that is stuck before a gap would wait for ever.
        new Timer(true).schedule(new TimerTask() {
            public void run() {
                Runtime.getRuntime().halt(1);
            }
        }, 3000 * WAIT_SECONDS);
        Object result = args[1].equals("read")
                ? read(args[0], args[2], Long.parseLong(args[3]), Long.parseLong(args[4]))
                : connect(args[0], args[2]);
        System.out.println(new ObjectMapper().writeValueAsString(result));
        System.exit(0);
    }

    static List<Long> read(String broker, String topic, long offset, long end) {
        Map<String, Object> settings = Map.of("bootstrap.servers", broker, "auto.offset.reset", "none");
        var partition = new TopicPartition(topic, 0);
        var offsets = new ArrayList<Long>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, offset);
            while (consumer.position(partition) != end) {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> offsets.add(record.offset()));
            }
        }
        return offsets;
    }

    static Map<String, Set<String>> connect(String broker, String name) throws Exception {
        var settings = new HashMap<>(Map.of("bootstrap.servers", broker, "group.id", "connect"));
        settings.put("key.converter", JsonConverter.class.getName());
        settings.put("value.converter", JsonConverter.class.getName());
        Map.of("config", "configs", "offset", "offsets", "status", "states").forEach((store, topic) -> {
            settings.put(store + ".storage.topic", "connect-" + topic);
            settings.put(store + ".storage.replication.factor", "1");
        });
        var config = new DistributedConfig(settings);
        var admin = new SharedTopicAdmin(Map.of("bootstrap.servers", broker));
        var converter = new JsonConverter();
        converter.configure(Map.of("schemas.enable", false), false);

        var configs = new KafkaConfigBackingStore(converter, config, null, admin, "worker-");
        var listener = ConfigBackingStore.UpdateListener.class;
        var idle = Proxy.newProxyInstance(listener.getClassLoader(), new Class<?>[] {listener}, (it, call, of) -> null);
        configs.setUpdateListener(listener.cast(idle));
        configs.start();
        configs.putConnectorConfig(name, Map.of("name", name), null);

        var offsets = new KafkaOffsetBackingStore(admin, () -> "worker-", converter);
        offsets.configure(config);
        offsets.start();
        offsets.set(Map.of(bytes(name), bytes(name)), (error, result) -> {}).get(WAIT_SECONDS, TimeUnit.SECONDS);
        var withOffset = new TreeSet<String>();
        var keys = List.of(bytes("first"), bytes("second"));
        for (var value : offsets.get(keys).get(WAIT_SECONDS, TimeUnit.SECONDS).values()) {
            if (value != null) {
                withOffset.add(new String(value.array()));
            }
        }

        var states = new KafkaStatusBackingStore(Time.SYSTEM, converter, admin, "worker-");
        states.configure(config);
        states.start();
        states.put(new ConnectorStatus(name, ConnectorStatus.State.RUNNING, "worker", 1, "1"));
        while (states.get(name) == null) {
            Thread.sleep(50);
        }

        var withConfig = new TreeSet<>(configs.snapshot().connectors());
        return Map.of("configs", withConfig, "offsets", withOffset, "states", new TreeSet<>(states.connectors()));
    }

    static ByteBuffer bytes(String text) {
        return ByteBuffer.wrap(text.getBytes());
    }
}
