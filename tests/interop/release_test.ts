/**
 * Tests the artifacts of `deno task release`, with a small file in place of the
 * runtime.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { VERSION } from "../../net/version.ts";
import { renderManPages } from "../../scripts/gen/man_pages.ts";
import { compile } from "../../scripts/release/compile.ts";
import { buildRelease } from "../../scripts/release/release.ts";
import type { Target } from "../../scripts/release/runtimes.ts";
import { runProgram } from "../../scripts/tools/run_program.ts";
import { testWith } from "../support/requirements.ts";
import { groff } from "./programs.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const RUNTIMES = new Map<Target, Uint8Array>([
  ["linux-amd64", new TextEncoder().encode("one")],
  ["linux-arm64", new TextEncoder().encode("another")],
]);
const REBUILD_SCRIPT =
  `import { buildRelease } from "${ROOT}/scripts/release/release.ts";
const bytesOf = (text) => new TextEncoder().encode(text);
const runtimes = new Map([
  ["linux-amd64", bytesOf("one")],
  ["linux-arm64", bytesOf("another")],
]);
await buildRelease({ directory: Deno.args[0], runtimes });
`;

Deno.test("buildRelease() is reproducible, lists every artifact in SHA256SUMS, and includes an SBOM", async () => {
  const root = Deno.makeTempDirSync({ prefix: "proglog_release_" });
  try {
    const [first, second] = ["first", "second"].map((name) => join(root, name));
    assert.ok(first && second);
    await buildRelease({ directory: first, runtimes: RUNTIMES });
    // Build again from another working directory, which must not affect the
    // output.
    const program = join(root, "release.js");
    Deno.writeTextFileSync(program, REBUILD_SCRIPT);
    const config = ["--no-check", "--config", join(ROOT, "deno.json")];
    const args = ["run", "-A", ...config, program, second];
    await runProgram(Deno.execPath(), args, root);
    const sums = (directory: string) =>
      Deno.readTextFileSync(join(directory, "SHA256SUMS"));
    assert.equal(sums(first), sums(second));

    const { success, stdout } = await new Deno.Command("sha256sum", {
      args: ["--check", "--strict", "SHA256SUMS"],
      cwd: first,
    }).output();
    assert.ok(success, new TextDecoder().decode(stdout));

    const protos = [...Deno.readDirSync(first)]
      .find(({ name }) => name.endsWith("-protos.tar.gz"))?.name ?? "";
    const list = await runProgram("tar", ["-tzf", join(first, protos)]);
    assert.match(new TextDecoder().decode(list), /^log\/v1\/log\.proto$/m);

    const manPages = await listArchive(
      join(first, `proglog-${VERSION}-man.tar.gz`),
    );
    assert.ok(manPages.includes("man1/proglog-agent.1"));
    assert.ok(manPages.includes("man7/proglog-offsets.7"));
    const completions = await listArchive(
      join(first, `proglog-${VERSION}-completions.tar.gz`),
    );
    assert.ok(completions.includes("completions/proglog.bash"));
    await checkClientPackage(join(first, `proglog-client-${VERSION}-npm.tgz`));

    const names = [...Deno.readDirSync(first)].map(({ name }) => name);
    const expected =
      /LICENSE.*-chart\.tgz.*-deploy\.tar\.gz.*client.*-npm\.tgz/;
    assert.match(names.sort().join(), expected);

    const sbom = [...Deno.readDirSync(first)]
      .find(({ name }) => name.endsWith(".cdx.json"))?.name ?? "";
    const { components, serialNumber } = JSON.parse(
      Deno.readTextFileSync(join(first, sbom)),
    );
    assert.match(
      serialNumber,
      /^urn:uuid:[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/,
    );
    const componentNames = components.map(({ name }: { name: string }) => name);
    for (
      const name of [
        "deno",
        "@opentelemetry/sdk-trace",
        "casbin",
        "pino",
        "commander",
        "preact",
      ]
    ) {
      assert.ok(componentNames.includes(name), name);
    }
    assert.ok(
      !componentNames.includes("fast-check"),
      "the SBOM lists a test dependency",
    );
    await checkNotices(first, components);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});

async function listArchive(path: string): Promise<string[]> {
  const list = await runProgram("tar", ["-tzf", path]);
  return new TextDecoder().decode(list).trim().split("\n");
}

/** Checks that the client has its licence, and bundles no code that would need a notice. */
async function checkClientPackage(path: string): Promise<void> {
  const files = (await listArchive(path)).filter((name) => !name.endsWith("/"))
    .map((name) => name.replace("package/", ""));
  const isOwnModule = (name: string) =>
    existsSync(join(ROOT, name.replace(/\.(d\.ts|js)$/, ".ts")));
  assert.ok(files.includes("LICENSE"));
  assert.deepEqual(files.filter((name) => !isOwnModule(name)), []);
}

