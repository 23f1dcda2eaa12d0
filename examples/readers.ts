// deno-lint-ignore-file no-console
/**
 * Creates three logs, and runs two subscribers on one cursor. When the first
 * crashes, the second continues from its committed offset. The program also
 * prints the lag, and the time until retention would delete unprocessed
 * records.
 *
 *   deno run -A examples/readers.ts --addr 127.0.0.1:8400 \
 *     --cert root-client.pem --key root-client-key.pem --ca ca.pem
 */
import process from "node:process";
import { createClient } from "../net/client/mod.ts";
import { parseExampleArguments } from "./arguments.ts";

const { connect } = parseExampleArguments(process.argv.slice(2));
const text = new TextDecoder();
const client = createClient(connect);

const shop = `shop-${process.pid}`;
for (const name of ["orders", "payments", "returns"]) {
  const log = `${shop}/${name}`;
  await client.logs.create(log, { retentionMs: 3_600_000 });
  await client.produce(["1", "2", "3", "4", "5"], { log });
}
const billing = { log: `${shop}/orders`, cursor: "billing" };

async function showLag(): Promise<void> {
  const { lagRecords, timeToLossMs } = await client.cursors.get(billing);
  const loss = timeToLossMs === undefined
    ? "nothing can be lost"
    : `the first is lost in ${Math.ceil(timeToLossMs / 60_000)} minutes`;
  console.log(`${lagRecords} orders to do, ${loss}`);
}

/**
 * Runs the second subscriber, which waits for the lease and processes the
 * remaining orders.
 */
async function readAsBob(onWaiting: () => void): Promise<void> {
  const records = client.subscribe({ ...billing, clientId: "bob", onWaiting });
  for await (const { value, offset, ack } of records) {
    console.log(`bob did order ${text.decode(value)}`);
    ack();
    if (offset === 4) break;
  }
}

// The first subscriber has its own client, which is closed to simulate a crash.
const annsClient = createClient(connect);
const anns = annsClient.subscribe({ ...billing, clientId: "ann" });
let bob: Promise<void> | undefined;
for await (const { value, offset, ack } of anns) {
  console.log(`ann did order ${text.decode(value)}`);
  ack();
  if (offset < 1) continue;
  await anns.flush();
  await new Promise<void>((resolve) => bob = readAsBob(resolve));
  console.log("bob waits for ann, who dies");
  await showLag();
  await annsClient.close();
  break;
}
await bob;
await showLag();
for await (const { name } of client.logs.list({ prefix: shop })) {
  await client.logs.delete(name);
}
await client.close();
