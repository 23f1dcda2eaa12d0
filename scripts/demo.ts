// deno-lint-ignore-file no-console
/**
 * Implements `npm run demo`. It runs tests/e2e/demo.ts with an import map
 * reduced to proglog's runtime dependencies. `deno task demo` does the same,
 * but first downloads the much larger set of test and build dependencies.
 */
import { join } from "node:path";
import { findImports } from "./check/source_text.ts";

const ROOT = join(import.meta.dirname ?? ".", "..");
/**
 * The console's sources. Their packages are already bundled into the generated
 * page.
 */
const CONSOLE_PAGE = join(ROOT, "cli/console/ui");

console.log(
  "Three agents on this machine, in a directory that is removed at the end.",
);
console.log("The first time this downloads about 25 MB of packages.");
const directory = await Deno.makeTempDir({ prefix: "proglog-demo-" });
try {
  const config = join(directory, "deno.json");
  const lock = join(directory, "deno.lock");
  const imports = await usedImports();
  const text = JSON.stringify({ nodeModulesDir: "none", imports });
  await Deno.writeTextFile(config, text);
  await Deno.copyFile(join(ROOT, "deno.lock"), lock);
  const options = ["run", "-A", "--quiet", "--config", config, "--lock", lock];
  const program = join(directory, "proglog");
  const main = join(ROOT, "cli/main.ts");
  const commandLine = [Deno.execPath(), ...options, main].map(shellQuote).join(
    " ",
  );
  await Deno.writeTextFile(program, `#!/bin/sh\nexec ${commandLine} "$@"\n`, {
    mode: 0o700,
  });
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: [...options, join(ROOT, "tests/e2e/demo.ts")],
    env: { PROGLOG_BIN: program },
  }).spawn().status;
  Deno.exitCode = code;
} finally {
  await Deno.remove(directory, { recursive: true });
}

/** Returns the entries of the import map that the program uses. */
async function usedImports(): Promise<Record<string, string>> {
  const config = await Deno.readTextFile(join(ROOT, "deno.json"));
  const imports: Record<string, string> = JSON.parse(config).imports;
  const used = new Set<string>();
  for (const layer of ["certs", "cli", "core", "net"]) {
    for await (const path of walkSources(join(ROOT, layer))) {
      for (const { specifier } of findImports(await Deno.readTextFile(path))) {
        used.add(specifier);
      }
    }
  }
  return Object.fromEntries(
    Object.entries(imports).filter(([name]) => used.has(name)),
  );
}

async function* walkSources(directory: string): AsyncGenerator<string> {
  if (directory === CONSOLE_PAGE) return;
  for await (const { name, isDirectory } of Deno.readDir(directory)) {
    const path = join(directory, name);
    if (isDirectory) yield* walkSources(path);
    else if (name.endsWith(".ts")) yield path;
  }
}

function shellQuote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
