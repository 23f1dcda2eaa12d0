/** Tests the decisions of the release tasks. tests/interop/publish_test.ts runs the tasks. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { packChart, readChartImage } from "../../scripts/release/chart.ts";
import { formatRuntimeTitle } from "../../scripts/release/licenses/bundled_packages.ts";
import { findTagProblems } from "../../scripts/release/check_tag.ts";
import { isOnLoopback } from "../../scripts/release/oci_repository.ts";
import { parsePublishOptions } from "../../scripts/release/publish/main.ts";
import {
  type Publication,
  publishMissing,
} from "../../scripts/release/publish/publication.ts";

Deno.test("findTagProblems() checks the version, the changelog, the public key and the notices", () => {
  const root = Deno.makeTempDirSync();
  const write = (name: string, text: string) =>
    Deno.writeTextFileSync(join(root, name), text);
  try {
    write("deno.json", '{ "version": "1.2.3" }');
    write(".dvmrc", "4.5.6\n");
    Deno.mkdirSync(join(root, "scripts/release/licenses"), { recursive: true });
    write("scripts/release/licenses/runtime.txt", formatRuntimeTitle("4.5.6"));
    write("CHANGELOG.md", "# Changelog\n\n## 1.2.3 (unreleased)\n\n## 1.2.2\n");
    const [tag, changelog, key] = findTagProblems({ root, tag: "v1.2.30" });
    assert.match(tag, /the tag must be v1\.2\.3$/);
    assert.match(changelog, /but is "## 1\.2\.3 \(unreleased\)"/);
    assert.match(key, /minisign\.pub is missing/);
    write("minisign.pub", "");
    write("CHANGELOG.md", "## 1.2.2\n");
    assert.equal(findTagProblems({ root, tag: "v1.2.3" }).length, 1);
    write("CHANGELOG.md", "# Changelog\r\n\r\n## 1.2.3\r\n");
    assert.deepEqual(findTagProblems({ root, tag: "v1.2.3" }), []);
    write(".dvmrc", "4.5.60\n");
    assert.equal(findTagProblems({ root, tag: "v1.2.3" }).length, 1);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});

const ARGS = [
  "--image=127.0.0.1:5000/Owner/proglog",
  "--charts=127.0.0.1:5000/owner/charts",
  "--npm-registry=http://127.0.0.1:4873",
  "--repository=https://github.invalid/Owner/proglog",
];

Deno.test("parsePublishOptions() has no default for any destination", () => {
  assert.equal(parsePublishOptions(ARGS).image, "127.0.0.1:5000/owner/proglog");
  for (const arg of ARGS) {
    const [name] = arg.split("=");
    const others = ARGS.filter((other) => other !== arg);
    for (const args of [others, [...others, `${name}=`]]) {
      assert.throws(
        () => parsePublishOptions(args),
        new RegExp(`Missing option ${name}\n`),
      );
    }
  }
});

Deno.test("parsePublishOptions() rejects ambiguous destinations", () => {
  const cases = {
    "--image=owner/proglog": /expected HOST\/PATH/,
    "--image=127.0.0.1:5000/proglog:1.2.3": /without a tag/,
    "--charts=oci://127.0.0.1:5000/charts": /expected HOST\/PATH/,
    "--charts=127.0.0.1:5000/owner": /the chart would replace the image/,
    "--npm-registry=localhost:4873": /expected an HTTP or HTTPS URL/,
    "--repository=owner/proglog": /expected an HTTP or HTTPS URL/,
  };
  for (const [arg, message] of Object.entries(cases)) {
    assert.throws(() => parsePublishOptions([...ARGS, arg]), message);
  }
});

Deno.test("isOnLoopback() accepts only the whole host name", () => {
  assert.ok(isOnLoopback("localhost:5000/proglog"));
  assert.ok(!isOnLoopback("localhost.example.net/proglog"));
});

/** Returns the parts a, b and c of a release, which publish into a map of digests. */
function createPublications(registry: Map<string, string>): Publication[] {
  return ["a", "b", "c"].map((name) => ({
    name,
    digest: "new",
    fetchDigest: () => Promise.resolve(registry.get(name)),
    publish: () => Promise.resolve(void registry.set(name, "new")),
  }));
}

Deno.test("publishMissing() publishes only the missing parts, in order", async () => {
  const lines: string[] = [];
  const registry = new Map([["b", "new"]]);
  await publishMissing(
    createPublications(registry),
    (line) => lines.push(line),
  );
  assert.deepEqual([...registry.keys()], ["b", "a", "c"]);
  assert.deepEqual(lines, [
    "Already published: b",
    "Published: a",
    "Published: c",
  ]);
});

Deno.test("publishMissing() publishes nothing if the last part has other content", async () => {
  const registry = new Map([["c", "old"]]);
  await assert.rejects(
    publishMissing(createPublications(registry), assert.fail),
    /different content.*\n {2}c has old, but this build has new$/,
  );
  assert.deepEqual([...registry], [["c", "old"]]);
});

Deno.test("packChart() replaces the default image only if one is given", async () => {
  const image = "registry.example.net/team/proglog";
  assert.equal(await readChartImage(await packChart(image)), image);
  assert.equal(await readChartImage(await packChart()), "proglog");
});
