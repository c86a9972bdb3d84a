// The load of `benches/kafka/fleet`, which builds and runs it: many Kafka producers, and consumers that follow them.
// All run in one thread, so that they leave most of the CPU to the server.
//
//     fleet IP PORT TOPIC RATE WINDOW LEAD_IN SECONDS MAX_RECORDS VALUE_BYTES BATCH_RECORDS
//
// A producer behaves like Java's default one. It is idempotent, waits for 5 ms or for a full batch of 16 KiB, then
// sends one batch for each partition that has records, and has up to five requests in flight. A consumer has a share of
// the partitions, and one fetch in flight. It doesn't join a group or commit. The topic must be empty, and have one
// leader.
//
// RATE records are due each second, whatever the server does. With a RATE of 0, WINDOW records are always on their way
// to the consumers. Unless BATCH_RECORDS is 0, each batch has exactly so many records.
//
// The program prints `begin` after LEAD_IN seconds, and `end` SECONDS later, or once it has made MAX_RECORDS. Then it
// waits for the remaining records, and prints its figures as JSON. It fails unless each group has received exactly the
// records that were acknowledged, at the acknowledged offsets.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define WITH_CRC __attribute__((target("sse4.2")))
#define CRC_OF_WORD _mm_crc32_u64
#define CRC_OF_BYTE _mm_crc32_u8
#else
#include <arm_acle.h>
#define WITH_CRC __attribute__((target("+crc")))
#define CRC_OF_WORD __crc32cd
#define CRC_OF_BYTE __crc32cb
#endif

enum { N_PARTITIONS = 48, N_PRODUCERS = 16, N_GROUPS = 2, N_MEMBERS = 3 };
enum { N_CLIENTS = N_PRODUCERS + N_GROUPS * N_MEMBERS, SHARE = N_PARTITIONS / N_MEMBERS };
enum { PRODUCE = 0, FETCH = 1, INIT_PRODUCER_ID = 22 };
enum { BATCH_BYTES = 16 << 10, REQUEST_BYTES = 1 << 20, RESPONSE_BYTES = 64 << 20, MAX_IN_FLIGHT = 5 };
enum { BATCH_HEADER_BYTES = 61, KEY_BYTES = 8, RECORD_OVERHEAD_BYTES = KEY_BYTES + 9, N_VALUES = 50021 };
// Times are in nanoseconds. A consumer's pause between two fetches stands for its work and for the network.
enum { MS = 1000000, SECOND = 1000 * MS, LINGER = 5 * MS, CONSUMER_PAUSE = MS / 2 };
enum { PATIENCE_SECONDS = 60, BUCKET = MS / 50, N_BUCKETS = PATIENCE_SECONDS * (SECOND / BUCKET) };

// A record is nothing but the time at which it was due. That is its key, and determines its value.
typedef int64_t Record;

// A producer's records for one partition. Those from `acked` to `sent` are in flight, and those up to `end` wait.
typedef struct {
    Record *records;
    size_t acked, sent, end, capacity;
    int32_t sequence;
} Queue;

// How many records a partition has, and a digest of them and their offsets.
typedef struct {
    int64_t n_records;
    uint64_t digest;
} Tally;

typedef struct {
    int fd, n_in_flight;
    // When the next request is due.
    int64_t next;
    uint8_t *request, *responses;
    size_t request_bytes, written_bytes, response_bytes;
    // Only a producer has these. `batch_sizes` is a ring with an entry for each request in flight.
    int64_t id, n_requests;
    int next_partition, batch_sizes[MAX_IN_FLIGHT][N_PARTITIONS];
    Queue queues[N_PARTITIONS];
    // Only a consumer has these.
    int first_partition;
    Tally received[N_PARTITIONS];
} Client;

static const char *topic;
static int value_bytes, batch_records;
// Latencies count for the records that are due between these times.
static int64_t measured_from, measured_until;
static int64_t n_made, n_acked, n_received, n_batches, n_batch_bytes;
static int latencies[N_BUCKETS];
static Tally acked[N_PARTITIONS];
static Client clients[N_CLIENTS];
// Each value is a part of this text.
static uint8_t letters[N_VALUES + BATCH_BYTES];
// Where the functions below write a request, or read a response.
static uint8_t *cursor;

