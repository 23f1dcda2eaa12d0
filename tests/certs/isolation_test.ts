/** Tests that certs/ does no I/O, and that node-forge is loaded only on demand. */
import assert from "node:assert/strict";

const ROOT = new URL("../../", import.meta.url);
const STATIC_IMPORT = /^(?:import|export) (?!type )[^;]*?from "([^"]+)";/gm;

/** Returns the packages and Node modules that importing a file loads. */
function loadedModules(path: string): Set<string> {
  const files = new Set([new URL(path, ROOT).href]);
  const modules = new Set<string>();
  for (const file of files) {
    const source = Deno.readTextFileSync(new URL(file));
    for (const [, specifier = ""] of source.matchAll(STATIC_IMPORT)) {
      if (specifier.startsWith(".")) files.add(new URL(specifier, file).href);
      else modules.add(specifier);
    }
  }
  return modules;
}

Deno.test("certs/ imports no module for files or processes", () => {
  // node:net is used only for isIP(), and node:zlib only for checksums.
  const allowed = [
    "node-forge",
    "node:buffer",
    "node:crypto",
    "node:net",
    "node:zlib",
  ];
  for (const { name } of Deno.readDirSync(new URL("certs", ROOT))) {
    if (!name.endsWith(".ts")) continue;
    const others = loadedModules(`certs/${name}`).difference(new Set(allowed));
    assert.deepEqual([...others], [], name);
  }
});

Deno.test("only code that issues certificates loads node-forge", () => {
  assert.ok(loadedModules("certs/issue.ts").has("node-forge"));
  for (
    const path of [
      "cli/main.ts",
      "cli/commands/access/access.ts",
      "cli/commands/agent/agent.ts",
      "cli/commands/agent/agent_run.ts",
      "cli/commands/agent/dev.ts",
      "cli/commands/security/certs.ts",
      "net/agent/agent.ts",
      "net/client/mod.ts",
    ]
  ) {
    assert.ok(!loadedModules(path).has("node-forge"), path);
  }
});
