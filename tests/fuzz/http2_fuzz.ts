/**
 * The long-running fuzzer of the HTTP/2 state machine. Case `i` uses the seed
 * `SEED + i`. By default it runs 1,000,000 cases from seed 1.
 *
 * Usage: `deno run -A tests/fuzz/http2_fuzz.ts [SEED] [COUNT]`
 */
import { FuzzRandom } from "../net/protocol/http2/support/fuzz_random.ts";
import { makeCorpus, runCase } from "../net/protocol/http2/support/fuzz.ts";
import { threadCpuMs } from "../support/thread_cpu.ts";

/**
 * Maximum CPU time per case. Unlike elapsed time, it is unaffected by other
 * load.
 */
const CASE_MAX_MS = 1_000;
/** Maximum growth of the heap, which other tests in the process may have filled. */
const HEAP_GROWTH_MAX_BYTES = 512 * 1024 * 1024;

function replayCommand(seed: number): string {
  return `deno run -A tests/fuzz/http2_fuzz.ts ${seed} 1`;
}

/**
 * Runs `count` cases. The first failure throws an error with the command that
 * replays it.
 */
export function runFuzz(options: { seed: number; count: number }): void {
  const corpus = makeCorpus();
  const initialHeapBytes = Deno.memoryUsage().heapUsed;
  let startMs = threadCpuMs();
  for (let index = 0; index < options.count; index++) {
    const seed = options.seed + index;
    try {
      runCase(new FuzzRandom(seed), corpus);
    } catch (cause) {
      throw new Error(`Fuzz case failed: ${replayCommand(seed)}`, { cause });
    }
    const endMs = threadCpuMs();
    if (endMs - startMs > CASE_MAX_MS) {
      throw new Error(`Fuzz case is too slow: ${replayCommand(seed)}`);
    }
    startMs = endMs;
  }
  const growthBytes = Deno.memoryUsage().heapUsed - initialHeapBytes;
  if (growthBytes > HEAP_GROWTH_MAX_BYTES) {
    throw new Error(`Heap grew by ${growthBytes} bytes`);
  }
}

if (import.meta.main) {
  const seed = Number(Deno.args[0] ?? 1);
  const count = Number(Deno.args[1] ?? 1_000_000);
  const startMs = performance.now();
  runFuzz({ seed, count });
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  const heapMib = (Deno.memoryUsage().heapUsed / 2 ** 20).toFixed(0);
  const line =
    `${count} cases from seed ${seed} in ${seconds} s, heap ${heapMib} MiB\n`;
  await Deno.stdout.write(new TextEncoder().encode(line));
}
