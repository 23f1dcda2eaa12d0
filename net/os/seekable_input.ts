/**
 * Opens an input for random access. A regular file is read in place. A pipe or
 * a gzip file is first copied to an unlinked temporary file, which the system
 * frees when the process exits, even after a crash.
 */
import { randomUUID } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import {
  getErrorMessage,
  isProglogError,
  ProglogError,
} from "../../core/errors.ts";
import type { ErrorKind } from "../../core/error_kinds.ts";
import { getSystemCode } from "./system_error.ts";
import { standardInput } from "./terminal.ts";

/** A read-only file with random access. */
export interface SeekableInput extends Disposable {
  /** Returns the size in bytes. */
  size(): number;
  /**
   * Reads into a buffer and returns the number of bytes read, which is less
   * than the buffer's length only at the end of the file.
   */
  readAt(buffer: Uint8Array, position: number): number;
}

/** Describes the input of {@link openSeekable}. */
export interface SeekableOptions {
  /** The input's name in errors, such as "the backup a.backup". */
  readonly name: string;
  /** Checks the first bytes, and throws to reject the input before it is copied. */
  readonly checkPrefix: (prefix: Uint8Array) => void;
}

type Chunks = AsyncIterable<Uint8Array>;

/** The number of bytes that `checkPrefix` gets, unless the input is shorter. */
const PREFIX_BYTES = 16;
const CHUNK_BYTES = 1024 * 1024;

/** Opens a path, or standard input for "-". Throws a `ProglogError`. */
export async function openSeekable(
  path: string,
  options: SeekableOptions,
): Promise<SeekableInput> {
  try {
    if (path === "-") return await spool(standardInput(), options);
    if (fs.statSync(path).isFile()) {
      const file = new InputFile(fs.openSync(path, "r"), options.name);
      const prefix = new Uint8Array(PREFIX_BYTES);
      const length = file.readAt(prefix, 0);
      if (!isGzip(prefix)) {
        using cleanup = new DisposableStack();
        cleanup.use(file);
        options.checkPrefix(prefix.subarray(0, length));
        cleanup.move();
        return file;
      }
      file[Symbol.dispose]();
    }
    using stream = await Deno.open(path);
    return await spool(readChunks(stream), options);
  } catch (error) {
    throw readError(options.name, error);
  }
}

async function* readChunks(file: Deno.FsFile): Chunks {
  for (;;) {
    const chunk = new Uint8Array(CHUNK_BYTES);
    const length = await file.read(chunk);
    if (length === null) return;
    yield chunk.subarray(0, length);
  }
}

/**
 * Copies a stream to a temporary file, and decompresses it if it is gzip data.
 */
async function spool(
  input: Chunks,
  { name, checkPrefix }: SeekableOptions,
): Promise<SeekableInput> {
  const raw = await peek(input);
  const decompressed = isGzip(raw.prefix)
    ? await peek(gunzip(raw.chunks))
    : raw;
  checkPrefix(decompressed.prefix);
  using cleanup = new DisposableStack();
  const file = cleanup.use(createTemporaryFile(name));
  let position = 0;
  for await (const chunk of decompressed.chunks) {
    file.writeAt(chunk, position);
    position += chunk.length;
  }
  cleanup.move();
  return file;
}

/** An unlinked file, which the system frees when it is closed. */
export interface TemporaryFile extends SeekableInput {
  /** Writes all bytes at a position. */
  writeAt(bytes: Uint8Array, position: number): void;
}

/** Creates a file in the temporary directory. `name` describes its content in errors. */
export function createTemporaryFile(name: string): TemporaryFile {
  const path = join(tmpdir(), `proglog-input-${randomUUID()}`);
  const descriptor = withSpoolErrors(
    name,
    () => fs.openSync(path, "wx+", 0o600),
  );
  using cleanup = new DisposableStack();
  const file = cleanup.use(new InputFile(descriptor, name));
  withSpoolErrors(name, () => fs.unlinkSync(path));
  cleanup.move();
  return Object.assign(file, {
    writeAt(bytes: Uint8Array, position: number): void {
      for (let done = 0; done < bytes.length;) {
        const [length, at] = [bytes.length - done, position + done];
        done += withSpoolErrors(
          name,
          () => fs.writeSync(descriptor, bytes, done, length, at),
        );
      }
    },
  });
}

