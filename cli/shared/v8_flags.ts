/**
 * How V8 is run; the tasks of deno.json say the same, as JSON cannot import.
 *
 * - A young generation of 16 MiB: a smaller one promotes requests that are under
 *   way, a larger one is resident twice.
 * - No pretenuring of allocation sites: what survives while a process warms up
 *   decides it for good, and then each request is garbage that only a full
 *   collection finds.
 * - No memory reducer: 20 s into a pause it collects the whole heap, with it the
 *   code that was optimized for requests, and the next calls cost a fifth more.
 * - `gc` can be called: net/os/memory.ts collects buffers early.
 */
export const V8_FLAGS =
  "--v8-flags=--min-semi-space-size=16,--max-semi-space-size=16,--no-allocation-site-pretenuring,--no-memory-reducer,--expose-gc";
