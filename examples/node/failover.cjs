// A gRPC client of a cluster that survives the loss of a node. Run it in the directory that has `proto/`.
// `append` appends the lines of standard input; `read` prints all records and waits for more.

const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const grpc = require("@grpc/grpc-js");
const { loadSync } = require("@grpc/proto-loader");

const SERVERS = "ipv4:127.0.0.1:8400,127.0.0.1:8410,127.0.0.1:8420";
const OPTIONS = {
  "grpc.service_config": '{"loadBalancingConfig": [{"round_robin": {}}]}', // a retry goes to another node
  "grpc.default_authority": "proglog", // by default the whole list, which servers reject
  "grpc.keepalive_time_ms": 10_000, // these two detect a dead host
  "grpc.keepalive_timeout_ms": 10_000,
};
const { UNAVAILABLE, UNKNOWN, DEADLINE_EXCEEDED, FAILED_PRECONDITION } = grpc.status;
const RETRYABLE = [UNAVAILABLE, UNKNOWN, DEADLINE_EXCEEDED];

const messages = loadSync("log/v1/log.proto", { includeDirs: ["proto"], longs: Number, defaults: true });
const { Log } = grpc.loadPackageDefinition(messages).log.v1;
const log = new Log(SERVERS, grpc.credentials.createInsecure(), OPTIONS);
const patient = new grpc.Metadata({ waitForReady: true });

/**
 * Calls a unary method, and retries until a node responds.
 * @param {string} method
 * @param {object} request
 * @returns {Promise<object>} the response
 */
async function call(method, request) {
  for (;;) {
    try {
      return await new Promise((resolve, reject) => {
        const callback = (error, response) => (error ? reject(error) : resolve(response));
        log[method](request, patient, { deadline: Date.now() + 15_000 }, callback);
      });
    } catch (error) {
      if (!RETRYABLE.includes(error.code)) throw error;
      await sleep(100);
    }
  }
}

/**
 * Appends a record at this offset or, if others append, too, at a later one.
 * @param {Buffer} value
 * @param {number} offset
 * @returns {Promise<number>} the record's offset
 */
async function append(value, offset) {
  for (; ; offset++) {
    try {
      return (await call("produce", { record: { value }, expectedOffset: offset })).offset;
    } catch (error) {
      if (error.code !== FAILED_PRECONDITION) throw error;
    }
    // The offset is taken: by this record, if a response was lost, or by that of another client.
    const { record } = await call("consume", { offset });
    if (record.value.equals(value)) return offset;
  }
}

/**
 * Yields the records from this offset on, and waits for more.
 * @param {number} offset
 * @returns {AsyncGenerator<{offset: number, value: Buffer}>}
 */
async function* read(offset) {
  for (;;) {
    try {
      for await (const { records } of log.consumeBatch({ offset, follow: true }, patient)) {
        for (const record of records) {
          yield record;
          offset = record.offset + 1;
        }
      }
    } catch (error) {
      if (!RETRYABLE.includes(error.code)) throw error;
      await sleep(100);
    }
  }
}

/** Runs the subcommand that the first argument names. */
async function main() {
  if (process.argv[2] === "append") {
    let { nextOffset } = await call("getLog", {});
    for await (const line of readline.createInterface({ input: process.stdin })) {
      nextOffset = (await append(Buffer.from(line), nextOffset)) + 1;
    }
    log.close();
  } else {
    for await (const record of read(0)) console.log(record.value.toString());
  }
}

main();
