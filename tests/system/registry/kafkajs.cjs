// Encodes and decodes with kafkajs's registry client, in its default settings.
// Usage: kafkajs.cjs URL [USER PASSWORD]
//
// The input is a JSON list of tasks, and the output has a line of JSON for each. A task with a `subject` registers its
// schema, and yields the record of its `value` in base64. A task with a `record` in base64 yields the value.
const { readFileSync } = require("node:fs");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");

const [host, username, password] = process.argv.slice(2);

async function main() {
  for (const { subject, value, record, ...schema } of JSON.parse(readFileSync(0, "utf8"))) {
    // Each task has a new client, whose cache is empty.
    const registry = new SchemaRegistry({ host, auth: username && { username, password } });
    if (subject) {
      const { id } = await registry.register(schema, { subject });
      console.log(JSON.stringify((await registry.encode(id, value)).toString("base64")));
    } else {
      console.log(JSON.stringify(await registry.decode(Buffer.from(record, "base64"))));
    }
  }
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
