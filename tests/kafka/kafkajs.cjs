// kafkajs in its default settings: creates a topic, and a group continues where it has stopped.
const assert = require("node:assert");
const { Kafka, logLevel } = require("kafkajs");

const kafka = new Kafka({ brokers: [process.argv[2]], logLevel: logLevel.NOTHING });
const topic = "orders";

async function consume(count) {
  const consumer = kafka.consumer({ groupId: "mailer" });
  const values = [];
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
    consumer.on(consumer.events.END_BATCH_PROCESS, () => values.length >= count && resolve());
    consumer.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) }).catch(reject);
  });
  await consumer.disconnect();
  return values;
}

async function main() {
  const [admin, producer] = [kafka.admin(), kafka.producer()];
  await Promise.all([admin.connect(), producer.connect()]);
  assert(await admin.createTopics({ topics: [{ topic }, { topic: "other", numPartitions: 3 }] }));
  await admin.deleteTopics({ topics: ["other"] });
  assert.deepStrictEqual(await admin.listTopics(), [topic]);
  for (const start of [0, 50]) {
    const values = Array.from({ length: 50 }, (_, index) => `${start + index}`);
    await producer.send({ topic, messages: values.map((value) => ({ value })) });
    assert.deepStrictEqual(await consume(50), values);
  }
  await Promise.all([admin.disconnect(), producer.disconnect()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
