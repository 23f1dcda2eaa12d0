/**
 * Runs the CLI inside the test process with captured standard streams, which is
 * about ten times faster than starting a subprocess.
 */
import { type buildProgram, run } from "../../../cli/main.ts";
import { nonBlocking } from "../../../net/os/nonblocking.ts";

/** The input and environment of one run. */
export interface RunOptions {
  /** The contents of stdin. */
  readonly input?: string | Uint8Array<ArrayBuffer>;
  /** Environment variables to set in addition to those of the test process. */
  readonly env?: Readonly<Record<string, string>>;
  /** Receives the output while the command runs. */
  readonly onOutput?: (stream: "out" | "err", bytes: Uint8Array) => void;
  /** Whether stdout is a terminal, of 120 columns, instead of a pipe. */
  readonly isTerminal?: boolean;
  /** Builds the command tree, in place of `buildProgram`. */
  readonly build?: typeof buildProgram;
}

/**
 * Runs a command line and returns its exit code and output. Calls must not
 * overlap, because the standard streams and the environment are replaced while
 * it runs.
 */
export async function proglog(
  args: readonly string[],
  { input = "", env = {}, onOutput, isTerminal = false, build }: RunOptions =
    {},
): Promise<{ code: number; out: string; err: string }> {
  const out: Uint8Array<ArrayBuffer>[] = [];
  const err: Uint8Array<ArrayBuffer>[] = [];
  const all: Record<string, string | undefined> = {
    ...Deno.env.toObject(),
    NO_COLOR: "1",
    ...env,
  };
  const members = [
    [Deno.stdin, "readable", new Blob([input]).stream()],
    [Deno.stdin, "isTerminal", () => false],
    [Deno.stdout, "isTerminal", () => isTerminal],
    [
      Deno,
      "consoleSize",
      isTerminal ? () => ({ columns: 120, rows: 40 }) : Deno.consoleSize,
    ],
    [
      Deno.stdout,
      "writeSync",
      writeTo(out, (bytes) => onOutput?.("out", bytes)),
    ],
    [Deno.stderr, "isTerminal", () => false],
    [
      Deno.stderr,
      "writeSync",
      writeTo(err, (bytes) => onOutput?.("err", bytes)),
    ],
    [nonBlocking, "write", (_: number, bytes: Uint8Array) => bytes],
    [Deno.env, "get", (name: string) => all[name]],
    [Deno.env, "toObject", () => all],
  ] as const;
  const restore = members.map(([target, name, value]) =>
    replace(target, name, value)
  );
  try {
    const code = await run(args, build);
    return {
      code,
      out: await new Blob(out).text(),
      err: await new Blob(err).text(),
    };
  } finally {
    for (const undo of restore) undo();
  }
}

function writeTo(
  pieces: Uint8Array<ArrayBuffer>[],
  onWrite: (bytes: Uint8Array) => void,
) {
  return (bytes: Uint8Array): number => {
    pieces.push(new Uint8Array(bytes));
    onWrite(bytes);
    return bytes.length;
  };
}

/** Replaces a property of an object, and returns a function that restores it. */
export function replace(
  target: object,
  name: string,
  value: unknown,
): () => void {
  const before = Object.getOwnPropertyDescriptor(target, name);
  Object.defineProperty(target, name, { value, configurable: true });
  return () => {
    Reflect.deleteProperty(target, name);
    if (before !== undefined) Object.defineProperty(target, name, before);
  };
}
