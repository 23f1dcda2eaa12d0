// deno-lint-ignore-file no-console
/**
 * Appends its words as records, one after another, each once whatever happens to
 * connections and leaders meanwhile, and prints their offsets:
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
  // Many requests are under way at once; `room` waits when they are too many.
  await producer.waitForCapacity();
  const answer = producer.send(builder.take());
  answers.push(answer.then(({ offset }) => console.log(offset, word)));
}
await Promise.all(answers);
await producer.close();
await client.close();
