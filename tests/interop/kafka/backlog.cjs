// The KafkaJS counterpart of the command `backlog` of load.py:
// node backlog.cjs JSON. It changes no timeout and no retry setting.
const { readFileSync } = require("node:fs");
const process = require("node:process");
const { CompressionTypes, Kafka, logLevel } = require("kafkajs");

const { settings, topic, count } = JSON.parse(process.argv[2]);
/** The number of records in one request, which expands to 10 MB. */
const REQUEST_RECORDS = 1_000;

async function main() {
  const producer = new Kafka({
    brokers: settings["bootstrap.servers"].split(","),
    logLevel: logLevel.ERROR,
    ssl: {
      ca: readFileSync(settings["ssl.ca.location"]),
      cert: readFileSync(settings["ssl.certificate.location"]),
      key: readFileSync(settings["ssl.key.location"]),
    },
  }).producer();
  await producer.connect();
  for (let first = 0; first < count; first += REQUEST_RECORDS) {
    const messages = Array.from(
      { length: Math.min(REQUEST_RECORDS, count - first) },
      (_, n) => ({ value: String(first + n).padStart(10, "0").repeat(1_000) }),
    );
    await producer.send({
      topic,
      messages,
      compression: CompressionTypes.GZIP,
    });
  }
  await producer.disconnect();
}

main();
