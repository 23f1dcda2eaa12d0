/**
 * Entry point of `deno task bench [BENCHMARK] [ARGUMENT...]`, which runs one
 * benchmark and passes the arguments to it. `--list` lists the benchmarks.
 */
// deno-lint-ignore-file no-console
import { join } from "node:path";
import { BENCHMARKS, selectBenchmark } from "./benchmarks.ts";

if (Deno.args.includes("--list")) {
  for (const { name, summary } of BENCHMARKS) {
    console.log(`${name.padEnd(19)}${summary}`);
  }
} else {
  const { benchmark: { file, flags = [] }, args } = selectBenchmark(Deno.args);
  // A benchmark reads `Deno.args`, and some restart their main module in a
  // namespace, so each needs a process of its own.
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", ...flags, join(import.meta.dirname!, file), ...args],
  }).spawn().status;
  Deno.exit(code);
}
