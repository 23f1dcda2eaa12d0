/**
 * Loads a manifest of any version, wherever its parts are stored. Given an earlier
 * manifest, it reads only the new parts and applies only the difference.
 */
import { equalBytes } from "../bytes/bytes.ts";
import {
  decodeManifest,
  type DecodeOptions,
  decodeRoot,
  type EncodedManifest,
  isRoot,
} from "./manifest_codec.ts";
import { ManifestEditor } from "./manifest_editor.ts";
import {
  checkPart,
  decodeRows,
  describePart,
  isListed,
  type Part,
  type PartReference,
  type Row,
} from "./manifest_part.ts";
import { type Pause, pausePeriodically } from "./run.ts";

/** Maximum number of parts that are read at a time. */
const READS_IN_FLIGHT_MAX = 4;

/** Reads the bytes of a part. */
export type PartSource = (part: PartReference) => Promise<Uint8Array>;

/** The options of `loadManifest`. */
export interface LoadOptions extends DecodeOptions {
  readonly readPart: PartSource;
  /** A manifest that probably shares most of its parts with the new one. */
  readonly base?: EncodedManifest | undefined;
}

/**
 * Decodes a manifest, and reads its parts if it has any. Rejects with `corrupt`
 * if anything is damaged, or with the error of `readPart`.
 */
export async function loadManifest(
  bytes: Uint8Array,
  options: LoadOptions,
): Promise<EncodedManifest> {
  if (!isRoot(bytes)) {
    return { manifest: await decodeManifest(bytes, options), bytes };
  }
  const { base, pause } = options;
  const root = await decodeRoot(bytes, options);
  const shared = findSharedParts(base?.parts ?? [], root.parts);
  const added = root.parts.filter(({ name }) => !shared.has(name));
  const addedBytes = await readParts(added, options);
  const editor = new ManifestEditor(base?.parts && base.manifest);
  const add = (row: Row): void =>
    "pack" in row
      ? editor.add(row)
      : editor.setProgress(row.logId, row.progress);
  const remove = (row: Row): void =>
    "pack" in row
      ? editor.remove(row)
      : editor.setProgress(row.logId, undefined);
  // A merge moves rows to another part, so all removals come first.
  const references = new Map(root.parts.map((part) => [part.name, part]));
  for (const part of base?.parts ?? []) {
    const next = shared.has(part.name) ? references.get(part.name) : undefined;
    if (next !== undefined && equalBytes(part.removed, next.removed)) continue;
    await applyRows(subtract(decodeRows(part), part, next), remove, pause);
  }
  const parts: Part[] = [];
  for (const reference of root.parts) {
    const known = shared.get(reference.name);
    if (known !== undefined && !listsMore(reference, known)) {
      parts.push({ ...known, ...reference });
      continue;
    }
    const partBytes = known?.bytes ?? addedBytes.get(reference.name)!;
    const rows = decodeRows({ name: reference.name, bytes: partBytes });
    parts.push(describePart(reference, partBytes, rows));
    await applyRows(subtract(rows, reference, known), add, pause);
  }
  return { manifest: await editor.finish(root, pause), bytes, parts };
}

/**
 * Reads and verifies parts, and returns their bytes by name. It starts with the
 * last part, which the next job is most likely to replace.
 */
export async function readParts(
  parts: readonly PartReference[],
  { readPart, source, pause }: LoadOptions,
): Promise<Map<string, Uint8Array>> {
  const bytesByName = new Map<string, Uint8Array>();
  const read = async (part: PartReference): Promise<void> => {
    const bytes = await readPart(part);
    checkPart(part, bytes, `part ${part.name} of ${source}`);
    bytesByName.set(part.name, bytes);
  };
  for (const pending = parts.toReversed(); pending.length > 0;) {
    await pause();
    const reads = pending.splice(0, READS_IN_FLIGHT_MAX).map(read);
    // No read may outlast a failure.
    await Promise.allSettled(reads);
    await Promise.all(reads);
  }
  return bytesByName;
}

/** Returns the parts of an earlier manifest that a root lists too, by name. */
function findSharedParts(
  earlier: readonly Part[],
  references: readonly PartReference[],
): Map<string, Part> {
  const checksums = new Map(references.map((p) => [p.name, p.checksum]));
  return new Map(
    earlier.filter(({ name, checksum }) => checksums.get(name) === checksum)
      .map((part) => [part.name, part]),
  );
}

/** Reports whether a manifest lists a row of a part that another one does not. */
function listsMore(part: PartReference, other: PartReference): boolean {
  return other.removed.some((byte, n) => (byte & ~(part.removed[n] ?? 0)) > 0);
}

/** Returns the rows of a part that one manifest lists, and another does not. */
function subtract(
  rows: readonly Row[],
  part: PartReference,
  other: PartReference | undefined,
): Row[] {
  return rows.filter((_, n) =>
    isListed(part, n) && (other === undefined || !isListed(other, n))
  );
}

async function applyRows(
  rows: readonly Row[],
  apply: (row: Row) => void,
  pause: Pause,
): Promise<void> {
  const step = pausePeriodically(pause);
  // Decoding the rows has taken time, even if none is left to apply.
  await pause();
  for (const row of rows) {
    await step();
    apply(row);
  }
}
