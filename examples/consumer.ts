// deno-lint-ignore-file no-console
/**
 * Prints every record of the default log, from the oldest to the newest. With
 * the argument "follow", it then waits for new records:
 *
 *   deno run -A examples/consumer.ts --addr 127.0.0.1:8400 \
 *     --cert root-client.pem --key root-client-key.pem --ca ca.pem follow
 */
import process from "node:process";
import {
  createClient,
  decodeRecords,
  recordOffset,
} from "../net/client/mod.ts";
import { parseExampleArguments } from "./arguments.ts";

const { connect, positionals } = parseExampleArguments(process.argv.slice(2));
const client = createClient(connect);
const decoder = new TextDecoder();

// If the connection is lost, the iterator resumes without loss or duplicates.
const batches = client.consume({
  start: "earliest",
  follow: positionals.includes("follow"),
});
for await (const batch of batches) {
  for (const [index, { value }] of decodeRecords(batch.records).entries()) {
    console.log(recordOffset(batch, index), decoder.decode(value));
  }
}
await client.close();
