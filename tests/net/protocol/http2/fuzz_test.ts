/**
 * A short HTTP/2 fuzz run for the regular test suite. tests/fuzz/http2_fuzz.ts
 * runs it for longer.
 */
import { runFuzz } from "../../../fuzz/http2_fuzz.ts";
import { scale } from "../../../support/scale.ts";
import { SEED } from "../../../support/seed.ts";

const COUNT = Number(
  Deno.env.get("PROGLOG_HTTP2_FUZZ_COUNT") ??
    scale({ small: 2_000, full: 20_000 }),
);

Deno.test(`receive() survives ${COUNT} mutated frame sequences`, () => {
  runFuzz({ seed: SEED, count: COUNT });
});
