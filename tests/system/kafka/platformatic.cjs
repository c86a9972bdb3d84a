// @platformatic/kafka, which speaks only the versions of Kafka 3. Usage: platformatic.cjs BROKER [CHECK JSON]
const assert = require("node:assert");
const { Admin, Consumer, Producer, stringDeserializers, stringSerializers } = require("@platformatic/kafka");

const common = { clientId: "check", bootstrapBrokers: [process.argv[2]], retries: 30 };
const admin = new Admin(common);
const producer = new Producer({ ...common, serializers: stringSerializers, autocreateTopics: true });

// Consumes and commits `count` values. Closing waits for the fetch in flight.
async function consume(topic, count, more = {}, commit = (message) => message.commit()) {
  const settings = { groupId: topic, deserializers: stringDeserializers, maxWaitTime: 200, ...more };
  const consumer = new Consumer({ ...common, ...settings });
  const options = { topics: [topic], mode: "committed", fallbackMode: "earliest", autocommit: false };
  const values = [];
  for await (const message of await consumer.consume(options)) {
    await commit(message, consumer);
    if (values.push(message.value) === count) break;
  }
  await consumer.close(true);
  return values;
}

// A second consumer continues where the first one has stopped.
async function exchange(topic, more = {}) {
  for (const values of [["one", "two"], ["three"]]) {
    await producer.send({ messages: values.map((value) => ({ topic, key: "same", value })) });
    assert.deepStrictEqual(await consume(topic, values.length, more), values);
  }
}

async function basics() {
  await exchange("implicit");
  const [created] = await admin.createTopics({ topics: ["orders"], partitions: 2, replicas: 1 });
  assert.strictEqual(created.partitions, 2);
  await exchange("orders");
  await admin.deleteTopics({ topics: ["orders"] });
  assert.deepStrictEqual(await admin.listTopics(), ["implicit"]);
}

const consumerProtocol = () => exchange("orders", { groupProtocol: "consumer" });

// Compaction has left these values. The deserializer for strings has no null.
async function afterCompaction(values) {
  const expected = values.map((value) => value ?? undefined);
  assert.deepStrictEqual(await consume("orders", expected.length), expected);
}

// Writes the transactions that transactions.py describes, one for each record of `input`, and reads them.
async function transactions(plan) {
  const transactional = { idempotent: true, transactionalId: "platformatic" };
  const writer = new Producer({ ...common, serializers: stringSerializers, ...transactional });
  await consume("input", plan.length, { groupId: "workers" }, async (message, consumer) => {
    const [values, , isCommitted] = plan[Number(message.offset)];
    const transaction = await writer.beginTransaction();
    await transaction.send({ messages: values.map((value) => ({ topic: "orders", value })) });
    await transaction.addConsumer(consumer);
    await transaction.addOffset(message);
    await (isCommitted ? transaction.commit() : transaction.abort());
  });
  await writer.close();
  const expected = plan.flatMap(([values, , isCommitted]) => (isCommitted ? values : []));
  for (const isolationLevel of [1, 0]) {
    const settings = { groupId: `level-${isolationLevel}`, isolationLevel };
    assert.deepStrictEqual(await consume("orders", expected.length, settings), expected);
  }
}

async function main() {
  const checks = { basics, consumerProtocol, afterCompaction, transactions };
  await checks[process.argv[3] ?? "basics"](JSON.parse(process.argv[4] ?? "null"));
  await Promise.all([admin.close(), producer.close()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
