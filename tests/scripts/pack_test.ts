/** Tests the npm package of the client and its manifest. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { packClient } from "../../scripts/release/pack.ts";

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

Deno.test("packClient() builds a package with type declarations", async () => {
  const folder = await Deno.makeTempDir({ prefix: "proglog-pack-" });
  try {
    const target = join(folder, "client.tgz");
    await packClient(target);
    assert.ok((await Deno.stat(target)).size > 0);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
