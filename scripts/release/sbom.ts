/**
 * Builds a software bill of materials in CycloneDX format. It lists the runtime
 * and the packages in the bundle and the console page, with their hashes from
 * deno.lock.
 */
import { Buffer } from "node:buffer";
import { findImports } from "../check/source_text.ts";

/** The parts of deno.lock that the SBOM needs. */
export interface LockFile {
  /**
   * The packages, keyed by "name@version" with an optional "_" suffix for peer
   * dependencies.
   */
  readonly npm: Readonly<Record<string, { readonly integrity?: string }>>;
  /** The resolved versions, keyed by "npm:name@version". */
  readonly specifiers: Readonly<Record<string, string>>;
}

/** The contents of the executable that the SBOM describes. */
export interface SbomInput {
  readonly version: string;
  readonly runtimeVersion: string;
  /** The bundled program, in which a comment gives the path of each module. */
  readonly program: string;
  /**
   * The sources of the console page. The bundle contains the page only in
   * compressed form.
   */
  readonly consoleSources: readonly string[];
  readonly lock: LockFile;
}

interface Package {
  readonly name: string;
  readonly version: string;
}

/**
 * Returns the CycloneDX document. Throws if a package is missing from the lock
 * file.
 */
export function createSbom(input: SbomInput): Record<string, unknown> {
  const { version, runtimeVersion, lock } = input;
  const packages = [
    ...findBundledPackages(input.program),
    ...findConsolePackages(input),
  ];
  const packagesById = new Map(
    packages.map((pkg) => [`${pkg.name}@${pkg.version}`, pkg]),
  );
  const libraries = [...packagesById].sort(([a], [b]) => a < b ? -1 : 1)
    .map(([id, pkg]) => toComponent(pkg, findIntegrity(id, lock)));
  const runtime = { name: "deno", version: runtimeVersion };
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: {
      component: { "type": "application", name: "proglog", version },
    },
    components: [
      { ...toComponent(runtime, undefined), "type": "platform" },
      ...libraries,
    ],
  };
}

function findBundledPackages(program: string): Package[] {
  const pathPattern = /^\/\/ npm\/((?:@[^/\s]+\/)?[^/\s]+)\/([^/\s]+)\//gm;
  return [...program.matchAll(pathPattern)]
    .map(([, name = "", version = ""]) => ({ name, version }));
}

function findConsolePackages({ consoleSources, lock }: SbomInput): Package[] {
  const names = new Set(
    consoleSources.flatMap((source) =>
      findImports(source).map(({ specifier }) => specifier.split("/")[0] ?? "")
    ),
  );
  return Object.keys(lock.specifiers).flatMap((specifier) => {
    const [, name = "", version = ""] = /^npm:([^@]+)@(.+)$/.exec(specifier) ??
      [];
    return names.has(name) ? [{ name, version }] : [];
  });
}

function findIntegrity(id: string, { npm }: LockFile): string {
  const key = Object.keys(npm).find((key) => key.split("_")[0] === id);
  const integrity = key === undefined ? undefined : npm[key]?.integrity;
  if (integrity === undefined) throw new Error(`deno.lock has no ${id}`);
  return integrity;
}

function toComponent(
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
