import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import * as fs from "node:fs/promises";
import { listObjects } from "../../../core/object_store.ts";
import { parseArchiveAddress } from "../../../net/store/address.ts";
import { openObjectStore } from "../../../net/store/open.ts";
import { checkContract, patternBytes } from "./contract.ts";

function makeDirectory() {
  const path = Deno.makeTempDirSync({ prefix: "proglog_store_" });
  const remove = () => Deno.removeSync(path, { recursive: true });
  return { path, [Symbol.dispose]: remove };
}

function open(path: string) {
  const address = parseArchiveAddress({ url: `file://${path}` });
  return openObjectStore(address, { getEnv: () => undefined });
}

Deno.test("DirectoryStore meets the ObjectStore contract", async (context) => {
  using directory = makeDirectory();
  await checkContract(context, (name) => {
    Deno.mkdirSync(`${directory.path}/${name}`);
    return open(`${directory.path}/${name}`);
  });
});

Deno.test("DirectoryStore fails while its root is missing, and never creates it", async () => {
  using directory = makeDirectory();
  const root = `${directory.path}/share`;
  const store = open(root);
  const missing = { code: "unavailable", message: /share does not exist/ };
  await assert.rejects(store.put("a", patternBytes(1)), missing);
  await assert.rejects(store.put("a/b", patternBytes(1)), missing);
  await assert.rejects(store.get("a/b"), missing);
  await assert.rejects(store.list("a/"), missing);
  await assert.rejects(store.delete("a/b"), missing);
  assert.equal(existsSync(root), false);

  Deno.writeTextFileSync(root, "");
  await assert.rejects(store.get("a"), { code: "invalid_argument" });
  Deno.removeSync(root);
  Deno.mkdirSync(root);
  await store.put("a/b", patternBytes(3));
  assert.deepEqual(Deno.readFileSync(`${root}/a/b`), patternBytes(3));
});

Deno.test("DirectoryStore.list() hides temporary files and removes abandoned ones", async () => {
  using directory = makeDirectory();
  const { path } = directory;
  for (const name of [".proglog-tmp-new", ".proglog-tmp-old", ".nfs01", "a"]) {
    Deno.writeTextFileSync(`${path}/${name}`, "x");
    if (name !== ".proglog-tmp-new") Deno.utimeSync(`${path}/${name}`, 0, 0);
  }
  const { objects } = await open(path).list("");
  assert.deepEqual(objects, [{ key: "a", sizeBytes: 1 }]);
  assert.deepEqual(readdirSync(path).sort(), [
    ".nfs01",
    ".proglog-tmp-new",
    "a",
  ]);
});

Deno.test("DirectoryStore.put() removes its temporary file if it fails", async () => {
  using directory = makeDirectory();
  const store = open(directory.path);
  await store.put("a/b", patternBytes(1));
  await assert.rejects(store.put("a", patternBytes(1)), {
    code: "unavailable",
  });
  assert.deepEqual(readdirSync(directory.path), ["a"]);
});

Deno.test("DirectoryStore.list() continues a page inside a subdirectory", async () => {
  using directory = makeDirectory();
  const keys = ["a", "b", "c"].flatMap((name) => {
    Deno.mkdirSync(`${directory.path}/${name}`);
    const length = name === "c" ? 1 : 510;
    return Array.from({ length }, (_, index) => `${name}/${1000 + index}`);
  });
  for (const key of keys) {
    Deno.writeTextFileSync(`${directory.path}/${key}`, "");
  }
  const store = open(directory.path);
  const objects = await Array.fromAsync(listObjects(store, ""));
  assert.deepEqual(objects.map(({ key }) => key), keys);
  assert.equal(store.stats.list.requests, 2);
});

Deno.test("DirectoryStore fails a write whose directory sync fails, unless it is unsupported", async () => {
  using directory = makeDirectory();
  const store = open(directory.path);
  const handle = await fs.open(directory.path);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle);
  const { sync } = prototype;
  let code = "EIO";
  prototype.sync = async function (this: fs.FileHandle) {
    if (!(await this.stat()).isDirectory()) return await sync.call(this);
    throw Object.assign(new Error(code), { code });
  };
  try {
    const failed = { code: "unavailable" };
    await assert.rejects(store.put("a", patternBytes(1)), failed);
    await assert.rejects(store.delete("a"), failed);
    for (code of ["EINVAL", "ENOTSUP"]) await store.put(code, patternBytes(1));
  } finally {
    prototype.sync = sync;
  }
});
