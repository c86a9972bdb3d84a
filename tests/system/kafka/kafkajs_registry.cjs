// Encodes values with kafkajs's registry client. It reads a JSON list of [type, schema, value], whose schemas have the ids
// from 1 on, and prints each record in base64.
const { readFileSync } = require("node:fs");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");

const cases = JSON.parse(readFileSync(0, "utf8"));

async function main() {
  const server = createServer((request, response) => {
    const [schemaType, schema] = cases[Number(request.url.split("/").at(-1)) - 1];
    response.writeHead(200, { "Content-Type": "application/json" }).end(JSON.stringify({ schemaType, schema }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const registry = new SchemaRegistry({ host: `http://127.0.0.1:${server.address().port}` });
  for (const [index, [, , value]] of cases.entries()) {
    console.log((await registry.encode(index + 1, value)).toString("base64"));
  }
  server.close();
}

main();
