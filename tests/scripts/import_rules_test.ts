import assert from "node:assert/strict";
import { checkImports } from "../../scripts/check/import_rules.ts";

/** Reports whether a file may import the frozen rules. */
function mayImportMigration(path: string): boolean {
  const root = "../".repeat(path.split("/").length - 1);
  const text = `import type { Rules } from "${root}core/migration/rules.ts";\n`;
  return checkImports([{ path, text }]).length === 0;
}

Deno.test("checkImports() keeps everything but the replicated state and its tools out of core/migration", () => {
  for (const folder of ["core/cluster", "core/node"]) {
    assert.ok(mayImportMigration(`${folder}/a.ts`), folder);
  }
  const others = [
    "net/service",
    "net/gateway/kafka",
    "net/client",
    "net/agent",
    "cli",
    "core/log",
  ];
  for (const folder of others) {
    assert.ok(!mayImportMigration(`${folder}/a.ts`), folder);
  }
});
