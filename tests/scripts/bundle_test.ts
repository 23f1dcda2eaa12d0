/** Tests the bundle that the executable and the npm package contain. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { bundle } from "../../scripts/release/compile.ts";

/** A program that loads the bundle and compares the shapes of two objects. */
const PROBE = `
await import("./proglog.js");
const create = () => Object.assign({ first: 1 }, { second: 2 });
console.log(%HaveSameMap(create(), create()));
`;

Deno.test("equal object literals share a hidden class after the bundle is loaded", async () => {
  const folder = await Deno.makeTempDir({ prefix: "proglog-bundle-" });
  try {
    await bundle(join(folder, "proglog.js"));
    await Deno.writeTextFile(join(folder, "probe.js"), PROBE);
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--v8-flags=--allow-natives-syntax", "probe.js"],
      cwd: folder,
      env: { NO_COLOR: "1" },
    }).output();
    const decoder = new TextDecoder();
    assert.equal(decoder.decode(stdout), "true\n", decoder.decode(stderr));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
