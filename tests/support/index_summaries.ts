/** Helpers that locate and damage the entry summaries in an index file. */
import {
  computeLayout,
  FOOTER_BYTES,
} from "../../core/log/index/index_format.ts";
import type { MemoryDisk } from "./memory_disk.ts";

/** Returns the range of the summaries in an index file with an intact footer. */
export function locateSummaries(
  file: Uint8Array,
): { readonly from: number; readonly to: number } {
  const to = file.length - FOOTER_BYTES;
  const footer = new DataView(file.buffer, file.byteOffset + to);
  const { summariesAt } = computeLayout({
    sampleCount: footer.getUint32(12),
    logCount: footer.getUint32(24),
    runCount: footer.getUint32(28),
  });
  return { from: summariesAt, to };
}

/** Overwrites the summaries of a sealed segment, so that a replay reads its entries. */
export function damageSummaries(disk: MemoryDisk, segmentPath: string): void {
  const path = segmentPath.replace(/\.segment$/, ".index");
  const file = disk.exists(path) ? disk.contentOf(path) : undefined;
  if (file === undefined || file.length < FOOTER_BYTES) return;
  const { from, to } = locateSummaries(file);
  disk.put(path, file.fill(0xff, from, to));
}
