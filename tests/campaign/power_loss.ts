/**
 * Simulates a power loss. It reads the journal that faulty_machine.c wrote, and
 * undoes the unsynced operations from newest to oldest. A random choice decides
 * whether all of them, a suffix, or an arbitrary subset is lost.
 */
import { join } from "node:path";
import type { SeededRandom } from "../sim/world/random.ts";

/**
 * One journal entry. faulty_machine.c documents what `a` to `d` mean for each
 * kind.
 */
interface Operation {
  /** The byte position of the entry in the journal. */
  readonly number: number;
  readonly kind: string;
  readonly a: number;
  readonly b: number;
  readonly c: number;
  readonly d: number;
  readonly paths: readonly string[];
  readonly bytes: Uint8Array;
}

/** The outcome of a simulated power loss. */
export interface PowerLoss {
  /** The number of operations that were undone. */
  readonly undone: number;
  readonly extent: "all" | "suffix" | "any";
}

const HEAD_SIZE = 48;
const text = new TextDecoder();

/**
 * Undoes unsynced operations from the journal in `directory`, then deletes the
 * journal.
 */
export function losePower(directory: string, random: SeededRandom): PowerLoss {
  const journal = join(directory, "journal");
  const operations = readJournal(Deno.readFileSync(journal));
  const unsynced = findUnsynced(operations);
  const extent = random.pick(["all", "suffix", "any"] as const);
  const from = extent === "suffix" ? random.below(unsynced.length + 1) : 0;
  let undone = 0;
  for (const operation of unsynced.slice(from).reverse()) {
    if (extent === "any" && random.chance(0.5)) continue;
    undo(operation, directory, extent);
    undone += 1;
  }
  Deno.removeSync(journal);
  Deno.removeSync(join(directory, "kept"), { recursive: true });
  return { undone, extent };
}

function readJournal(bytes: Uint8Array<ArrayBuffer>): Operation[] {
  const view = new DataView(bytes.buffer);
  const found: Operation[] = [];
  let at = 0;
  while (at < bytes.length) {
    const word = (n: number) => Number(view.getBigUint64(at + n, true));
    const textEnd = at + HEAD_SIZE + view.getUint32(at + 40, true);
    const end = textEnd + view.getUint32(at + 44, true);
    found.push({
      number: at,
      kind: String.fromCharCode(view.getUint8(at)),
      a: word(8),
      b: word(16),
      c: word(24),
      d: word(32),
      paths: text.decode(bytes.subarray(at + HEAD_SIZE, textEnd)).split("\0"),
      bytes: bytes.subarray(textEnd, end),
    });
    at = end;
  }
  return found;
}

/** Returns the operations that no later sync made durable. */
function findUnsynced(operations: readonly Operation[]): Operation[] {
  const fileSyncs = new Map<number, number>();
  const directorySyncs = new Map<string, number>();
  for (const { kind, a, b, paths } of operations) {
    if (kind === "S") fileSyncs.set(a, Math.max(b, fileSyncs.get(a) ?? 0));
    const [path = ""] = paths;
    if (kind === "Y") {
      directorySyncs.set(path, Math.max(b, directorySyncs.get(path) ?? 0));
    }
  }
  return operations.filter(({ kind, number, a, paths }) => {
    if (kind === "S" || kind === "Y") return false;
    if (kind === "W" || kind === "T") return number >= (fileSyncs.get(a) ?? 0);
    const directory = parentDirectory(paths.at(-1) ?? "");
    return number >= (directorySyncs.get(directory) ?? 0);
  });
}

function undo(
  operation: Operation,
  directory: string,
  extent: PowerLoss["extent"],
): void {
  const kept = (inode: number) => join(directory, "kept", String(inode));
  const { kind, a, b, c, d, bytes, paths: [from = "", to = ""] } = operation;
  switch (kind) {
    case "W":
      if (extent === "any") {
        // A later write past this one may survive, so zero-fill instead of
        // truncating.
        const hole = new Uint8Array(d);
        hole.set(bytes);
        restore(kept(a), { position: b, bytes: hole });
      } else restore(kept(a), { position: b, bytes, size: c });
      break;
    case "T":
      restore(kept(a), { position: b, bytes });
      break;
    case "N":
      removeIfExists(from);
      break;
    case "D":
      if (exists(from)) Deno.removeSync(from, { recursive: true });
      break;
    case "R":
      if (exists(to)) Deno.renameSync(to, from);
      if (a !== 0) Deno.linkSync(kept(a), to);
      break;
    case "U":
      if (!exists(from) && exists(parentDirectory(from))) {
        Deno.linkSync(kept(a), from);
      }
      break;
    default:
      throw new Error(`Unknown journal operation "${kind}"`);
  }
}

function restore(
  path: string,
  { position, bytes, size }: {
    position: number;
    bytes: Uint8Array;
    size?: number;
  },
): void {
  const file = Deno.openSync(path, { write: true });
  try {
    file.seekSync(position, Deno.SeekMode.Start);
    let done = 0;
    while (done < bytes.length) done += file.writeSync(bytes.subarray(done));
    if (size !== undefined) file.truncateSync(size);
  } finally {
    file.close();
  }
}

function removeIfExists(path: string): void {
  if (exists(path)) Deno.removeSync(path);
}

function exists(path: string): boolean {
  try {
    Deno.lstatSync(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

function parentDirectory(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}
