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
const decoder = new TextDecoder();
const client = createClient(connect);

const logPrefix = `shop-${process.pid}`;
for (const name of ["orders", "payments", "returns"]) {
  const log = `${logPrefix}/${name}`;
  await client.logs.create(log, { retentionMs: 3_600_000 });
  await client.produce(["1", "2", "3", "4", "5"], { log });
}
const billingCursor = { log: `${logPrefix}/orders`, cursor: "billing" };

async function printLag(): Promise<void> {
  const { lagRecords, timeToLossMs } = await client.cursors.get(billingCursor);
  const lossEstimate = timeToLossMs === undefined
    ? "nothing can be lost"
    : `the first is lost in ${Math.ceil(timeToLossMs / 60_000)} minutes`;
  console.log(`${lagRecords} orders to do, ${lossEstimate}`);
}

/**
 * Runs the second subscriber, which waits for the lease and processes the
 * remaining orders.
 */
async function runSecondSubscriber(onWaiting: () => void): Promise<void> {
  const records = client.subscribe({
    ...billingCursor,
    clientId: "bob",
    onWaiting,
  });
  for await (const { value, offset, ack } of records) {
    console.log(`bob did order ${decoder.decode(value)}`);
    ack();
    if (offset === 4) break;
  }
}

// The first subscriber has its own client, which is closed to simulate a crash.
const firstClient = createClient(connect);
const firstSubscription = firstClient.subscribe({
  ...billingCursor,
  clientId: "ann",
});
let secondSubscriberDone: Promise<void> | undefined;
for await (const { value, offset, ack } of firstSubscription) {
  console.log(`ann did order ${decoder.decode(value)}`);
  ack();
  if (offset < 1) continue;
  await firstSubscription.flush();
  await new Promise<void>((resolve) =>
    secondSubscriberDone = runSecondSubscriber(resolve)
  );
  console.log("bob waits for ann, who dies");
  await printLag();
  await firstClient.close();
  break;
}
await secondSubscriberDone;
await printLag();
for await (const { name } of client.logs.list({ prefix: logPrefix })) {
  await client.logs.delete(name);
}
await client.close();
