/**
 * What is in the executable besides our own code, as CycloneDX has it: the
 * packages that the bundle names, those of the console's page, and the runtime.
 * Their hashes are those of deno.lock. Pure.
 */
import { Buffer } from "node:buffer";
import { importsOf } from "../check/source_text.ts";

export interface Lock {
  /** By "name@version", or that and what it was resolved with after a "_". */
  readonly npm: Readonly<Record<string, { readonly integrity?: string }>>;
  /** By "npm:name@version". */
  readonly specifiers: Readonly<Record<string, string>>;
}

export interface Contents {
  readonly version: string;
  readonly runtimeVersion: string;
  /** The bundle: each module has its path above it. */
  readonly program: string;
  /** Sources of the page, which is in the bundle as text. */
  readonly page: readonly string[];
  readonly lock: Lock;
}

interface Package {
  readonly name: string;
  readonly version: string;
}

export function billOfMaterials(contents: Contents): Record<string, unknown> {
  const { version, runtimeVersion, lock } = contents;
  const found = [...packagesIn(contents.program), ...packagesOf(contents)];
  const ids = new Map(found.map((one) => [`${one.name}@${one.version}`, one]));
  const libraries = [...ids].sort(([a], [b]) => a < b ? -1 : 1)
    .map(([id, one]) => component(one, integrityOf(id, lock)));
  const runtime = { name: "deno", version: runtimeVersion };
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: {
      component: { "type": "application", name: "proglog", version },
    },
    components: [
      { ...component(runtime, undefined), "type": "platform" },
      ...libraries,
    ],
  };
}

function packagesIn(program: string): Package[] {
  const path = /^\/\/ npm\/((?:@[^/\s]+\/)?[^/\s]+)\/([^/\s]+)\//gm;
  return [...program.matchAll(path)]
    .map(([, name = "", version = ""]) => ({ name, version }));
}

function packagesOf({ page, lock }: Contents): Package[] {
  const names = new Set(
    page.flatMap((source) =>
      importsOf(source).map(({ specifier }) => specifier.split("/")[0] ?? "")
    ),
  );
  return Object.keys(lock.specifiers).flatMap((specifier) => {
    const [, name = "", version = ""] = /^npm:([^@]+)@(.+)$/.exec(specifier) ??
      [];
    return names.has(name) ? [{ name, version }] : [];
  });
}

function integrityOf(id: string, { npm }: Lock): string {
  const key = Object.keys(npm).find((key) => key.split("_")[0] === id);
  const integrity = key === undefined ? undefined : npm[key]?.integrity;
  if (integrity === undefined) throw new Error(`deno.lock has no ${id}`);
  return integrity;
}

function component(
  { name, version }: Package,
  integrity: string | undefined,
): Record<string, unknown> {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
  const content = Buffer.from(integrity?.split("-")[1] ?? "", "base64")
    .toString("hex");
  return {
    "type": "library",
    "bom-ref": purl,
    name,
    version,
    purl,
    ...integrity === undefined ? {} : { hashes: [{ alg: "SHA-512", content }] },
  };
}
