// kafkajs in its default settings. Usage: kafkajs.cjs BROKER [CHECK]
const assert = require("node:assert");
const { Kafka, logLevel } = require("kafkajs");

const kafka = new Kafka({ brokers: [process.argv[2]], logLevel: logLevel.NOTHING });
const topic = "orders";

// Consumes until it has `count` values, and no lag.
async function consume(count, options = {}) {
  const consumer = kafka.consumer({ groupId: "mailer", ...options });
  const values = [];
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
    consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload }) => {
      if (values.length >= count && payload.offsetLag === "0") resolve();
    });
    consumer.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) }).catch(reject);
  });
  await consumer.disconnect();
  return values;
}

// Disconnecting waits for the fetch in flight.
const impatient = { maxWaitTimeInMs: 200 };

const admin = kafka.admin();
const producer = kafka.producer();
const send = (values) => producer.send({ topic, messages: values.map((value) => ({ value })) });

async function committed() {
  const [{ partitions }] = await admin.fetchOffsets({ groupId: "mailer", topics: [topic] });
  return Number(partitions[0].offset);
}

// Creates a topic, and a group continues where it has stopped.
async function basics() {
  assert(await admin.createTopics({ topics: [{ topic }, { topic: "other", numPartitions: 3 }] }));
  await admin.deleteTopics({ topics: ["other"] });
  assert.deepStrictEqual(await admin.listTopics(), [topic]);
  for (const start of [0, 50]) {
    const values = Array.from({ length: 50 }, (_, index) => `${start + index}`);
    await send(values);
    assert.deepStrictEqual(await consume(50), values);
  }
}

// The consumer commits a negative offset when its records are gone, and so does `resetOffsets`.
async function afterRetention() {
  await send(["read"]);
  await consume(1, impatient);
  assert.strictEqual(await committed(), 1);
  await send(["removed"]);
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: "-1" }] });
  await send(["kept"]);
  assert.deepStrictEqual(await consume(1, impatient), ["kept"]);
  await admin.resetOffsets({ groupId: "mailer", topic, earliest: true });
  await admin.fetchOffsets({ groupId: "mailer", topics: [topic], resolveOffsets: true });
  assert.strictEqual(await committed(), 2);
}

// A repair has discarded the offsets 2 and 3, the last ones.
async function afterRepair() {
  assert.deepStrictEqual(await consume(2, impatient), ["one", "two"]);
}

// Compaction has left these values.
async function afterCompaction() {
  const expected = JSON.parse(process.argv[4]).map(String);
  assert.deepStrictEqual(await consume(expected.length, impatient), expected);
}

// Writes the transactions in the argument, which tests/system/kafka/transactions.py describes, and reads them.
async function transactions() {
  const plan = JSON.parse(process.argv[4]);
  const writer = kafka.producer({ transactionalId: "kafkajs", idempotent: true, maxInFlightRequests: 1 });
  await writer.connect();
  for (const [values, offset, isCommitted] of plan) {
    const transaction = await writer.transaction();
    await transaction.send({ topic, messages: values.map((value) => ({ value })) });
    const topics = [{ topic: "input", partitions: [{ partition: 0, offset: `${offset}` }] }];
    await transaction.sendOffsets({ consumerGroupId: "workers", topics });
    await (isCommitted ? transaction.commit() : transaction.abort());
  }
  await writer.disconnect();
  const expected = plan.flatMap(([values, , isCommitted]) => (isCommitted ? values : []));
  for (const readUncommitted of [false, true]) {
    const options = { ...impatient, groupId: `uncommitted-${readUncommitted}`, readUncommitted };
    assert.deepStrictEqual(await consume(expected.length, options), expected);
  }
}

async function main() {
  await Promise.all([admin.connect(), producer.connect()]);
  await { basics, afterRetention, afterRepair, afterCompaction, transactions }[process.argv[3] ?? "basics"]();
  await Promise.all([admin.disconnect(), producer.disconnect()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
