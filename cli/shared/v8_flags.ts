// The V8 flags that proglog runs with. The tasks in deno.json duplicate them,
// because a JSON file cannot import this constant.

/**
 * The `--v8-flags` argument for Deno:
 *
 * - A young generation of up to 16 MiB. A smaller one promotes in-flight requests
 *   to the old generation, and a larger one costs twice its size in resident
 *   memory. It has no minimum, so it is small in an agent without load.
 * - No allocation-site pretenuring. Objects that survive during warm-up would
 *   cause all later requests to be allocated in the old generation, where only
 *   a full collection frees them.
 * - No memory reducer. After 20 s of idleness it collects the whole heap,
 *   including optimized code, which makes the next requests about 20% slower.
 * - A heap that may double between full collections. V8 otherwise gives a small
 *   heap so little room that the buffers in flight cause constant collections.
 * - A fixed heap limit. Deno would derive it from the cgroup, and V8 would abort
 *   with half of the memory budget unused.
 * - An exposed `gc`, which net/os/memory.ts calls to free buffers early.
 * - The first optimizing tier after a quarter of the usual number of calls. A request
 *   calls hundreds of functions once each, so they would stay slow for many seconds.
 *   The last tier keeps its threshold, because compiling it early takes a core from
 *   the first reads of a backlog.
 *
 * Deno refuses to start with a flag that its V8 does not know. The executable and
 * the npm package are not affected, because they fix the version of Deno.
 */
export const V8_FLAGS =
  "--v8-flags=--max-semi-space-size=16,--no-allocation-site-pretenuring,--no-memory-reducer,--heap-growing-percent=100,--max-old-space-size=4096,--expose-gc,--invocation-count-for-maglev=100";

/**
 * The `--v8-flags` argument with which the launchers run all commands but `agent`.
 * A short command needs no collection if the young generation starts at its full
 * size. Most other flags would keep commands and agents from sharing a code cache.
 */
export const COMMAND_V8_FLAGS = `${V8_FLAGS},--min-semi-space-size=16`;