/**
 * Returns the first bytes of a stream, and a stream that still includes them.
 */
async function peek(
  input: Chunks,
): Promise<{ prefix: Uint8Array; chunks: Chunks }> {
  const iterator = input[Symbol.asyncIterator]();
  const bufferedChunks: Uint8Array[] = [];
  const prefix: number[] = [];
  while (prefix.length < PREFIX_BYTES) {
    const { done, value } = await iterator.next();
    if (done) break;
    bufferedChunks.push(value);
    prefix.push(...value.subarray(0, PREFIX_BYTES - prefix.length));
  }
  async function* chunks(): Chunks {
    yield* bufferedChunks;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { prefix: Uint8Array.from(prefix), chunks: chunks() };
}

function isGzip(prefix: Uint8Array): boolean {
  return prefix[0] === 0x1f && prefix[1] === 0x8b;
}

function gunzip(input: Chunks): Chunks {
  const output = createGunzip();
  return Readable.from(input).on("error", (error) => output.destroy(error))
    .pipe(output);
}

class InputFile implements SeekableInput {
  readonly #descriptor: number;
  readonly #name: string;

  constructor(descriptor: number, name: string) {
    this.#descriptor = descriptor;
    this.#name = name;
  }

  size(): number {
    return fs.fstatSync(this.#descriptor).size;
  }

  readAt(buffer: Uint8Array, position: number): number {
    let bytesRead = 0;
    try {
      while (bytesRead < buffer.length) {
        const count = fs.readSync(this.#descriptor, buffer, {
          offset: bytesRead,
          length: buffer.length - bytesRead,
          position: position + bytesRead,
        });
        if (count === 0) break;
        bytesRead += count;
      }
    } catch (error) {
      throw readError(this.#name, error);
    }
    return bytesRead;
  }

  [Symbol.dispose](): void {
    fs.closeSync(this.#descriptor);
  }
}

/**
 * Runs an operation on the temporary file, and converts a failure to a
 * `ProglogError` that names the temporary directory.
 */
function withSpoolErrors<T>(name: string, operation: () => T): T {
  try {
    return operation();
  } catch (cause) {
    const isFull = /^(ENOSPC|EDQUOT)$/.test(getSystemCode(cause));
    throw new ProglogError(
      isFull ? "disk_full" : "disk_failed",
      `Cannot copy ${name} to a temporary file in ${tmpdir()}: ${
        isFull ? "the disk is full" : getErrorMessage(cause)
      }`,
      { details: { kind: "temporary_file" }, cause },
    );
  }
}

function readError(name: string, cause: unknown): ProglogError {
  if (isProglogError(cause)) return cause;
  const [code, kind, reason] = classifyError(cause);
  return new ProglogError(code, `Cannot read ${name}: ${reason}`, {
    details: { kind },
    cause,
  });
}

/** Returns the error code, the error kind and the reason for a read failure. */
function classifyError(
  cause: unknown,
): [ProglogError["code"], ErrorKind, string] {
  const code = getSystemCode(cause);
  if (code.startsWith("Z_")) {
    return ["corrupt", "gzip", `invalid gzip data: ${getErrorMessage(cause)}`];
  }
  switch (code) {
    case "ENOENT":
    case "ENOTDIR":
      return ["not_found", "input_file", "it does not exist"];
    case "EISDIR":
      return ["invalid_argument", "input_file", "it is a directory"];
    case "EACCES":
      return ["permission_denied", "input_file", "permission denied"];
    default:
      return ["disk_failed", "input_file", getErrorMessage(cause)];
  }
}
