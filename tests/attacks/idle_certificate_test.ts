/**
 * Tests an agent's memory use when one authenticated client opens as many idle
 * connections as a subject may have.
 */
import assert from "node:assert/strict";
import { RawH2 } from "./support/raw_h2.ts";
import { MEMORY_MAX_MB, pause, withVictim } from "./support/victim.ts";

/** Slightly more than the limit of 2,436 connections for one subject. */
const CONNECTIONS = 2_500;
const BATCH_SIZE = 25;

Deno.test(`an agent stays below ${MEMORY_MAX_MB} MB with the maximum number of idle connections from one certificate`, () =>
  withVictim(async (victim) => {
    const { port, identities } = victim;
    const open: RawH2[] = [];
    const { residentMb } = await victim.measure(async () => {
      while (open.length < CONNECTIONS) {
        const batch = Array.from(
          { length: BATCH_SIZE },
          () => RawH2.connect(port, identities.nobody),
        );
        open.push(...await Promise.all(batch));
      }
      await pause(1_000);
    });
    const left = open.filter(({ isOpen }) => isOpen).length;
    console.log(`${residentMb.toFixed(0)} MB, ${left} connections left`);
    for (const raw of open) raw.close();
    assert.ok(left < CONNECTIONS, `${left} connections are left`);
    assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
  }));
