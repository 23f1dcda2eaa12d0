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
import { parseExampleArguments } from "./arguments.ts";

const { connect, positionals } = parseExampleArguments(process.argv.slice(2));
const client = createClient(connect);
const producer = client.producer();
const builder = new RecordBuilder();

const results: Promise<void>[] = [];
for (const word of positionals) {
  builder.add({ value: word, key: "example" });
  // Requests are pipelined. Wait if too many are in flight.
  await producer.waitForCapacity();
  const result = producer.send(builder.take());
  results.push(result.then(({ offset }) => console.log(offset, word)));
}
await Promise.all(results);
await producer.close();
await client.close();
