// @platformatic/kafka, which speaks only the versions of Kafka 3. Usage: platformatic.cjs BROKER [VALUES]
const assert = require("node:assert");
const { Admin, Consumer, Producer, stringDeserializers, stringSerializers } = require("@platformatic/kafka");

const common = { clientId: "check", bootstrapBrokers: [process.argv[2]], retries: 30 };
const admin = new Admin(common);
const producer = new Producer({ ...common, serializers: stringSerializers, autocreateTopics: true });

// Consumes and commits `count` values. Closing waits for the fetch in flight.
async function consume(topic, count) {
  const consumer = new Consumer({ ...common, groupId: topic, deserializers: stringDeserializers, maxWaitTime: 200 });
  const options = { topics: [topic], mode: "committed", fallbackMode: "earliest", autocommit: false };
  const values = [];
  for await (const message of await consumer.consume(options)) {
    await message.commit();
    if (values.push(message.value) === count) break;
  }
  await consumer.close(true);
  return values;
}

// A second consumer continues where the first one has stopped.
async function exchange(topic) {
  for (const values of [["one", "two"], ["three"]]) {
    await producer.send({ messages: values.map((value) => ({ topic, key: "same", value })) });
    assert.deepStrictEqual(await consume(topic, values.length), values);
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

// Compaction has left these values. The deserializer for strings has no null.
async function afterCompaction(values) {
  const expected = values.map((value) => value ?? undefined);
  assert.deepStrictEqual(await consume("orders", expected.length), expected);
}

async function main() {
  await (process.argv[3] ? afterCompaction(JSON.parse(process.argv[3])) : basics());
  await Promise.all([admin.close(), producer.close()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
