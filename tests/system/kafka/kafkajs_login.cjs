// Appends a record with kafkajs, and prints its offset. Usage: kafkajs_login.cjs BROKERS MECHANISM USER PASSWORD TOPIC
const { Kafka, logLevel } = require("kafkajs");

const [brokers, mechanism, username, password, topic] = process.argv.slice(2);

async function main() {
  const sasl = { mechanism: mechanism.toLowerCase(), username, password };
  const producer = new Kafka({ brokers: brokers.split(","), sasl, logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  const [{ baseOffset }] = await producer.send({ topic, messages: [{ value: "v" }] });
  console.log(baseOffset);
  await producer.disconnect();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
