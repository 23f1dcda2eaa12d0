/**
 * Checks source compatibility with the last release. Its examples must compile
 * against the current packages, and each current export must be assignable to
 * its released type, unless the release had deprecated it.
 */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { testWithRelease } from "./support/released_program.ts";
import { CURRENT_SOURCES } from "./support/surface.ts";

/**
 * Type helpers for the generated checks. `Open<T>` drops private members, which
 * would make any two classes incompatible, and turns methods into function
 * properties, whose parameters TypeScript compares strictly. It also drops the
 * members named in `Internal`, which are internal or deprecated. Of an overloaded
 * function, it keeps the last two signatures.
 */
const OPEN = `
type Leaf = string | number | bigint | boolean | symbol | null | undefined |
  Uint8Array | Date | AbortSignal;
type Each<T> = { [K in keyof T]: Open<T[K]> };
type Members<T> = { [K in keyof T as Exclude<K, Internal>]: Open<T[K]> };
type Open<T> = T extends Leaf ? T
  : T extends Promise<infer P> ? Promise<Open<P>>
  : T extends readonly unknown[] ? Each<T>
  : T extends abstract new (...args: infer A) => infer I
    ? Members<T> & (abstract new (...args: Each<A>) => Open<I>)
  : T extends { (...args: infer A): infer R; (...args: infer B): infer S }
    ? ((...args: Each<A>) => Open<R>) & ((...args: Each<B>) => Open<S>)
  : Members<T>;
`;

/** The exports that lost a part about older agents or levels. The changelog lists them. */
const CHANGED = ["FeatureLevelRaise", "ResumableStoreError"];

testWithRelease(
  "code written against the released types compiles with the current ones",
  async (released) => {
    const directory = await Deno.makeTempDir({ prefix: "proglog_types_" });
    try {
      const { sources } = released;
      await copyUnchecked(sources, join(directory, "then"));
      await copyUnchecked(CURRENT_SOURCES, join(directory, "now"));
      const examples = join(directory, "now", "examples");
      await copy({ from: join(sources, "examples"), to: examples });
      const check = join(examples, "exports.ts");
      await Deno.writeTextFile(check, await generateChecks(sources));
      assert.equal(await typeCheck(examples), "");
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);

/**
 * Copies the package sources with type checking disabled. They are checked
 * elsewhere, and checking them again would be slow.
 */
async function copyUnchecked(sources: string, target: string): Promise<void> {
  for (const part of ["certs", "core", "net"]) {
    const [from, to] = [join(sources, part), join(target, part)];
    await copy({ from, to, head: "// @ts-nocheck\n" });
  }
}

async function copy(
  { from, to, head = "" }: { from: string; to: string; head?: string },
): Promise<void> {
  await Deno.mkdir(to, { recursive: true });
  for await (const { name, isDirectory } of Deno.readDir(from)) {
    const [source, target] = [join(from, name), join(to, name)];
    if (isDirectory) await copy({ from: source, to: target, head });
    else if (name.endsWith(".ts")) {
      await Deno.writeTextFile(target, head + await Deno.readTextFile(source));
    }
  }
}

interface Documented {
  readonly name: string;
  readonly jsDoc?: { readonly tags?: readonly { readonly kind: string }[] };
}

interface Documentation {
  readonly name: string;
  readonly declarations: readonly {
    readonly jsDoc?: Documented["jsDoc"];
    readonly def?: {
      readonly typeParams?: readonly { readonly default?: unknown }[];
      readonly constructors?: readonly Documented[];
      readonly methods?: readonly Documented[];
      readonly properties?: readonly Documented[];
    };
  }[];
}

/** Generates a module with one type check for each export of a release. */
async function generateChecks(sources: string): Promise<string> {
  const config = await Deno.readTextFile(join(sources, "deno.json"));
  const paths = Object.values<string>(JSON.parse(config).exports);
  const modules = paths.map((path) => join(sources, path));
  const { nodes } = JSON.parse(await deno(["doc", "--json", ...modules]));
  // A program passes only instances of the current class here, never its own.
  const internal = new Set(["fallbackQueues", ...findDeprecated(sources)]);
  const lines = await Promise.all(modules.map(async (module, n) => {
    const values = Object.keys(await import(module));
    const { symbols } = nodes[`file://${module}`];
    return [
      `import type * as then${n} from "../../then/${paths[n]}";`,
      `import type * as now${n} from "../${paths[n]}";`,
      ...symbols.map((symbol: Documentation) => {
        const { name, declarations } = symbol;
        if (declarations.some(isInternal) || CHANGED.includes(name)) return "";
        const members = findInternalMembers(symbol);
        for (const member of members) internal.add(member);
        if (!values.includes(name)) {
          const typeArguments = formatTypeArguments(symbol);
          return `export type ${name}${n} = now${n}.${name}${typeArguments};`;
        }
        const target = members.includes("constructor")
          ? `${name}.prototype`
          : name;
        return `declare const ${name}${n}: Open<typeof now${n}.${target}>;
export const its${name}${n}: Open<typeof then${n}.${target}> = ${name}${n};`;
      }),
    ];
  }));
  const names = [...internal].map((name) => `"${name}"`);
  return [`type Internal = ${names.join(" | ")};`, OPEN, ...lines.flat()]
    .join("\n");
}

/** Returns the type arguments that a released type requires, such as "<any>". */
function formatTypeArguments({ declarations }: Documentation): string {
  const { typeParams = [] } = declarations[0]?.def ?? {};
  const required = typeParams.filter((param) => param.default === undefined);
  return required.length === 0 ? "" : `<${required.map(() => "any")}>`;
}

function findInternalMembers({ declarations }: Documentation): string[] {
  return declarations.flatMap(({ def = {} }) => {
    const { constructors = [], methods = [], properties = [] } = def;
    return [...constructors, ...methods, ...properties]
      .filter(isInternal)
      .map(({ name }) => name);
  });
}

function isInternal({ jsDoc }: Pick<Documented, "jsDoc">): boolean {
  const { tags = [] } = jsDoc ?? {};
  return tags.some(({ kind }) => kind === "internal" || kind === "deprecated");
}

/** Returns the deprecated members of all types, including those that are not exported. */
function findDeprecated(sources: string): string[] {
  const pattern = /@deprecated[^/]*\/\s+(?:readonly |get )?(\w+)[(:]/g;
  return globSync(join(sources, "{core,net}/**/*.ts"))
    .flatMap((path) => [...readFileSync(path, "utf8").matchAll(pattern)])
    .map(([, name]) => name!);
}

async function typeCheck(directory: string): Promise<string> {
  const files = [...Deno.readDirSync(directory)]
    .map(({ name }) => join(directory, name));
  const config = join(CURRENT_SOURCES, "deno.json");
  try {
    await deno(["check", "--quiet", "--config", config, ...files]);
    return "";
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/**
 * Runs a Deno subcommand and returns its stdout. Throws its stderr if it fails.
 */
async function deno(args: readonly string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [...args],
    env: { NO_COLOR: "1" },
  }).output();
  const text = new TextDecoder();
  if (!success) throw new Error(text.decode(stderr));
  return text.decode(stdout);
}
