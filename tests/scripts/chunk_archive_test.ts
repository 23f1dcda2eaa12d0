/** Tests the archive of chunks and its loader, with small programs. */
import assert from "node:assert/strict";
import { join } from "node:path";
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

/** Runs an archive after the code in `preload`, and returns its output. */
async function run(archive, preload = "") {
  const folder = await Deno.makeTempDir({ prefix: "proglog-archive-" });
  try {
    await Deno.writeTextFile(join(folder, "program.js"), archive);
    await Deno.writeTextFile(join(folder, "preload.js"), preload);
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--preload", "./preload.js", "program.js"],
      cwd: folder,
      env: { NO_COLOR: "1" },
    }).output();
    const decoder = new TextDecoder();
    return decoder.decode(stdout) + decoder.decode(stderr);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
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
  const archive = build({
    "main.js": `Deno.writeTextFileSync("program.js", "another version");
await import("./lazy-AAAAAAAA.js");
Deno.removeSync("program.js");
const worker = new Worker(new URL("./thread.ts", import.meta.url), { type: "module" });
worker.onmessage = ({ data }) => console.log(data);
`,
    "lazy-AAAAAAAA.js": `console.log("chunk");`,
  }, { "thread.ts": `postMessage("worker"); close();` });
  assert.equal(await run(archive), "chunk\nworker\n");
});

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
