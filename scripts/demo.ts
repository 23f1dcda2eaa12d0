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
const CONSOLE_UI_DIRECTORY = join(ROOT, "cli/console/ui");

console.log(
  "Three agents will run on this machine, in a temporary directory.",
);
console.log("The first run downloads about 25 MB of packages.");
const directory = await Deno.makeTempDir({ prefix: "proglog-demo-" });
try {
  const config = join(directory, "deno.json");
  const lockPath = join(directory, "deno.lock");
  const imports = await collectUsedImports();
  const configText = JSON.stringify({ nodeModulesDir: "none", imports });
  await Deno.writeTextFile(config, configText);
  await Deno.copyFile(join(ROOT, "deno.lock"), lockPath);
  const runArgs = [
    "run",
    "-A",
    "--quiet",
    "--config",
    config,
    "--lock",
    lockPath,
  ];
  const launcherPath = join(directory, "proglog");
  const mainPath = join(ROOT, "cli/main.ts");
  const commandLine = [Deno.execPath(), ...runArgs, mainPath].map(shellQuote)
    .join(
      " ",
    );
  await Deno.writeTextFile(
    launcherPath,
    `#!/bin/sh\nexec ${commandLine} "$@"\n`,
    {
      mode: 0o700,
    },
  );
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: [...runArgs, join(ROOT, "tests/e2e/demo.ts")],
    env: { PROGLOG_BIN: launcherPath },
  }).spawn().status;
  Deno.exitCode = code;
} finally {
  await Deno.remove(directory, { recursive: true });
}

/** Returns the entries of the import map that the program uses. */
async function collectUsedImports(): Promise<Record<string, string>> {
  const config = await Deno.readTextFile(join(ROOT, "deno.json"));
  const imports: Record<string, string> = JSON.parse(config).imports;
  const usedSpecifiers = new Set<string>();
  for (const layer of ["certs", "cli", "core", "net"]) {
    for await (const path of walkSources(join(ROOT, layer))) {
      for (const { specifier } of findImports(await Deno.readTextFile(path))) {
        usedSpecifiers.add(specifier);
      }
    }
  }
  return Object.fromEntries(
    Object.entries(imports).filter(([name]) => usedSpecifiers.has(name)),
  );
}

async function* walkSources(directory: string): AsyncGenerator<string> {
  if (directory === CONSOLE_UI_DIRECTORY) return;
  for await (const { name, isDirectory } of Deno.readDir(directory)) {
    const path = join(directory, name);
    if (isDirectory) yield* walkSources(path);
    else if (name.endsWith(".ts")) yield path;
  }
}

function shellQuote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
