/** Tests the bundle that the executable and the npm package contain. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { globSync } from "node:fs";
import { join } from "node:path";
import { zstdDecompressSync } from "node:zlib";
import { findImports } from "../../scripts/check/source_text.ts";
import { bundle } from "../../scripts/release/compile.ts";
import { listBundledPackages } from "../../scripts/release/licenses/bundled_packages.ts";

/** Matches the paths of the code that only a running agent needs. */
const AGENT_CODE =
  /^(net\/agent\/agent\.ts|net\/service\/service\.ts|net\/gateway\/kafka\/|core\/raft\/leader\.ts|npm\/(casbin|re2js)\/)/;
/** Matches the paths of other code that `produce` does not need. */
const UNRELATED_CODE =
  /^(net\/(agent|service|gateway)|core\/(replica|raft|swim|pack)|cli\/(console|commands\/agent)|npm\/(node-forge|pino|@grpc))\//;
/**
 * The most code that an agent may load in one step while it serves requests.
 * Loading blocks the event loop.
 */
const LAZY_BYTES_MAX = 200_000;
/** The modules that an agent imports on demand, but only before it is ready. */
const LOADED_AT_START = /^(net\/gateway\/kafka\/|net\/telemetry\/otel_sdk\.ts)/;

/** A script that prints every chunk that the bundle decompresses to stderr. */
const PRINT_CHUNKS = `
const { getBuiltinModule } = process;
const zlib = getBuiltinModule("node:zlib");
const zstdDecompressSync = (...args) => {
  const source = zlib.zstdDecompressSync(...args);
  console.error(source.toString());
  return source;
};
process.getBuiltinModule = (name) =>
  name === "node:zlib" ? { ...zlib, zstdDecompressSync } : getBuiltinModule(name);
`;

/**
 * A script that evaluates all chunks, prints each import that does not exist, and
 * then compares the shapes of two objects.
 */
const LOAD_ALL = `
const sources = JSON.parse(Deno.readTextFileSync("chunks.json"));
const loaded = {};
const load = (name) => name.startsWith("node:")
  ? process.getBuiltinModule(name)
  : loaded[name] ??= (0, eval)(sources[name])[1]({ require: load, meta: { url: import.meta.url } }) ?? {};
for (const [name, source] of Object.entries(sources)) {
  if (!name.endsWith(".js")) continue;
  await load(name);
  for (const [, list, from] of source.matchAll(/const \\{([^}]*)\\} = __host\\.require\\("(.*?)"/g)) {
    for (const key of list.split(",").map((item) => item.split(":")[0].trim())) {
      if (load(from)[key] === undefined) console.log(name, "cannot import", key);
    }
  }
}
const create = () => Object.assign({ first: 1 }, { second: 2 });
console.log(eval("%HaveSameMap(create(), create())"));
`;

/** Returns the source of each chunk in a bundle, by name. */
function readChunks(program: string): Record<string, string> {
  const [, text] = /^function chunks\(\) \{\/\*(.*)\*\/\}$/m.exec(program);
  const [, ranges] = /^ {2}ranges: (.*),$/m.exec(program);
  return Object.fromEntries(
    Object.entries(JSON.parse(ranges)).map(([name, [start, end]]) => [
      name,
      `${zstdDecompressSync(Buffer.from(text.slice(start, end), "base64"))}`,
    ]),
  );
}

/** Returns the paths of the files that bundled code contains. */
function listFiles(code: string): string[] {
  return [...code.matchAll(/\/\/ ((?:cli|net|core|certs|npm)\/\S+)$/gm)]
    .map(([, path]) => path);
}

/** Returns the chunks that `code` passes to a method of the loader. */
function listImports(code: string, method: "require" | "import"): string[] {
  const call = new RegExp(`__host\\.${method}\\("([^:"]+)"\\)`, "g");
  return [...code.matchAll(call)].map(([, name]) => name);
}

/** Returns a chunk and all chunks that it imports statically. */
function findClosure(chunks, name: string): Set<string> {
  const names = new Set([name]);
  for (const current of names) {
    listImports(chunks[current], "require").forEach((it) => names.add(it));
  }
  return names;
}

