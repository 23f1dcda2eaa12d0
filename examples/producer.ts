// deno-lint-ignore-file no-console
/**
 * Appends each argument as a record and prints its offset. The records are
 * appended in order and exactly once, even across reconnects and leader
 * changes:
 *
 *   deno run -A examples/producer.ts --addr 127.0.0.1:8400 \
 *     --cert root-client.pem --key root-client-key.pem --ca ca.pem hello world
 */
import process from "node:process";
import { createClient, RecordBuilder } from "../net/client/mod.ts";
import { exampleArguments } from "./arguments.ts";

const { connect, words } = exampleArguments(process.argv.slice(2));
const client = createClient(connect);
const producer = client.producer();
const builder = new RecordBuilder();

const answers: Promise<void>[] = [];
for (const word of words) {
  builder.add({ value: word, key: "example" });
  // Requests are pipelined. Wait if too many are in flight.
  await producer.waitForCapacity();
  const answer = producer.send(builder.take());
  answers.push(answer.then(({ offset }) => console.log(offset, word)));
}
await Promise.all(answers);
await producer.close();
await client.close();
