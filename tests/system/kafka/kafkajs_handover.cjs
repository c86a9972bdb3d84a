// Moves the leadership inside each of several transactions of kafkajs. Usage: kafkajs_handover.cjs BROKERS SERVERS
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { Kafka, logLevel } = require("kafkajs");

const [brokers, servers] = process.argv.slice(2);
const proglog = (...words) => promisify(execFile)("proglog", [...words, "--server", servers]);

async function main() {
  await proglog("topics", "create", "orders");
  const kafka = new Kafka({ brokers: brokers.split(","), logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ transactionalId: "job", idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  // In the second round, the producer has an idle connection to each new leader.
  for (const leader of "abcabc") {
    const transaction = await producer.transaction();
    await transaction.send({ topic: "orders", messages: [{ value: leader }] });
    await proglog("cluster", "lead", leader);
    // This read returns once the new leader serves.
    await proglog("topics", "list");
    await transaction.commit();
  }
  await producer.disconnect();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