/** Returns the npm packages that the product's source files import. */
function listImportedPackages(): string[] {
  const root = join(import.meta.dirname, "..", "..");
  const { imports } = JSON.parse(Deno.readTextFileSync(`${root}/deno.json`));
  const names = globSync(`${root}/{cli,core,net,certs}/**/*.ts`)
    .flatMap((file) => findImports(Deno.readTextFileSync(file)))
    .flatMap(({ specifier }) =>
      /^npm:(@?[^@]+)@/.exec(imports[specifier] ?? "")?.[1] ?? []
    );
  return [...new Set(names)];
}

Deno.test("bundle() writes a program that loads its code on demand", async (t) => {
  const folder = await Deno.makeTempDir({ prefix: "proglog-bundle-" });
  const write = (name, text) => Deno.writeTextFile(join(folder, name), text);
  const run = async (...args: string[]) => {
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", ...args],
      cwd: folder,
      env: { NO_COLOR: "1", CONFIG_DIR: folder },
    }).output();
    const decoder = new TextDecoder();
    return { out: decoder.decode(stdout), err: decoder.decode(stderr) };
  };
  const trace = (...args: string[]) =>
    run("--preload", "./print_chunks.js", "proglog.js", ...args);
  try {
    await bundle(join(folder, "proglog.js"));
    await write("print_chunks.js", PRINT_CHUNKS);
    const chunks = readChunks(Deno.readTextFileSync(`${folder}/proglog.js`));

    await t.step(
      "the notices name every package that the source imports",
      async () => {
        const listed = await listBundledPackages(
          Deno.readTextFileSync(`${folder}/proglog.js`),
        );
        const imported = listImportedPackages();
        assert.ok(imported.includes("re2js"), imported.join());
        const isMissing = (name) => !listed.some((it) => it.name === name);
        assert.deepEqual(imported.filter(isMissing), []);
      },
    );

    await t.step("--help does not load the agent", async () => {
      const { out, err } = await trace("--help");
      assert.match(out, /run a node/);
      const files = listFiles(err);
      assert.ok(files.includes("cli/commands/agent/agent.ts"));
      assert.deepEqual(files.filter((path) => AGENT_CODE.test(path)), []);
    });

    await t.step("produce loads no other command's code", async () => {
      // The config file has a setting of another command. The command ends when it
      // creates its client, because the config directory has no certificates.
      await write("mixed.yaml", "addr: 127.0.0.1:1\nrpc-port: 1\n");
      const { err } = await trace(
        "produce",
        "--config-file=mixed.yaml",
        "value",
      );
      assert.match(err, /^proglog: Cannot read the certificate file/m);
      const files = listFiles(err);
      assert.ok(files.includes("net/client/producer.ts"));
      assert.deepEqual(files.filter((path) => UNRELATED_CODE.test(path)), []);
    });

    await t.step("a running agent loads only small chunks", () => {
      const agent = Object.keys(chunks).find((name) =>
        listFiles(chunks[name]).includes("cli/commands/agent/agent_run.ts")
      );
      const loaded = findClosure(chunks, agent);
      const lazyNames = [...loaded]
        .flatMap((name) => listImports(chunks[name], "import"))
        .filter((name) =>
          !LOADED_AT_START.test(listFiles(chunks[name]).at(-1))
        );
      assert.ok(lazyNames.length > 0);
      for (const name of lazyNames) {
        const bytes = [...findClosure(chunks, name).difference(loaded)]
          .reduce((sum, other) => sum + chunks[other].length, 0);
        assert.ok(bytes <= LAZY_BYTES_MAX, `${name} loads ${bytes} bytes`);
      }
    });

    await t.step(
      "every import exists, and equal object literals share a hidden class",
      async () => {
        await write("chunks.json", JSON.stringify(chunks));
        await write("load_all.js", LOAD_ALL);
        const flags = "--v8-flags=--allow-natives-syntax";
        const { out, err } = await run(flags, "load_all.js");
        assert.equal(out, "true\n", err);
      },
    );

    await t.step("no source file exports a variable that may change", () => {
      const files = listFiles(Object.values(chunks).join("\n"))
        .filter((path) => !path.startsWith("npm/"));
      for (const path of new Set(files)) {
        const url = new URL(`../../${path}`, import.meta.url);
        assert.doesNotMatch(Deno.readTextFileSync(url), /^export (let|var) /m);
      }
    });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
