/** Builds logs with gaps on a real agent, by appending at chosen offsets. */
import { agentOptions, withAgent } from "./agent_in_process.ts";

/** The labels of a log that may have gaps, but that compaction leaves alone. */
export const GAP_LABELS = { "proglog.compact": "off" };

/** Runs a test against a new agent, with a client of it. */
export async function withNewAgent(test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_gaps_" });
  try {
    await withAgent(
      agentOptions(directory, { kind: "insecure" }),
      (running) => test({ ...running, client: running.client(), directory }),
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Returns the key of the record at an offset. */
export function keyAt(offset) {
  return `k${offset % 3}`;
}

/** Appends a record at each offset. Its value is the offset as text. */
export async function appendAt(client, log, offsets) {
  let { nextOffset } = await client.logs.describe(log);
  for (let start = 0; start < offsets.length; start += 1_000) {
    const part = offsets.slice(start, start + 1_000);
    await client.produce(
      part.map((offset) => ({ key: keyAt(offset), value: `${offset}` })),
      {
        log,
        expectNextOffset: nextOffset,
        offsetDeltas: part.map((offset) => offset - nextOffset),
      },
    );
    nextOffset = part.at(-1) + 1;
  }
}

/** Creates a log that has records at the given offsets only. */
export async function createSparseLog(client, log, offsets) {
  await client.logs.create(log, { labels: GAP_LABELS });
  await appendAt(client, log, offsets);
}

/** Returns the offsets of records, after checking each against its value. */
export async function collectOffsets(records) {
  const offsets = [];
  for await (const { offset, value } of records) {
    const text = new TextDecoder().decode(value);
    if (text !== `${offset}`) {
      throw new Error(`The record "${text}" was delivered at offset ${offset}`);
    }
    offsets.push(offset);
  }
  return offsets;
}
