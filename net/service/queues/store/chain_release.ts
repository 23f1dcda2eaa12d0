/**
 * Dissolves the chains of a queue that no longer orders its jobs by key. Each blocked job
 * gets a timer that is due, so the jobs return as workers have room for them.
 */
import { visitRecords } from "./store_cleanup.ts";
import type { StoreRecord } from "./job_store.ts";
import { KEY_KINDS } from "./store_format.ts";
import type { Draft } from "./store_writer.ts";

/**
 * Dissolves the chains from a position of the store on, as far as they fit into the write.
 * Returns the position at which to continue, or undefined at the end of the store.
 */
export async function releaseChains(
  draft: Draft,
  from: number,
): Promise<number | undefined> {
  const { chains, timeSlicer } = draft;
  const selects = ({ key }: StoreRecord): boolean =>
    key.startsWith(KEY_KINDS.chain);
  const records: StoreRecord[] = [];
  const next = await visitRecords(draft, { from, selects }, (record) => {
    records.push(record);
    return true;
  });
  for (const record of records) {
    const key = record.key.slice(KEY_KINDS.chain.length);
    await timeSlicer.take("job_move", 0);
    if (await chains.load(key) === undefined) continue;
    if (!await chains.dissolve(key)) return record.position;
  }
  return next;
}
