/**
 * Damages the last entries of a log while its node is down. They may have been
 * synced and acknowledged, but recovery cannot tell them from a torn write.
 */
import { ENTRY_HEADER_BYTES, ENTRY_MAGIC } from "../../../core/log/entry.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/segment/segment_header.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import type { SeededRandom } from "./random.ts";

/** The sizes of zeroed blocks. The smallest suits the simulators' segments. */
const BLOCK_SIZES_BYTES = [64, 512, 4096];
const FAULTS = ["flip", "flip", "zeros", "truncation"] as const;

/** The byte range of an entry in a segment file. */
export interface EntryRange {
  readonly path: string;
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the ranges of the entries on a disk, in log order. It skips the rest
 * of a segment after a damaged magic number or length.
 */
export function findEntries(disk: MemoryDisk): EntryRange[] {
  const entries: EntryRange[] = [];
  for (const path of disk.paths().filter((it) => it.endsWith(".segment"))) {
    const view = new DataView(disk.contentOf(path).buffer);
    let from = SEGMENT_HEADER_BYTES;
    while (from + ENTRY_HEADER_BYTES <= view.byteLength) {
      const to = from + view.getUint32(from + 16);
      const isEntry = view.getUint32(from) === ENTRY_MAGIC &&
        to >= from + ENTRY_HEADER_BYTES && to <= view.byteLength;
      if (!isEntry) break;
      entries.push({ path, from, to });
      from = to;
    }
  }
  return entries;
}

/**
 * Flips a bit, zeroes a block or ends the file in one of the last entries.
 * Returns the fault and the file, or undefined if the log is empty.
 */
export function damageTail(
  disk: MemoryDisk,
  random: SeededRandom,
): { readonly fault: string; readonly path: string } | undefined {
  const entries = findEntries(disk);
  const fault = random.pick(FAULTS);
  const entry = entries.at(fault === "flip" ? random.pick([-1, -1, -2]) : -1);
  if (entry === undefined) return undefined;
  const { path, from, to } = entry;
  // Exemption: a file that loses whole entries and nothing else shows no damage,
  // so a truncation leaves at least one byte. See older_copy.ts for that fault.
  const first = fault === "truncation" ? from + 1 : from;
  const at = random.between({ from: first, to: to - 1 });
  const content = disk.contentOf(path);
  if (fault === "flip") content[at]! ^= 1 << random.below(8);
  else if (fault === "zeros") {
    const blockBytes = random.pick(BLOCK_SIZES_BYTES);
    const start = at - at % blockBytes;
    content.fill(0, start, start + blockBytes);
  }
  disk.put(path, fault === "truncation" ? content.subarray(0, at) : content);
  return { fault, path };
}
