/** Tests what is reported about a retried job while the entries of its history expire. */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { isEntryInUse } from "../../../../net/service/queues/jobs/entry_use.ts";
import { withClient } from "../atomic_writes/fixture.ts";

const JOB = { log: "jobs", queue: "workers", offset: 0 };
const { signal } = new AbortController();

/** A ledger whose clock a test advances, and whose sweep deletes one entry at a time. */
class AgingLedger {
  days = 0;
  readonly #group;
  readonly #swept = new Set<string>();

  constructor({ cluster }) {
    const { ledgers, replica: { producers } } = this.#group =
      cluster.leader.group;
    const getClockMsAt = producers.getClockMsAt.bind(producers);
    producers.getClockMsAt = (ms) => getClockMsAt(ms) + this.days * DAY_MS;
    const get = ledgers.get.bind(ledgers);
    ledgers.get = (key, signal) =>
      this.#swept.has(key.key) ? Promise.resolve() : get(key, signal);
  }

  /** Deletes one entry that is no longer needed, and reports whether there was one. */
  async sweepOne(order: "oldest" | "newest"): Promise<boolean> {
    const { ledgers, replica } = this.#group;
    const ownerId = replica.logs.findId("jobs");
    const scan = ledgers.scan(ownerId, { from: 0, end: 2 ** 40 }, signal);
    const keys = await Array.fromAsync(scan, ({ key }) => key);
    for (const key of order === "oldest" ? keys : keys.reverse()) {
      const entry = await ledgers.get({ ownerId, key }, signal);
      if (!entry?.isExpired) continue;
      if (await isEntryInUse(this.#group, entry, signal)) continue;
      this.#swept.add(key);
      return true;
    }
    return false;
  }
}

const CASES = {
  "succeeds at once": { failures: 0 },
  "succeeds at once with a result": { failures: 0, result: "sent" },
  "fails again and succeeds": { failures: 2 },
  "fails again and succeeds with a result": { failures: 2, result: "sent" },
  "fails again and is canceled": { failures: 2, isCanceled: true },
};

for (const [title, { failures, result, isCanceled }] of Object.entries(CASES)) {
  for (const order of ["oldest", "newest"]) {
    Deno.test(`the history of a retried job that ${title} is right or absent (${order} entry swept first)`, () =>
      withClient(async (client, fixture) => {
        const queue = client.queue("jobs", { attemptsMax: 3, retryMs: 1 });
        const worker = queue.work((job) => {
          if (job.data === "wrong") throw new Error("first");
          if (job.attempt <= failures) throw new Error("second");
          return isCanceled ? job.postpone({ afterMs: DAY_MS }) : result;
        }, { onWarning() {} });
        await queue.add("wrong", { id: "a" });
        await fixture.sleep(3_000);
        await queue.retry("a", { data: "right" });
        await fixture.sleep(3_000);
        if (isCanceled) await queue.cancel("a");
        await worker.close();
        const fresh = await client.queues.job(JOB);
        assert.equal(fresh.attempts, 3 + failures);
        assert.equal(fresh.reason, failures > 0 ? "second" : "first");

        const ledger = new AgingLedger(fixture);
        for (const days of [2, 31]) {
          ledger.days = days;
          do {
            const { attempts, reason, record } = await client.queues.job(JOB);
            assert.equal(record, undefined, "the data before the correction");
            assert.equal(reason, isCanceled ? "second" : undefined);
            const isForgotten = attempts === 0 && !isCanceled;
            if (!isForgotten) assert.equal(attempts, 3 + failures);
          } while (await ledger.sweepOne(order));
        }
      }));
  }
}
