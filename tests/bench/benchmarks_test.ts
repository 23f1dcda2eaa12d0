/** Tests the list of benchmarks. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { BENCHMARKS, selectBenchmark } from "./benchmarks.ts";

const DIRECTORY = import.meta.dirname!;

Deno.test("every module in tests/bench is a benchmark or is used by one", () => {
  const modules = globSync("**/*.ts", { cwd: DIRECTORY })
    .filter((file) => !file.endsWith("_test.ts"));
  const used = new Set(["main.ts", ...BENCHMARKS.map(({ file }) => file)]);
  for (const file of used) {
    const source = readFileSync(join(DIRECTORY, file), "utf8");
    for (const [, path = ""] of source.matchAll(/"([\w./]+\.ts)"/g)) {
      const target = join(dirname(file), path);
      if (modules.includes(target)) used.add(target);
    }
  }
  assert.deepEqual([...used].sort(), modules.sort());
});

Deno.test("selectBenchmark() passes all arguments to the default benchmark unless the first is a name", () => {
  const select = (...words: string[]) => {
    const { benchmark, args } = selectBenchmark(words);
    return [benchmark.name, ...args];
  };
  assert.deepEqual(select("cluster", "unary"), ["cluster", "unary"]);
  assert.deepEqual(select("unary", "--quick"), ["node", "unary", "--quick"]);
  assert.deepEqual(select(), ["node"]);
});