static void fail(const char *what, long number) {
    fprintf(stderr, "fleet: %s %ld\n", what, number);
    exit(1);
}

static int64_t time_of(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (int64_t)time.tv_sec * SECOND + time.tv_nsec;
}

static int64_t now(void) { return time_of(CLOCK_MONOTONIC); }

static int64_t least(int64_t one, int64_t other) { return one < other ? one : other; }

static void put(int64_t value, int n_bytes) {
    while (n_bytes--) *cursor++ = value >> 8 * n_bytes;
}

static void put_at(uint8_t *place, uint32_t value) { memcpy(place, &(uint32_t){htonl(value)}, 4); }

static void put_string(const char *text) {
    put(strlen(text), 2);
    cursor = mempcpy(cursor, text, strlen(text));
}

static void put_varint(unsigned value) {
    for (value *= 2; value > 127; value >>= 7) *cursor++ = value | 128;
    *cursor++ = value;
}

static int varint_bytes(int value) { return 1 + (value >= 1 << 6) + (value >= 1 << 13); }

static int64_t get(int n_bytes) {
    uint64_t value = (int8_t)*cursor++;
    while (--n_bytes) value = value << 8 | *cursor++;
    return value;
}

static int64_t get_varint(void) {
    uint64_t value = 0;
    for (int shift = 0;; shift += 7) {
        value |= (uint64_t)(*cursor & 127) << shift;
        if (*cursor++ < 128) return value >> 1 ^ -(value & 1);
    }
}

// Skips the start of an array with one topic, and returns the number of its partitions.
static int get_topic(void) {
    cursor += 4 + 2 + strlen(topic);
    return get(4);
}

WITH_CRC static uint32_t crc32c(const uint8_t *start, const uint8_t *end) {
    uint32_t crc = ~0u;
    for (uint64_t word; start + 8 <= end; start += 8) {
        memcpy(&word, start, 8);
        crc = CRC_OF_WORD(crc, word);
    }
    while (start < end) crc = CRC_OF_BYTE(crc, *start++);
    return ~crc;
}

static const uint8_t *value_of(Record record) { return letters + (uint64_t)record * 7919 % N_VALUES; }

static void count(Tally *tally, int64_t offset, Record record) {
    tally->n_records++;
    tally->digest += (uint64_t)record * (2 * offset + 1);
}

static double latency_ms(double quantile) {
    int64_t total = 0, seen = 0;
    for (int bucket = 0; bucket < N_BUCKETS; bucket++) total += latencies[bucket];
    int bucket = 0;
    while ((seen += latencies[bucket]) < quantile * total) bucket++;
    return (bucket + 0.5) * BUCKET / MS;
}

static void begin_request(Client *client, int api, int version) {
    cursor = client->request + 4;
    put(api, 2), put(version, 2), put(0, 4), put_string("fleet");
}

static bool is_writing(const Client *client) { return client->written_bytes < client->request_bytes; }

static void write_request(Client *client) {
    size_t rest = client->request_bytes - client->written_bytes;
    ssize_t n_bytes = send(client->fd, client->request + client->written_bytes, rest, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n_bytes < 0 && errno != EAGAIN) fail("sending a request fails with errno", errno);
    if (n_bytes > 0) client->written_bytes += n_bytes;
}

static void end_request(Client *client) {
    client->request_bytes = cursor - client->request;
    client->written_bytes = 0;
    client->n_in_flight++;
    put_at(client->request, client->request_bytes - 4);
    write_request(client);
}

// Lets the producer's next request be due no later than this queue needs.
static void schedule(Client *producer, const Queue *queue) {
    int n_waiting = queue->end - queue->sent;
    if (n_waiting == 0) return;
    producer->next = least(producer->next, n_waiting >= batch_records ? 0 : queue->records[queue->sent] + LINGER);
}

static void enqueue(Queue *queue, Record record) {
    if (queue->end == queue->capacity) {
        queue->sent -= queue->acked;
        queue->end -= queue->acked;
        if (queue->acked) memmove(queue->records, queue->records + queue->acked, sizeof(Record) * queue->end);
        queue->acked = 0;
        if (2 * queue->end >= queue->capacity) {
            queue->capacity = 2 * queue->capacity + 64;
            queue->records = realloc(queue->records, sizeof(Record) * queue->capacity);
        }
    }
    queue->records[queue->end++] = record;
}

