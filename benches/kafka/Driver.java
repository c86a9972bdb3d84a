// Java's clients in one JVM, which stays warm from run to run. `java_driver.py` starts it.
//
// Each line of the input is a command, an address, a topic and the command's arguments. The response is a line with one
// number. Any failure ends the program. A line `login ADDRESS USER PASSWORD CA_FILE` has no response, and makes all
// later clients of that address use TLS and SCRAM.

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public record Driver(String address, String topic) {
    static final long SECOND = 1_000_000_000;
    static final long TIMEOUT = 120 * SECOND;
    static final int DEFAULT_BATCH_BYTES = 16 << 10;
    // An open load sends records of this size at a fixed rate, whatever the server does.
    static final int LOAD_BYTES = 1024;
    static final byte[] TEXT = randomText(8 << 20);
    // The settings for each address that needs a login.
    static final Map<String, Map<String, Object>> LOGINS = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            if (words[0].equals("login")) {
                LOGINS.put(words[1], login(words[2], words[3], line.split(" ", 5)[4]));
                continue;
            }
            var driver = new Driver(words[1], words[2]);
            System.out.println(switch (words[0]) {
                case "produce" -> driver.produce(number(words[3]), number(words[4]), number(words[5]));
                case "send" -> driver.send(words[3], number(words[4]), Path.of(line.split(" ", 6)[5]));
                case "consume" -> driver.consume(number(words[3]));
                case "latency" -> driver.latency(number(words[3]), number(words[4]));
                case "stall" -> driver.stall(words[3], number(words[4]), number(words[5]));
                case "replicate" -> driver.replicate();
                default -> throw new IllegalArgumentException(line);
            });
        }
    }

    /** Returns the seconds until all records are acknowledged. */
    double produce(int nRecords, int nBytes, int batchBytes) {
        try (var producer = producer(batchBytes)) {
            producer.partitionsFor(topic);
            long began = System.nanoTime();
            for (int index = 0; index < nRecords; index++) {
                producer.send(new ProducerRecord<>(topic, value(index, nBytes)), Driver::check);
            }
            producer.flush();
            return secondsSince(began);
        }
    }

    /** Sends each line of a file as a record, in batches with this codec. Returns the seconds that it takes. */
    double send(String codec, int batchBytes, Path file) throws IOException {
        var settings = settings(Map.of("compression.type", codec, "batch.size", batchBytes));
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
                var lines = Files.lines(file)) {
            producer.partitionsFor(topic);
            long began = System.nanoTime();
            lines.forEach(line -> producer.send(new ProducerRecord<>(topic, line.getBytes()), Driver::check));
            producer.flush();
            return secondsSince(began);
        }
    }

    /** Returns the seconds that it takes to read the topic from its start. */
    double consume(int nRecords) {
        try (var consumer = consumer()) {
            consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
            long began = System.nanoTime();
            receive(consumer, nRecords);
            return secondsSince(began);
        }
    }

    /** Returns the median seconds from when a record of an open load is due until a consumer has it. */
    double latency(int nRecords, int rate) {
        try (var producer = producer(DEFAULT_BATCH_BYTES); var consumer = consumer()) {
            // A partition's first record costs more than later ones, so it isn't measured.
            for (var partition : consumer.assignment()) {
                consumer.seek(partition, 0);
                producer.send(new ProducerRecord<>(topic, partition.partition(), null, value(0, 1)), Driver::check);
            }
            receive(consumer, consumer.assignment().size());

            long began = System.nanoTime();
            new Thread(() -> {
                for (int index = 0; index < nRecords; index++) {
                    long due = waitUntil(began + index * SECOND / rate);
                    byte[] key = ByteBuffer.allocate(Long.BYTES).putLong(due).array();
                    producer.send(new ProducerRecord<>(topic, key, value(index, LOAD_BYTES)), Driver::check);
                }
            }).start();

            var latencies = new ArrayList<Double>();
            while (latencies.size() < nRecords) {
                checkTimeout(began);
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    latencies.add(secondsSince(ByteBuffer.wrap(record.key()).getLong()));
                }
            }
            latencies.sort(null);
            return latencies.get(nRecords / 2);
        }
    }

    /** Returns the most seconds that a record of an open load waits for its response while a topic is created. */
    double stall(String newTopic, int nPartitions, int rate) throws Exception {
        try (var producer = producer(DEFAULT_BATCH_BYTES); var admin = admin()) {
            producer.send(new ProducerRecord<>(topic, value(0, 1))).get();
            admin.describeCluster().controller().get();
            var creation = CompletableFuture.runAsync(() -> create(admin, newTopic, nPartitions));
            var longest = new AtomicLong();
            long began = System.nanoTime();
            for (int index = 0; !creation.isDone(); index++) {
                long due = waitUntil(began + index * SECOND / rate);
                producer.send(new ProducerRecord<>(topic, value(index, LOAD_BYTES)), (metadata, error) -> {
                    check(metadata, error);
                    longest.accumulateAndGet(System.nanoTime() - due, Math::max);
                });
            }
            creation.get();
            producer.flush();
            return (double) longest.get() / SECOND;
        }
    }

    /** Gives each partition of one replica a second one. Returns the seconds until all have caught up. */
    double replicate() throws Exception {
        try (var admin = admin()) {
            var brokers = admin.describeCluster().nodes().get().stream().map(node -> node.id()).toList();
            var plan = new HashMap<TopicPartition, Optional<NewPartitionReassignment>>();
            for (var partition : admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions()) {
                int leader = partition.leader().id();
                int other = brokers.get((brokers.indexOf(leader) + 1) % brokers.size());
                var replicas = new NewPartitionReassignment(List.of(leader, other));
                plan.put(new TopicPartition(topic, partition.partition()), Optional.of(replicas));
            }

            long began = System.nanoTime();
            admin.alterPartitionReassignments(plan).all().get();
            while (!admin.listPartitionReassignments(plan.keySet()).reassignments().get().isEmpty()) {
                checkTimeout(began);
                Thread.sleep(20);
            }
            return secondsSince(began);
        }
    }

    /** Returns once all partitions respond, because Kafka creates their files only after it has responded. */
    static void create(Admin admin, String topic, int nPartitions) {
        var ends = new HashMap<TopicPartition, OffsetSpec>();
        for (int partition = 0; partition < nPartitions; partition++) {
            ends.put(new TopicPartition(topic, partition), OffsetSpec.latest());
        }
        long began = System.nanoTime();
        try {
            admin.createTopics(List.of(new NewTopic(topic, nPartitions, (short) 1))).all().get();
            while (!respond(admin, ends)) {
                checkTimeout(began);
                Thread.sleep(50);
            }
        } catch (ExecutionException | InterruptedException error) {
            fail(error);
        }
    }

    static boolean respond(Admin admin, Map<TopicPartition, OffsetSpec> ends)
            throws ExecutionException, InterruptedException {
        try {
            admin.listOffsets(ends).all().get();
            return true;
        } catch (ExecutionException error) {
            if (error.getCause() instanceof RetriableException) {
                return false;
            }
            throw error;
        }
    }

    static void receive(KafkaConsumer<byte[], byte[]> consumer, int nRecords) {
        long began = System.nanoTime();
        int nReceived = 0;
        while (nReceived < nRecords) {
            checkTimeout(began);
            nReceived += consumer.poll(Duration.ofMillis(100)).count();
        }
        if (nReceived != nRecords) {
            throw new IllegalStateException("the consumer got " + nReceived + " records instead of " + nRecords);
        }
    }

    KafkaProducer<byte[], byte[]> producer(int batchBytes) {
        var settings = settings(Map.of("batch.size", batchBytes));
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    /** A consumer of all partitions. It has no group, whose forming would take longer than a run. */
    KafkaConsumer<byte[], byte[]> consumer() {
        var settings = settings(Map.of());
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var partitions = consumer.partitionsFor(topic).stream();
        consumer.assign(partitions.map(each -> new TopicPartition(topic, each.partition())).toList());
        return consumer;
    }

    Admin admin() {
        return Admin.create(settings(Map.of()));
    }

    /** Adds the address and its login to the settings of a client. */
    Map<String, Object> settings(Map<String, Object> own) {
        var settings = new HashMap<>(own);
        settings.putAll(LOGINS.getOrDefault(address, Map.of()));
        settings.put("bootstrap.servers", address);
        return settings;
    }

    static Map<String, Object> login(String user, String password, String caFile) {
        String module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        return Map.of(
            "security.protocol", "SASL_SSL",
            "ssl.truststore.type", "PEM",
            "ssl.truststore.location", caFile,
            "sasl.mechanism", "SCRAM-SHA-512",
            "sasl.jaas.config", "%s required username=\"%s\" password=\"%s\";".formatted(module, user, password));
    }

    static byte[] randomText(int nBytes) {
        byte[] noise = new byte[nBytes];
        new Random(1).nextBytes(noise);
        return Base64.getEncoder().encode(noise);
    }

    static byte[] value(int index, int nBytes) {
        int start = (int) ((long) index * nBytes % (TEXT.length - nBytes));
        return Arrays.copyOfRange(TEXT, start, start + nBytes);
    }

    static long waitUntil(long time) {
        while (System.nanoTime() < time) {
            LockSupport.parkNanos(time - System.nanoTime());
        }
        return time;
    }

    static double secondsSince(long time) {
        return (double) (System.nanoTime() - time) / SECOND;
    }

    static int number(String word) {
        return Integer.parseInt(word);
    }

    static void checkTimeout(long began) {
        if (System.nanoTime() - began > TIMEOUT) {
            throw new IllegalStateException("a run has taken more than " + TIMEOUT / SECOND + " s");
        }
    }

    static void check(RecordMetadata metadata, Exception error) {
        if (error != null) {
            fail(error);
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        System.exit(1);
    }
}
