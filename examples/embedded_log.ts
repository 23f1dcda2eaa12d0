// deno-lint-ignore-file no-console
/**
 * Uses the log engine as a library, without an agent, a network or Raft. A file
 * lock keeps other processes out of the directory.
 *
 *   deno run -A examples/embedded_log.ts DIRECTORY
 */
import process from "node:process";
import {
  createDisk,
  createRandom,
  decodeRecords,
  DEFAULT_LOG_ID,
  encodeRecords,
  Log,
  logIndex,
  offset,
  term,
} from "../net/embed/log.ts";

/** Appends the values as one entry, and returns all values in the log. */
export async function appendAndRead(
  directory: string,
  values: readonly string[],
): Promise<string[]> {
  const { log } = await Log.open({
    disk: createDisk(),
    directory,
    random: createRandom(),
  });
  try {
    append(log, values);
    // The entry is durable only after the sync.
    await log.sync();
    return readAll(log);
  } finally {
    await log.close();
  }
}

/**
 * Appends one entry: a batch of records that get consecutive offsets in one
 * log.
 */
function append(log: Log, values: readonly string[]): void {
  log.append({
    index: logIndex(log.lastIndex + 1),
    term: term(1),
    appendTimeMs: Date.now(),
    kind: "data",
    logId: DEFAULT_LOG_ID,
    baseOffset: log.records.boundsOf(DEFAULT_LOG_ID).next,
    recordCount: values.length,
    records: encodeRecords(values),
  });
}

function readAll(log: Log): string[] {
  const decoder = new TextDecoder();
  const values: string[] = [];
  const logId = DEFAULT_LOG_ID;
  let { start: nextOffset } = log.records.boundsOf(logId);
  while (true) {
    const batch = log.records.read({
      logId,
      offset: nextOffset,
      bytesMax: 64 * 1024,
    });
    if (!batch.ok) break;
    for (const { value } of decodeRecords(batch.records)) {
      values.push(decoder.decode(value));
    }
    nextOffset = offset(batch.baseOffset + batch.count);
  }
  return values;
}

if (import.meta.main) {
  const [directory = "example_log"] = process.argv.slice(2);
  console.log(await appendAndRead(directory, ["one", "two", "three"]));
}
