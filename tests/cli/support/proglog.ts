/**
 * The command line as a script sees it, run in this process: a process of its own
 * takes ten times as long to start.
 */
import { run } from "../../../cli/main.ts";
import { nonBlocking } from "../../../net/os/nonblocking.ts";

export interface Surroundings {
  /** What stdin has. */
  readonly input?: string;
  /** Variables, in addition to those of the test. */
  readonly env?: Readonly<Record<string, string>>;
}

/** One at a time: while it runs, all that this thread reads and writes is its own. */
export async function proglog(
  args: readonly string[],
  { input = "", env = {} }: Surroundings = {},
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
    [Deno.stdout, "isTerminal", () => false],
    [Deno.stdout, "writeSync", writeTo(out)],
    [Deno.stderr, "isTerminal", () => false],
    [Deno.stderr, "writeSync", writeTo(err)],
    [nonBlocking, "write", (_: number, bytes: Uint8Array) => bytes],
    [Deno.env, "get", (name: string) => all[name]],
    [Deno.env, "toObject", () => all],
  ] as const;
  const restore = members.map(([target, name, value]) =>
    replace(target, name, value)
  );
  try {
    const code = await run(args);
    return {
      code,
      out: await new Blob(out).text(),
      err: await new Blob(err).text(),
    };
  } finally {
    for (const back of restore) back();
  }
}

function writeTo(pieces: Uint8Array<ArrayBuffer>[]) {
  return (bytes: Uint8Array): number => {
    pieces.push(new Uint8Array(bytes));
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
