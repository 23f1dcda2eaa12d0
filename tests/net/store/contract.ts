/** The behavior that every `ObjectStore` must have. */
import assert from "node:assert/strict";
import { listObjects } from "../../../core/object_store.ts";
import type { MeteredObjectStore } from "../../../net/store/open.ts";

/** Returns bytes in which a shifted or repeated slice is detectable. */
export function patternBytes(length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let index = 0; index < length; index++) bytes[index] = index % 251;
  return bytes;
}

async function listKeys(store: MeteredObjectStore, prefix: string) {
  const objects = await Array.fromAsync(listObjects(store, prefix));
  return objects.map(({ key }) => key);
}

const CASES: Record<string, (store: MeteredObjectStore) => Promise<void>> = {
  async "get() returns what put() wrote"(store) {
    for (const length of [0, 1, 128 * 1024, 4_300_000]) {
      const bytes = patternBytes(length + 3).subarray(3);
      await store.put(`a/b/${length}`, bytes);
      assert.deepEqual(await store.get(`a/b/${length}`), bytes);
    }
  },
  async "put() can be repeated concurrently"(store) {
    const bytes = patternBytes(1000);
    await Promise.all([1, 2, 3].map(() => store.put("a/b", bytes)));
    assert.deepEqual(await store.list(""), {
      objects: [{ key: "a/b", sizeBytes: 1000 }],
      nextToken: undefined,
    });
  },
  async "put() with ifAbsent lets exactly one of several writers create an object"(
    store,
  ) {
    const results = await Promise.allSettled(
      [1, 2, 3].map((size) =>
        store.put("a/b", patternBytes(size), { ifAbsent: true })
      ),
    );
    const winner = results.findIndex(({ status }) => status === "fulfilled");
    assert.deepEqual(
      results.flatMap((result) => "reason" in result ? result.reason.code : []),
      ["already_exists", "already_exists"],
    );
    assert.deepEqual((await store.list("")).objects, [
      { key: "a/b", sizeBytes: winner + 1 },
    ]);
    assert.equal(store.stats.put.failures, 0);
  },
  async "get() returns exactly a range, or fails with corrupt"(store) {
    const bytes = patternBytes(100);
    await store.put("a", bytes);
    await store.put("empty", new Uint8Array());
    for (
      const [position = 0, length = 0] of [[0, 1], [10, 20], [99, 1], [0, 100]]
    ) {
      assert.deepEqual(
        await store.get("a", { position, length }),
        bytes.subarray(position, position + length),
      );
    }
    const corrupt = { code: "corrupt" };
    for (
      const [position = 0, length = 0] of [
        [0, 101],
        [99, 2],
        [100, 1],
        [500, 1],
      ]
    ) {
      await assert.rejects(store.get("a", { position, length }), corrupt);
    }
    const firstByte = { position: 0, length: 1 };
    await assert.rejects(store.get("empty", firstByte), corrupt);
  },
  async "get() of a missing object fails with not_found"(store) {
    await store.put("a/b", patternBytes(1));
    for (const key of ["x", "x/y", "a", "a/b/c"]) {
      await assert.rejects(store.get(key), {
        code: "not_found",
        message: new RegExp(`^Cannot read "${key}" in the archive \\w+://`),
      });
    }
  },
  async "list() filters by prefix and sorts by key"(store) {
    const keys = ["a-b", "a.b", "a/b/c", "a/bc", "a0", "b"];
    for (const key of keys.toReversed()) await store.put(key, patternBytes(1));
    for (const prefix of ["", "a", "a/", "a/b", "a/b/", "b", "b/", "c/d"]) {
      const expected = keys.filter((key) => key.startsWith(prefix));
      assert.deepEqual(await listKeys(store, prefix), expected);
    }
  },
  async "keys may contain reserved and non-ASCII characters"(store) {
    const key = "a b+c/%41&<é>=?#'(*)~";
    await store.put(key, patternBytes(5));
    assert.deepEqual(await store.get(key), patternBytes(5));
    assert.deepEqual(await listKeys(store, "a b+c/%"), [key]);
  },
  async "a key cannot leave the archive"(store) {
    const invalid = { code: "invalid_argument" };
    for (const key of ["", "../a", "/a", "a//b", "a/", "a/.b", "a\0"]) {
      await assert.rejects(store.put(key, patternBytes(1)), invalid);
      await assert.rejects(store.delete(key), invalid);
    }
    await assert.rejects(store.list("../"), invalid);
  },
  async "delete() removes an object and ignores a missing one"(store) {
    await store.put("a/b", patternBytes(1));
    for (const key of ["a/b", "a/b", "x/y"]) await store.delete(key);
    await assert.rejects(store.get("a/b"), { code: "not_found" });
    assert.deepEqual(await listKeys(store, ""), []);
  },
  async "stats counts requests, failures and bytes"(store) {
    await store.put("a", patternBytes(10));
    await store.get("a", { position: 0, length: 4 });
    await assert.rejects(store.get("missing"));
    await assert.rejects(store.get("a", { position: 10, length: 1 }));
    assert.deepEqual(
      [store.stats.put, store.stats.get],
      [
        { requests: 1, retries: 0, failures: 0, bytes: 10 },
        { requests: 3, retries: 0, failures: 1, bytes: 4 },
      ],
    );
  },
  async "close() rejects current and future requests"(store) {
    const closed = { code: "unavailable", message: /the store is closed/ };
    const current = store.list("");
    store.close();
    await assert.rejects(current, closed);
    await assert.rejects(store.put("a", patternBytes(1)), closed);
  },
};

/** Runs each case as a step, on an empty store that `open` returns. */
export async function checkContract(
  context: Deno.TestContext,
  open: (name: string) => MeteredObjectStore,
): Promise<void> {
  for (const [index, [name, check]] of Object.entries(CASES).entries()) {
    await context.step(name, async () => {
      const store = open(`case ${index}`);
      try {
        await check(store);
      } finally {
        store.close();
      }
    });
  }
}
