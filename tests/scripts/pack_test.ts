/** Tests the manifest with which npm installs this repository. */
import assert from "node:assert/strict";
import { join } from "node:path";

Deno.test("package.json has the same exports and dependency versions as deno.json", () => {
  const read = (name: string) =>
    JSON.parse(
      Deno.readTextFileSync(new URL(`../../${name}`, import.meta.url)),
    );
  const [deno, npm] = [read("deno.json"), read("package.json")];
  for (const [name, source] of Object.entries<string>(deno.exports)) {
    const built = `./${join("dist/npm/client", source).replace(/ts$/, "js")}`;
    assert.equal(npm.exports[name], built);
  }
  for (const [name, version] of Object.entries(npm.dependencies)) {
    assert.equal(deno.imports[name], `npm:${name}@${version}`);
  }
});