// Gives a random producer records for a random partition. No two records have the same time.
static void make_records(int n_records, int64_t due) {
    static uint64_t chance = 1;
    static Record last;
    chance = chance * 6364136223846793005 + 1442695040888963407;
    Client *producer = clients + (chance >> 48) % N_PRODUCERS;
    Queue *queue = producer->queues + (chance >> 24 & 0xffffff) % N_PARTITIONS;
    for (n_made += n_records; n_records--;) enqueue(queue, last = due > last ? due : last + 1);
    schedule(producer, queue);
}

static void put_batch(const Client *producer, Queue *queue, int n_records, int64_t timestamp) {
    uint8_t *batch = cursor += 4;
    // The first offset, the length, the leader's epoch, the format, the checksum and the attributes.
    put(0, 8), put(0, 4), put(-1, 4), put(2, 1), put(0, 4), put(0, 2);
    put(n_records - 1, 4), put(timestamp, 8), put(timestamp, 8);
    put(producer->id, 8), put(0, 2), put(queue->sequence, 4), put(n_records, 4);
    for (int index = 0; index < n_records; index++) {
        Record record = queue->records[queue->sent++];
        // The attributes, the time's delta, the key's length and the number of headers take one byte each.
        put_varint(4 + varint_bytes(index) + KEY_BYTES + varint_bytes(value_bytes) + value_bytes);
        put(0, 2), put_varint(index), put_varint(KEY_BYTES), put(record, KEY_BYTES), put_varint(value_bytes);
        cursor = mempcpy(cursor, value_of(record), value_bytes);
        put_varint(0);
    }
    put_at(batch - 4, cursor - batch);
    put_at(batch + 8, cursor - batch - 12);
    put_at(batch + 17, crc32c(batch + 21, cursor));
    queue->sequence += n_records;
    n_batches++;
    n_batch_bytes += cursor - batch;
}

static void send_produce(Client *producer) {
    begin_request(producer, PRODUCE, 7);
    // No transactional id, acks=all, and the timeout.
    put(-1, 2), put(-1, 2), put(1000 * PATIENCE_SECONDS, 4), put(1, 4), put_string(topic);
    uint8_t *partitions = cursor;
    cursor += 4;
    int n_partitions = 0, *sizes = producer->batch_sizes[producer->n_requests++ % MAX_IN_FLIGHT];
    int64_t timestamp = time_of(CLOCK_REALTIME) / MS;
    for (int turn = 0; turn < N_PARTITIONS && cursor - producer->request < REQUEST_BYTES; turn++) {
        int partition = producer->next_partition++ % N_PARTITIONS;
        Queue *queue = producer->queues + partition;
        sizes[partition] = least(queue->end - queue->sent, batch_records);
        if (sizes[partition] == 0) continue;
        put(partition, 4);
        put_batch(producer, queue, sizes[partition], timestamp);
        n_partitions++;
    }
    put_at(partitions, n_partitions);
    end_request(producer);
    producer->next = INT64_MAX;
    for (int partition = 0; partition < N_PARTITIONS; partition++) schedule(producer, producer->queues + partition);
}

static void take_acknowledgements(Client *producer) {
    int *sizes = producer->batch_sizes[(producer->n_requests - producer->n_in_flight) % MAX_IN_FLIGHT];
    for (int n_partitions = get_topic(); n_partitions--; cursor += 16) {
        int partition = get(4), error = get(2);
        if (error) fail("Produce fails with the error code", error);
        Queue *queue = producer->queues + partition;
        for (int64_t offset = get(8), end = offset + sizes[partition]; offset < end; offset++, n_acked++) {
            count(acked + partition, offset, queue->records[queue->acked++]);
        }
    }
}

static void send_fetch(Client *consumer) {
    begin_request(consumer, FETCH, 4);
    // No replica, and Java's defaults: the longest wait, the least and the most bytes, and the isolation level.
    put(-1, 4), put(500, 4), put(1, 4), put(50 << 20, 4), put(0, 1);
    put(1, 4), put_string(topic), put(SHARE, 4);
    for (int partition = consumer->first_partition; partition < consumer->first_partition + SHARE; partition++) {
        put(partition, 4), put(consumer->received[partition].n_records, 8), put(1 << 20, 4);
    }
    end_request(consumer);
}

