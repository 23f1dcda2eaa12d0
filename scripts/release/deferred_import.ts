/**
 * Embeds a large, rarely used package in the bundle as compressed text. The
 * whole bundle is loaded at every start, even the code behind a dynamic import,
 * so each megabyte of it costs every command and agent time and 2 to 3 MB of
 * memory.
 */
import assert from "node:assert/strict";
import { brotliCompressSync } from "node:zlib";

/**
 * Defines the `require` with which minified CommonJS code loads `node:`
 * modules.
 */
const PRELUDE = `import { createRequire } from "node:module";
const require = createRequire(Deno.mainModule);
`;

/** A package that was bundled separately from the program. */
export interface DeferredPackage {
  /** The specifier in the program's `import()` call. */
  readonly specifier: string;
  /** The minified module. */
  readonly code: string;
  /**
   * The bundler's comment line for each input file, which the SBOM is built
   * from.
   */
  readonly pathComments: readonly string[];
}

/**
 * Returns `program` with its import of a package replaced by code that
 * decompresses and evaluates the embedded copy.
 */
export function embedDeferredPackage(
  program: string,
  { specifier, code, pathComments }: DeferredPackage,
): string {
  const parts = program.split(`import("${specifier}")`);
  assert.equal(parts.length, 2, `Expected exactly one import("${specifier}")`);
  const compressedBase64 = brotliCompressSync(PRELUDE + code).toString(
    "base64",
  );
  const loaderCode = `import("node:zlib").then(({ brotliDecompressSync }) => {
    const source = brotliDecompressSync(Uint8Array.fromBase64("${compressedBase64}"));
    return import("data:text/javascript;base64," + source.toString("base64"));
  })`;
  return [parts.join(loaderCode), ...pathComments, ""].join("\n");
}
