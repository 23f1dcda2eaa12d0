/**
 * Assembles the WebAssembly text of the CRC-32C into a TypeScript module. A test
 * checks that the generated file is current. Only this file uses wabt.
 */
import { join } from "node:path";
import { loadTool } from "../tools/tools.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const DIRECTORY = join(ROOT, "net/protocol/kafka/records");
const SOURCE_PATH = join(DIRECTORY, "crc32c_fold.wat");
const OUTPUT_PATH = join(DIRECTORY, "gen/crc32c_fold.ts");

/** The part of wabt that this file uses. */
interface Wabt {
  parseWat(path: string, source: string): {
    validate(): void;
    toBinary(options: object): { buffer: Uint8Array };
    destroy(): void;
  };
}

/** Returns the binary module that the source assembles to. */
export async function assembleFoldModule(): Promise<Uint8Array> {
  const loadWabt = await loadTool<() => Promise<Wabt>>("wabt");
  const wabt = await loadWabt();
  const source = await Deno.readTextFile(SOURCE_PATH);
  const module = wabt.parseWat(SOURCE_PATH, source);
  try {
    module.validate();
    return module.toBinary({}).buffer;
  } finally {
    module.destroy();
  }
}

function renderModule(binary: Uint8Array): string {
  return `// Written by scripts/gen/wasm.ts; do not edit.

/** The binary form of ../crc32c_fold.wat. */
export const FOLD_MODULE_BASE64 =
  "${binary.toBase64()}";
`;
}

if (import.meta.main) {
  const binary = await assembleFoldModule();
  await Deno.writeTextFile(OUTPUT_PATH, renderModule(binary));
}
