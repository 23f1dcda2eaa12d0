/**
 * Encodes and decodes the log table for checkpoints and snapshots. The layout
 * is permanent.
 * ```
 * count | count x { id | name | creator | size limit | age limit | labels |
 *                   start offset | next offset | first index | last index |
 *                   size | last append time | creation time }
 * ```
 * Numbers are varints. The next offset is relative to the start offset, and the
 * last index to the first index. Limits and labels have the layouts
 * `RETENTION_LIMIT` and `LABELS`.
 */
import type { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import type { LogId } from "../../ids.ts";
import type { Steps } from "../../timing/steps.ts";
import {
  LABELS,
  RETENTION_LIMIT,
  type RetentionLimit,
} from "./log_commands.ts";
import type { LogSettings } from "./log_settings.ts";
import { type LogTable } from "./log_table.ts";

/** Writes all logs of a table. */
export function* writeLogs(writer: ByteWriter, table: LogTable): Steps {
  writer.varint(table.size);
  for (const row of table.rows()) {
    writer.varint(table.id(row));
    writer.text(table.name(row));
    writeSettings(writer, table.settings(row));
    const startOffset = table.startOffset[row]!;
    const firstIndex = table.firstIndex[row]!;
    writer.varint(startOffset);
    writer.varint(table.nextOffset[row]! - startOffset);
    writer.varint(firstIndex);
    writer.varint(table.lastIndex[row]! - firstIndex);
    writer.varint(table.sizeBytes[row]!);
    writer.varint(table.appendedMs[row]!);
    writer.varint(table.createdMs[row]!);
    yield;
  }
}

/**
 * Reads logs into an empty table. Throws `corrupt` if the input is malformed.
 */
export function* readLogs(reader: ByteReader, table: LogTable): Steps {
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const id = reader.varint() as LogId;
    const name = reader.text();
    const row = table.add(id, name, readSettings(reader));
    const startOffset = reader.varint();
    table.startOffset[row] = startOffset;
    table.nextOffset[row] = startOffset + reader.varint();
    const firstIndex = reader.varint();
    table.firstIndex[row] = firstIndex;
    table.lastIndex[row] = firstIndex + reader.varint();
    table.sizeBytes[row] = reader.varint();
    table.appendedMs[row] = reader.varint();
    table.createdMs[row] = reader.varint();
    yield;
  }
}

function writeSettings(writer: ByteWriter, settings: LogSettings): void {
  writer.text(settings.createdBy);
  RETENTION_LIMIT.write(writer, settings.retentionBytes);
  RETENTION_LIMIT.write(writer, settings.retentionMs);
  LABELS.write(writer, settings.labels);
}

function readSettings(reader: ByteReader): LogSettings {
  const createdBy = reader.text();
  const retentionBytes = limitToSetting(RETENTION_LIMIT.read(reader));
  const retentionMs = limitToSetting(RETENTION_LIMIT.read(reader));
  return {
    createdBy,
    retentionBytes,
    retentionMs,
    labels: LABELS.read(reader),
  };
}

function limitToSetting(limit: RetentionLimit | undefined): number | undefined {
  return limit === "default" ? undefined : limit;
}
