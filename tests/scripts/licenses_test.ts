/** Tests the collection of licence notices. */
import assert from "node:assert/strict";
import {
  readLicense,
  renderNotices,
  RUNTIME_NOTICES_URL,
} from "../../scripts/release/licenses/bundled_packages.ts";
import { formatNotices } from "../../scripts/release/licenses/notices.ts";

Deno.test("renderNotices() names the running Deno, and includes the notices of the runtime", () => {
  const text = renderNotices([], { hasRuntime: true });
  assert.ok(text.includes(`Deno ${Deno.version.deno}.`));
  assert.ok(text.includes(Deno.readTextFileSync(RUNTIME_NOTICES_URL)));
});

Deno.test("readLicense() refuses a package without a licence or its text", () => {
  const directory = Deno.makeTempDirSync();
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(directory, { recursive: true }));
  const write = (name, text) =>
    Deno.writeTextFileSync(`${directory}/${name}`, text);
  const manifest = { name: "a", version: "1.0.0" };
  write("package.json", JSON.stringify(manifest));
  assert.throws(() => readLicense(directory), /declares no licence/);
  write("package.json", JSON.stringify({ ...manifest, license: "MIT" }));
  write("license.js", "code");
  assert.throws(() => readLicense(directory), /ships no licence text/);
  write("LICENCE.md", "terms");
  write("NOTICE", "credits");
  assert.deepEqual(readLicense(directory).texts, ["terms", "credits"]);
});

Deno.test("formatNotices() prints a shared text once, below all its components", () => {
  const create = (name, ...texts) => ({
    name,
    version: "1",
    license: "MIT",
    texts,
  });
  const text = formatNotices([
    create("a", "same\r\nterms"),
    create("b", "same terms", "more"),
  ]);
  assert.deepEqual(text.split(/^-+\n/m).slice(1).map((part) => part.trim()), [
    "a 1 (MIT)\nb 1 (MIT)\n\nsame\nterms",
    "b 1 (MIT)\n\nmore",
  ]);
});