static void take_record(Tally *received, int64_t first_offset, int64_t time) {
    int64_t n_bytes = get_varint();
    uint8_t *end = cursor + n_bytes;
    cursor++, get_varint();
    int64_t offset = first_offset + get_varint();
    if (offset > received->n_records) fail("a consumer has missed the offset", received->n_records);
    // A batch may begin before the offset that was asked for.
    if (offset == received->n_records) {
        if (get_varint() != KEY_BYTES) fail("a consumer has got a wrong key at the offset", offset);
        Record record = get(KEY_BYTES);
        if (get_varint() != value_bytes || memcmp(cursor, value_of(record), value_bytes)) {
            fail("a consumer has got a wrong value at the offset", offset);
        }
        count(received, offset, record);
        n_received++;
        if (measured_from <= record && record < measured_until) {
            latencies[time > record ? least((time - record) / BUCKET, N_BUCKETS - 1) : 0]++;
        }
    }
    cursor = end;
}

static void take_records(Client *consumer, int64_t time) {
    cursor += 4;
    for (int n_partitions = get_topic(); n_partitions--;) {
        int partition = get(4), error = get(2);
        if (error) fail("Fetch fails with the error code", error);
        // Two offsets, and an empty list of aborted transactions.
        cursor += 20;
        int n_bytes = get(4);
        uint8_t *end = cursor + (n_bytes > 0 ? n_bytes : 0);
        while (cursor + BATCH_HEADER_BYTES <= end) {
            uint8_t *batch = cursor;
            int64_t first_offset = get(8);
            // Kafka may cut the last batch off.
            if (batch + 12 + get(4) > end) break;
            cursor = batch + BATCH_HEADER_BYTES - 4;
            for (int n_records = get(4); n_records--;) take_record(consumer->received + partition, first_offset, time);
        }
        cursor = end;
    }
    consumer->next = time + CONSUMER_PAUSE;
}

static bool is_producer(const Client *client) { return client < clients + N_PRODUCERS; }

static void read_responses(Client *client) {
    size_t room = RESPONSE_BYTES - client->response_bytes;
    ssize_t n_bytes = read(client->fd, client->responses + client->response_bytes, room);
    if (n_bytes <= 0) fail("the server has closed the connection of client", client - clients);
    int64_t time = now();
    for (client->response_bytes += n_bytes; client->response_bytes >= 4; client->n_in_flight--) {
        cursor = client->responses;
        size_t length = 4 + get(4);
        if (client->response_bytes < length) break;
        cursor += 4;
        is_producer(client) ? take_acknowledgements(client) : take_records(client, time);
        client->response_bytes -= length;
        memmove(client->responses, client->responses + length, client->response_bytes);
    }
}

// A new Kafka rejects the first requests for an id.
static void get_producer_id(Client *producer) {
    enum { N_BYTES = 24, N_TRIES = 100 };
    for (int n_tries = 1;; n_tries++, usleep(100000)) {
        begin_request(producer, INIT_PRODUCER_ID, 1);
        put(-1, 2), put(60000, 4);
        end_request(producer);
        if (recv(producer->fd, producer->responses, N_BYTES, MSG_WAITALL) != N_BYTES) {
            fail("the server sends no id for producer", producer - clients);
        }
        producer->n_in_flight = 0;
        cursor = producer->responses + 12;
        int error = get(2);
        producer->id = get(8);
        if (!error) return;
        if (n_tries == N_TRIES) fail("InitProducerId fails with the error code", error);
    }
}

static void connect_clients(const char *ip, int port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(ip)}};
    for (Client *client = clients; client < clients + N_CLIENTS; client++) {
        // A request's last batch may begin just below the limit.
        client->request = malloc(3 * REQUEST_BYTES);
        client->responses = malloc(RESPONSE_BYTES);
        client->fd = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        setsockopt(client->fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){PATIENCE_SECONDS, 0}, sizeof(struct timeval));
        if (connect(client->fd, (void *)&address, sizeof address)) fail("connecting fails with errno", errno);
        if (is_producer(client)) {
            get_producer_id(client);
            client->next = INT64_MAX;
        } else {
            client->first_partition = (client - clients - N_PRODUCERS) % N_MEMBERS * SHARE;
        }
    }
}

static bool may_send(const Client *client) {
    return client->n_in_flight < (is_producer(client) ? MAX_IN_FLIGHT : 1) && !is_writing(client);
}

