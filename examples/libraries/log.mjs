// deno-lint-ignore-file no-console
/**
 * Appends to a log in a directory, syncs it and reads it back. Requires Node
 * 22.13 or later, or Deno:
 *
 *   npm install @proglog/client && node log.mjs
 */
import {
  createDisk,
  createRandom,
  decodeRecords,
  DEFAULT_LOG_ID,
  encodeRecords,
  Log,
  logIndex,
  term,
} from "@proglog/client/log";

const { log } = await Log.open({
  disk: createDisk(),
  directory: "my-log",
  random: createRandom(),
});
const logId = DEFAULT_LOG_ID;
const records = ["one", "two"];
log.append({
  kind: "data",
  logId,
  index: logIndex(log.lastIndex + 1),
  term: term(1),
  appendTimeMs: Date.now(),
  baseOffset: log.records.boundsOf(logId).next,
  recordCount: records.length,
  records: encodeRecords(records),
});
await log.sync(); // The entry is durable only after the sync.

const { start } = log.records.boundsOf(logId);
const batch = log.records.read({ logId, offset: start, bytesMax: 65_536 });
for (const { value } of decodeRecords(batch.records)) {
  console.log(new TextDecoder().decode(value));
}
await log.close();