Deno.test("compile() embeds the licence notices in a native executable", async () => {
  const output = Deno.makeTempFileSync();
  // Deno would download its runtime. Any executable can carry the embedded files.
  Deno.env.set("DENORT_BIN", "/usr/bin/true");
  try {
    await compile({ output, kind: "native" });
    const text = Deno.readTextFileSync(output);
    for (
      const title of [
        `The executable also contains Deno ${Deno.version.deno}.`,
        "End of third-party notices",
      ]
    ) {
      assert.ok(text.includes(`\n${title}\n`), title);
    }
  } finally {
    Deno.env.delete("DENORT_BIN");
    Deno.removeSync(output);
  }
});

/** Checks that each artifact has the notice of every component that it contains. */
async function checkNotices(directory: string, components) {
  const find = (suffix: string) =>
    join(directory, `proglog-${VERSION}-${suffix}`);
  const notices = Deno.readTextFileSync(join(directory, "THIRD_PARTY_NOTICES"));
  const packaged = new TextDecoder().decode(
    await runProgram("tar", [
      "-xzOf",
      find("npm.tgz"),
      "package/THIRD_PARTY_NOTICES",
    ]),
  );
  for (const { name, version, licenses: [{ expression }] } of components) {
    const title = `\n${
      name === "deno" ? "Deno" : name
    } ${version} (${expression})\n`;
    assert.ok(notices.includes(title), title);
    assert.equal(packaged.includes(title), name !== "deno", title);
  }
  // These holders are named in the repositories of Deno, V8, Preact and protobuf-es.
  for (
    const holder of [
      "the Deno authors",
      "the V8 project authors",
      "Jason Miller",
      "Google Inc",
    ]
  ) {
    assert.ok(notices.includes(holder), holder);
  }
  for (const target of RUNTIMES.keys()) {
    assert.ok(Deno.readTextFileSync(find(target)).includes(notices), target);
  }
}

testWith(
  groff(),
  "groff renders the man pages without warnings",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_man_" });
    try {
      const files = (await renderManPages()).map(({ file, text }) => {
        const path = join(directory, file);
        Deno.writeTextFileSync(path, text);
        return path;
      });
      const { success, stderr } = await new Deno.Command("groff", {
        args: ["-man", "-ww", "-z", ...files],
      }).output();
      assert.equal(new TextDecoder().decode(stderr), "");
      assert.ok(success);
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

Deno.test("renderManPages() returns a page for each command, with its options and examples", async () => {
  const pages = new Map(
    (await renderManPages()).map(({ file, text }) => [file, text]),
  );
  const agent = pages.get("proglog-agent.1") ?? assert.fail();
  assert.match(agent, /\.B \\-\\-bootstrap\\-expect <n>/);
  assert.match(agent, /PROGLOG_BOOTSTRAP_EXPECT/);
  assert.match(agent, /^\$ proglog agent \\-\\-bind/m);
  assert.ok(pages.has("proglog.1") && pages.has("proglog-certs-init.1"));
});