// Sends the requests that are due, waits for at most a millisecond, and takes the responses that have arrived.
static void exchange(int64_t time) {
    struct pollfd polls[N_CLIENTS];
    int64_t wake = time + MS;
    for (int index = 0; index < N_CLIENTS; index++) {
        Client *client = clients + index;
        while (may_send(client) && client->next <= time) (is_producer(client) ? send_produce : send_fetch)(client);
        if (may_send(client)) wake = least(wake, client->next);
        polls[index] = (struct pollfd){.fd = client->fd, .events = POLLIN | (is_writing(client) ? POLLOUT : 0)};
    }
    ppoll(polls, N_CLIENTS, &(struct timespec){0, wake - least(wake, now())}, NULL);
    for (int index = 0; index < N_CLIENTS; index++) {
        if (polls[index].revents & POLLOUT) write_request(clients + index);
        if (polls[index].revents & ~POLLOUT) read_responses(clients + index);
    }
}

static void check_consumers(void) {
    for (Client *consumer = clients + N_PRODUCERS; consumer < clients + N_CLIENTS; consumer++) {
        for (int partition = consumer->first_partition; partition < consumer->first_partition + SHARE; partition++) {
            if (memcmp(consumer->received + partition, acked + partition, sizeof(Tally))) {
                fail("a consumer has got other records than were acknowledged in partition", partition);
            }
        }
    }
}

int main(int argc, char **argv) {
    if (argc != 11) fail("the number of arguments isn't", 10);
    topic = argv[3];
    int64_t rate = atol(argv[4]), window = atol(argv[5]), max_records = atol(argv[8]);
    value_bytes = atoi(argv[9]);
    batch_records = atoi(argv[10]);
    int n_at_once = batch_records ? batch_records : 1, record_bytes = value_bytes + RECORD_OVERHEAD_BYTES;
    if (!batch_records) batch_records = (BATCH_BYTES - BATCH_HEADER_BYTES) / record_bytes;
    if (value_bytes > BATCH_BYTES / 2) fail("a value may have at most so many bytes:", BATCH_BYTES / 2);
    if ((int64_t)batch_records * record_bytes > REQUEST_BYTES) fail("a batch has more bytes than", REQUEST_BYTES);
    for (size_t index = 0; index < sizeof letters; index++) letters[index] = 'a' + random() % 26;
    // About one value in 250 has this word, if values have 200 bytes.
    memcpy(letters + N_VALUES / 2, "needle", 6);
    prctl(PR_SET_TIMERSLACK, MS / 10);
    setvbuf(stdout, NULL, _IOLBF, 0);
    connect_clients(argv[1], atoi(argv[2]));

    int64_t began = now(), time = began, n_acked_before = 0;
    measured_from = began + atof(argv[6]) * SECOND;
    measured_until = measured_from + atof(argv[7]) * SECOND;
    // The measurement's real start is a little later than the planned one.
    int64_t first_measured = 0;
    for (; !first_measured || (time < measured_until && n_made < max_records); time = now()) {
        if (!first_measured && time >= measured_from) {
            first_measured = time;
            n_acked_before = n_acked;
            puts("begin");
        }
        while (n_made < max_records) {
            int64_t due = rate ? began + n_made * SECOND / rate : time;
            if (due > time || (!rate && n_made - n_received / N_GROUPS >= window)) break;
            make_records(n_at_once, due);
        }
        exchange(time);
    }
    double acked_rate = (double)(n_acked - n_acked_before) * SECOND / (time - first_measured);
    puts("end");

    for (int64_t ended = time; n_acked < n_made || n_received < N_GROUPS * n_made; time = now()) {
        if (time - ended > (int64_t)PATIENCE_SECONDS * SECOND) {
            if (n_acked < n_made) fail("so many records aren't acknowledged:", n_made - n_acked);
            fail("so many records haven't reached the consumers:", N_GROUPS * n_made - n_received);
        }
        exchange(time);
    }
    check_consumers();
    printf("{\"n_records\": %ld, \"rate\": %.0f, \"batch_bytes\": %.0f, \"p50\": %.2f, \"p99\": %.2f}\n", n_acked,
           acked_rate, (double)n_batch_bytes / n_batches, latency_ms(0.5), latency_ms(0.99));
}
