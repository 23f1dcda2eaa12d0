/**
 * Processes transfers with `transform`: deno run -A native_processor.ts JSON.
 * bank.ts describes the topics, and processor.ts the lines on stdin and stdout.
 */
// deno-lint-ignore-file no-console
import { stdin } from "node:process";
import { createInterface } from "node:readline";
import { createClient, isProglogError } from "../../../net/client/mod.ts";

const { options, bank, batchSize } = JSON.parse(Deno.args[0]!);
const client = createClient(options);
const decoder = new TextDecoder();
const lines = createInterface({ input: stdin }).on("close", () => Deno.exit())
  [Symbol.asyncIterator]();

async function readBalance(account: string): Promise<number> {
  try {
    const options = {
      log: `${bank}-balances`,
      consistency: "linearizable",
    } as const;
    return Number(decoder.decode((await client.get(account, options)).value));
  } catch (error) {
    if (!isProglogError(error, "not_found")) throw error;
    return 0;
  }
}

await client.transform({
  log: `${bank}-transfers`,
  cursor: bank,
  recordsMax: batchSize,
  leaseMs: 1_000,
  // A processor that has lost its lease either waits for it or gets it again.
  onWaiting: () => console.log("replaced"),
  onLease: () => console.log("replaced"),
}, async (records) => {
  const balances = new Map<string, number>();
  const ledger = [];
  for (const { value } of records) {
    const [number, payer, payee, amount] = decoder.decode(value).split(" ");
    for (
      const [key, change] of [[payer!, -amount!], [payee!, +amount!]] as const
    ) {
      balances.set(key, (balances.get(key) ?? await readBalance(key)) + change);
      ledger.push({ key, value: `${number}:${change}` });
    }
  }
  console.log("prepared");
  await lines.next();
  return [
    { topic: `${bank}-ledger`, records: ledger },
    {
      log: `${bank}-balances`,
      records: Array.from(
        balances,
        ([key, balance]) => ({ key, value: `${balance}` }),
      ),
    },
  ];
});
