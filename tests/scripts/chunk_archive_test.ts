/** Tests the archive of chunks and its loader, with small programs. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { globSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { buildArchive } from "../../scripts/release/chunk_archive.ts";

const LOADER_URL = new URL(
  "../../scripts/release/chunk_loader.ts",
  import.meta.url,
);

function build(chunks, workers = {}) {
  return buildArchive({
    chunks: new Map(Object.entries(chunks)),
    workers: new Map(Object.entries(workers)),
    entry: "main.js",
    loader: `import { runArchive } from "${LOADER_URL}";`,
  });
}

async function withFolder(action) {
  const folder = await Deno.makeTempDir({ prefix: "proglog-archive-" });
  try {
    return await action(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/**
 * Installs an archive in `folder`, which also holds Deno's caches. Runs it after
 * the code in `preload`, and returns its output.
 */
async function runIn(folder, archive, preload = "") {
  await Deno.writeTextFile(join(folder, "program.js"), archive);
  await Deno.writeTextFile(join(folder, "preload.js"), preload);
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--preload", "./preload.js", "program.js"],
    cwd: folder,
    env: { NO_COLOR: "1", DENO_DIR: join(folder, "cache") },
  }).output();
  const decoder = new TextDecoder();
  return decoder.decode(stdout) + decoder.decode(stderr);
}

/** Runs an archive in a new folder, and returns its output. */
function run(archive, preload = "") {
  return withFolder((folder) => runIn(folder, archive, preload));
}

const PROGRAM = {
  "main.js": `import {
  word as first
} from "./chunk-AAAAAAAA.js";
import path from "node:path";
import * as os from "node:os";
import { join as join2 } from "node:path";
console.log(first, path.join === join2, os.EOL === "\\n", import.meta.main);
if (Deno.args.length > 0) await import("./unused-CCCCCCCC.js");
const { second } = await import("./lazy-BBBBBBBB.js");
console.log(second, /^é😀$/u.test("\\xe9\\u{1f600}"));
`,
  "chunk-AAAAAAAA.js": `console.log("shared");
var word = "one";
export {
  word
};
`,
  "lazy-BBBBBBBB.js": `import "./chunk-AAAAAAAA.js";
var text = \`
import x from "y";\`.trim();
export {
  text as second
};
`,
  "unused-CCCCCCCC.js": `console.log("unused");`,
};
const OUTPUT = `shared\none true true true\nimport x from "y"; true\n`;

Deno.test("runArchive() evaluates each imported chunk once, and no other chunk", async () => {
  assert.equal(await run(build(PROGRAM)), OUTPUT);
});

Deno.test("runArchive() uses node:vm only if Deno's internal API is missing", async () => {
  const reportVm = `const { getBuiltinModule } = process;
    process.getBuiltinModule = (name) => {
      if (name === "node:vm") globalThis.usesVm = true;
      return getBuiltinModule(name);
    };
    onunload = () => console.log(globalThis.usesVm ?? false);`;
  const archive = build(PROGRAM);
  assert.equal(await run(archive, reportVm), `${OUTPUT}false\n`);
  assert.equal(
    await run(archive, `${reportVm} delete Deno.internal;`),
    `${OUTPUT}true\n`,
  );
});

Deno.test("runArchive() loads chunks and workers after its file is overwritten and removed", async () => {
  const archive = build(
    {
      "main.js": `Deno.writeTextFileSync("program.js", "another version");
await import("./lazy-AAAAAAAA.js");
Deno.removeSync("program.js");
const worker = new Worker(new URL("./thread.ts", import.meta.url), { type: "module" });
worker.onmessage = ({ data }) => console.log(data);
`,
      "lazy-AAAAAAAA.js": `console.log("chunk");`,
    },
    { "thread.ts": `postMessage("worker"); close();` },
  );
  assert.equal(await run(archive), "chunk\nworker\n");
});

/** A comment that makes a script so long that V8 hashes only its length. */
const LONG_COMMENT = `// ${"x".repeat(20_000)}\n`;

/**
 * Returns an archive whose module, chunks and worker each print the digit
 * `version`. Each of them has the same length in every version.
 */
function buildVersion(version) {
  const print = (part) => `console.log("${part} ${version}");\n`;
  const archive = build(
    {
      "main.js": `${LONG_COMMENT}${print("entry")}
await import("./long-AAAAAAAA.js");
await import("./short-BBBBBBBB.js");
new Worker(new URL("./thread.ts", import.meta.url), { type: "module" });
`,
      "long-AAAAAAAA.js": LONG_COMMENT + print("long"),
      "short-BBBBBBBB.js": print("short"),
    },
    { "thread.ts": `${LONG_COMMENT}${print("worker")}close();` },
  );
  return (print("module") + archive).padEnd(LONG_COMMENT.length);
}

/** Returns the messages in the compiled chunks of Deno's code cache. */
function readCachedMessages(folder) {
  const [path] = globSync(join(folder, "cache", "v8_code_cache_v?"));
  using cache = new DatabaseSync(path);
  const query = "SELECT data FROM codecache WHERE specifier LIKE '%.js/%.js%'";
  return cache.prepare(query).all()
    .map(({ data }) => /(entry|long|short) \d/.exec(Buffer.from(data))?.[0])
    .sort();
}

Deno.test("runArchive() runs and caches the new code after its file is replaced with one of equal length", () =>
  withFolder(async (folder) => {
    // An installation, an upgrade, a restart and a rollback.
    for (const version of [1, 2, 2, 1]) {
      const label = (part) => `${part} ${version}`;
      const output = await runIn(folder, buildVersion(version));
      assert.deepEqual(
        output.trimEnd().split("\n"),
        ["module", "entry", "long", "short", "worker"].map(label),
      );
      // The cache does not keep the chunks of earlier versions.
      assert.deepEqual(
        readCachedMessages(folder),
        ["entry", "long", "short"].map(label),
      );
    }
  }));

Deno.test("runArchive() reports an uncaught error with its chunk and line", async () => {
  const output = await run(
    build({ "main.js": `\nthrow new Error("broken");` }),
  );
  assert.match(output, /Error: broken\n[^]*program\.js\/main-0\.js:2:7/);
});

Deno.test("buildArchive() does not depend on the bundler's hashes", () => {
  const renamed = JSON.stringify(PROGRAM).replaceAll("AAAAAAAA", "ZZZZZZZ2");
  assert.equal(build(JSON.parse(renamed)), build(PROGRAM));
});

Deno.test("buildArchive() rejects module syntax that it cannot convert", () => {
  const code = `export const a = 1;\n`;
  assert.throws(() => build({ "main.js": code }), SyntaxError);
});

Deno.test("buildArchive() rejects an export that a later require() assigns", () => {
  const code = `var a, b;\nvar init_x = __esm({});\nexport {\n  b\n};\n`;
  assert.throws(() => build({ "main.js": code }), /Cannot export b/);
});
