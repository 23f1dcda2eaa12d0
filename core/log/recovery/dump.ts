/**
 * Converts the content of a log directory to JSON-compatible objects, one per
 * segment, entry and record.
 */
import { decodeUtf8 } from "../../bytes/bytes.ts";
import type { Disk } from "../../env.ts";
import { decodeEntryRecords } from "../compressed_batch.ts";
import { TOMBSTONE_FLAG } from "../record/record.ts";
import { decodeRecords } from "../record/record_walk.ts";
import { type LogFinding, walkLog } from "./verify.ts";

/** One line of `proglog repair dump`. */
export type DumpLine = Readonly<Record<string, unknown>>;

/**
 * Yields the content of a log in order. Keys and values are decoded as UTF-8,
 * with invalid bytes replaced.
 */
export function* dumpLogFiles(
  disk: Disk,
  directory: string,
): Generator<DumpLine, void> {
  for (const finding of walkLog(disk, directory)) yield* toDumpLines(finding);
}

function* toDumpLines(finding: LogFinding): Generator<DumpLine, void> {
  if (finding.kind !== "entry") {
    yield finding.kind === "damage" ? { ...finding } : toSegmentLine(finding);
    return;
  }
  const { entry, file, position } = finding;
  const { meta, records: _records, kind: entryKind, ...header } = entry;
  yield {
    kind: "entry",
    file,
    position,
    entryKind,
    ...header,
    meta: meta.toHex(),
  };
  if (entryKind !== "data" || entry.codec === "zstd") return;
  let offset: number = entry.baseOffset;
  for (const record of decodeRecords(decodeEntryRecords(entry))) {
    const { value, key, headers, timestampMs, tombstone, flags = 0 } = record;
    yield {
      kind: "record",
      offset: offset++,
      value: decodeUtf8(value),
      ...(key.length > 0 ? { key: decodeUtf8(key) } : {}),
      ...(headers.length > 0
        ? {
          headers: headers.map((header) => ({
            name: header.name,
            value: header.isNull ? null : decodeUtf8(header.value),
          })),
        }
        : {}),
      ...(timestampMs !== 0 ? { timestampMs } : {}),
      ...(tombstone && { tombstone }),
      ...(flags > TOMBSTONE_FLAG && { flags }),
    };
  }
}

function toSegmentLine(
  { file, sizeBytes, header }: Extract<LogFinding, { kind: "segment" }>,
): DumpLine {
  const { start, durableIndex, previousTimeMaxMs } = header;
  return {
    kind: "segment",
    file,
    sizeBytes,
    start,
    durableIndex,
    previousTimeMaxMs,
  };
}
