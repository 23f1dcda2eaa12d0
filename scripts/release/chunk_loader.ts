/**
 * The only code of the bundle that Deno loads as a module. It decompresses and
 * evaluates each chunk of the program when the chunk is first imported, so a
 * command pays only for its own code. chunk_archive.ts writes the chunks.
 *
 * All chunks are in memory from the start. A running agent therefore does not
 * depend on its file, which an upgrade may replace and a cleaner may remove.
 */
import type { Buffer } from "node:buffer";

/** The place of a chunk in an archive, and its size after decompression. */
export type Range = readonly [start: number, end: number, sizeBytes: number];

/** The compressed chunks of a program. */
export interface Archive {
  /** The Zstandard frames of all chunks, each in base64. */
  readonly text: string;
  /** The place of each chunk in `text`, by name. */
  readonly ranges: Readonly<Record<string, Range>>;
  /** The name of the chunk that starts the program. */
  readonly entry: string;
}

/** The replacements for the module syntax in a chunk. */
interface Host {
  readonly meta: ImportMeta;
  /** Returns the exports of a chunk or of a `node:` module. */
  require(name: string): unknown;
  import(name: string): Promise<unknown>;
  /** Returns the URL with which a worker thread loads a chunk as its module. */
  getWorkerUrl(name: string): URL;
}

/** A compiled chunk. It returns its exports. */
type Chunk = (host: Host) => unknown;

/** The value of a chunk's script. The digest identifies the chunk's source. */
type ScriptValue = readonly [digest: string, chunk: Chunk];

/** The part of Deno's internal API that evaluates a script. */
interface Core {
  evalContext?(source: string, url: string): [unknown, unknown] | undefined;
}

/** Evaluates the entry chunk. `meta` is the `import.meta` of the bundle. */
export async function runArchive(
  { text, ranges, entry }: Archive,
  meta: ImportMeta,
): Promise<void> {
  const exportsByName = new Map<string, unknown>();
  const read = (name: string): Buffer => {
    const range = ranges[name];
    if (range === undefined) throw new Error(`Unknown chunk "${name}"`);
    const [start, end, sizeBytes] = range;
    const zlib = process.getBuiltinModule("node:zlib");
    // With room to spare, the output takes one buffer and is not copied.
    const chunkSize = sizeBytes + zlib.constants.Z_MIN_CHUNK;
    const frame = Uint8Array.fromBase64(text.slice(start, end));
    return zlib.zstdDecompressSync(frame, { chunkSize });
  };
  const host: Host = {
    meta,
    require(name) {
      if (name.startsWith("node:")) return process.getBuiltinModule(name);
      if (!exportsByName.has(name)) {
        // A chunk is ASCII, which this encoding decodes fastest.
        const source = read(name).toString("latin1");
        exportsByName.set(name, compile(source, `${meta.url}/${name}`)(host));
      }
      return exportsByName.get(name);
    },
    import: (name) => Promise.resolve(name).then(host.require),
    // A blob URL is random, so each process would add it to Deno's code cache.
    getWorkerUrl: (name) =>
      new URL(`data:text/javascript;base64,${read(name).toString("base64")}`),
  };
  await host.require(entry);
}

/**
 * Compiles a chunk. Only Deno's internal `evalContext` uses its code cache, so
 * `node:vm` is the slower fallback.
 *
 * The cache has one entry per URL, which Deno validates with V8's hash of the
 * source. For a string of 16 KiB or more, that hash is only the length, so the entry
 * may belong to another build. The digest that the compiled code returns detects
 * this. A digest in the URL would also work, but each upgrade would then add its
 * chunks to the cache, which Deno never prunes.
 */
function compile(source: string, url: string): Chunk {
  const internal = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const core: Core | undefined = internal?.core;
  // A source of another length misses a stale entry, and replaces it.
  for (const padding of ["", "\n"]) {
    const value = core?.evalContext?.(source + padding, url)?.[0];
    if (isValueOf(source, value)) return value[1];
  }
  const vm = process.getBuiltinModule("node:vm");
  const [, chunk]: ScriptValue = vm.runInThisContext(source, url);
  return chunk;
}

/** Reports whether `value` was computed by the code of `source`. */
function isValueOf(source: string, value: unknown): value is ScriptValue {
  return Array.isArray(value) && source.startsWith(`["${value[0]}",`);
}
