/** Runs the copies of a generated migration, between a model of Kafka and a real agent. */
import { ClusterCopy } from "../../../../../cli/commands/copy/kafka/cluster_copy.ts";
import { runCopy } from "../../../../../cli/commands/copy/kafka/copy_from_kafka.ts";
import {
  judge,
  Reporter,
} from "../../../../../cli/commands/copy/kafka/report.ts";
import { advanceCopy } from "./copy_fixture.ts";

const EXIT_CODES = { can_switch: 0, blocked: 1, caught_up: 3 };

/** Returns a result that never arrives, whether the caller awaits it or iterates over it. */
function hang() {
  const never = new Promise(() => {});
  return Object.assign(never, {
    [Symbol.asyncIterator]: () => ({ next: () => never }),
  });
}

/** Runs the command. Returns its last report, or undefined if it was killed after `callsMax` calls. */
export async function runOnce(
  { source, client },
  { callsMax = Infinity, ...options },
) {
  const end = new AbortController();
  const pending = new Set();
  // As after `kill -9`, the calls in flight complete, and no other call starts.
  const killed = Promise.withResolvers();
  const limit = (object) =>
    new Proxy(object, {
      get(_, key) {
        const value = object[key];
        if (["logs", "topics", "groups"].includes(key)) return limit(value);
        if (typeof value !== "function") return value;
        return (...args) => {
          if (callsMax-- <= 0) {
            killed.resolve();
            return hang();
          }
          const result = value.apply(object, args);
          pending.add(result);
          return result;
        };
      },
    });
  const clusters = { source, target: limit(client), signal: end.signal };
  const copy = new ClusterCopy(clusters, await source.fetchMetadata(), {
    quietMs: 0,
    ...options,
    outageMsMax: 10_000,
  });
  let report;
  const running = runCopy(copy, new Reporter(copy, (facts) => report = facts));
  const exitCode = await Promise.race([running, killed.promise]).finally(
    async () => {
      await Promise.allSettled(pending);
      end.abort();
    },
  );
  return exitCode === undefined ? undefined : { ...report, exitCode };
}

/**
 * Starts a run with `--follow`. Returns the function that runs one round of it, and returns
 * the report that a run would give if it ended there.
 */
export async function startFollowing({ source, client }, selection: string) {
  const { signal } = new AbortController();
  const clusters = { source, target: client, signal };
  const options = { selection, follow: true, quietMs: 0 };
  const copy = new ClusterCopy(clusters, await source.fetchMetadata(), options);
  const reporter = new Reporter(copy, () => {});
  return async () => {
    await advanceCopy(copy);
    await reporter.announce();
    const { problems } = copy.listFindings();
    return { problems, exitCode: EXIT_CODES[judge(copy).event] };
  };
}
