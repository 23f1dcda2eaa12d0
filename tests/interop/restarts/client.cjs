/** The KafkaJS client of the restart scenario. client_driver.ts describes its protocol. */
const { readFileSync } = require("node:fs");
const process = require("node:process");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const topic = process.argv[2];
const settings = JSON.parse(process.argv[3]);
const kafka = new Kafka({
  brokers: settings["bootstrap.servers"].split(","),
  ssl: {
    ca: readFileSync(settings["ssl.ca.location"]),
    cert: readFileSync(settings["ssl.certificate.location"]),
    key: readFileSync(settings["ssl.key.location"]),
  },
  connectionTimeout: Number(settings["socket.connection.setup.timeout.ms"]) ||
    undefined,
  logLevel: logLevel.NOTHING,
});
const producers = new Map();

function report(line) {
  process.stdout.write(`${line}\n`);
}

async function consume() {
  const consumer = kafka.consumer({ groupId: topic });
  consumer.on(
    consumer.events.CRASH,
    ({ payload }) => report(`error ${payload.error}`),
  );
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: ({ message }) => report(`read ${message.value}`),
  });
}

async function stream(mode, intervalMs) {
  let producer;
  for (let number = 0;; number++) {
    try {
      producer ??= kafka.producer({ idempotent: mode === "idempotent" });
      await producer.connect();
      const messages = [{ value: `${number}` }];
      await producer.send({ topic: `${topic}-${mode}`, messages });
      report(`${mode} ${number}`);
    } catch (error) {
      report(`${mode} ${number} ${error}`);
      // KafkaJS would reuse the sequence number of the failed record for the next.
      if (mode === "idempotent") {
        await producer.disconnect();
        producer = undefined;
      }
    }
    await sleep(intervalMs);
  }
}

async function transact(id, value) {
  if (!producers.has(id)) {
    producers.set(id, kafka.producer({ transactionalId: id }));
    await producers.get(id).connect();
  }
  const transaction = await producers.get(id).transaction();
  await transaction.send({ topic, messages: [{ value }] });
  await transaction.sendOffsets({
    consumerGroupId: id,
    topics: [{ topic, partitions: [{ partition: 0, offset: "0" }] }],
  });
  await transaction.commit();
}

async function produce() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [id, value] = line.split(" ");
    if (id === "plain" || id === "idempotent") {
      stream(id, Number(value));
      continue;
    }
    try {
      await transact(id, value);
      report("committed");
    } catch (error) {
      await producers.get(id).disconnect();
      producers.delete(id);
      report(`failed ${error}`);
    }
  }
}

Promise.all([consume(), produce()]).then(() => process.exit(0));
