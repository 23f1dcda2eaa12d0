/**
 * `proglog copy --from kafka://`: plans the copy, runs it, and ends with the verdict.
 * With --follow, it also verifies and copies groups while it copies records.
 */
import { assert } from "../../../../core/assert.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { sleep } from "../../../../core/timing/time.ts";
import {
  isStoppedDuringOutage,
  retryDuringOutage,
} from "../../../../net/client/outages.ts";
import { connectKafka } from "../../../../net/kafka_client/client.ts";
import type { Options } from "../../../../net/kafka_client/config.ts";
import { createScheduler } from "../../../../net/os/clock.ts";
import { createMemory } from "../../../../net/os/memory.ts";
import { exitProcess, onSignal } from "../../../../net/os/process.ts";
import type { ClientOptions } from "../../../options/options.ts";
import { withClient } from "../../../shared/connection.ts";
import {
  createOutageReporter,
  retryAtStartup,
} from "../../../shared/outages.ts";
import { EXIT, ExitError, printNotice } from "../../../terminal/output.ts";
import { ClusterCopy, type CopyOptions } from "./cluster_copy.ts";
import { planCopy } from "./plan.ts";
import { judge, Reporter } from "./report.ts";

/** The interval of the refresh, and the time after which an unchanged source is quiet. */
const REFRESH_MS = 5_000;
/** The default limit on an outage without --follow. It exceeds a failover of Kafka. */
const OUTAGE_MS_MAX = 60_000;
const COLLECTION_CHECK_MS = 50;
/** The growth of the buffers that starts a garbage collection. */
const GARBAGE_BYTES_MAX = 16 * 1024 * 1024;

/** A part of a copy that is safe to repeat after an outage. */
type Step = () => Promise<unknown>;

/** Runs the command. Throws `ExitError` unless the producers can switch. */
export async function copyFromKafka(
  sides: { source: Options; target: ClientOptions },
  options: CopyOptions,
): Promise<void> {
  const source = await connectKafka(sides.source);
  const end = new AbortController();
  const timer = setInterval(createBufferCollector(), COLLECTION_CHECK_MS);
  const exitCode = await withClient(sides.target, async (target) => {
    const clusters = { source, target, signal: end.signal };
    const copy = new ClusterCopy(
      clusters,
      await source.fetchMetadata(),
      options,
    );
    return await run(copy);
  }).finally(() => {
    end.abort();
    clearInterval(timer);
    return source.close();
  });
  if (exitCode !== EXIT.ok) throw new ExitError(exitCode);
}

/** Runs a copy, and returns the exit code. */
async function run(copy: ClusterCopy): Promise<number> {
  const { dryRun, follow, outageMsMax } = copy.options;
  const reporter = new Reporter(copy);
  const stop = new AbortController();
  const onWait = createOutageReporter();
  const ended = AbortSignal.any([stop.signal, copy.clusters.signal]);
  // Only a step of --follow that Ctrl-C can end waits without a limit.
  const retry = (step: Step, signal = ended): Promise<unknown> => {
    const isLimited = outageMsMax === Infinity && !(follow && signal === ended);
    const reconnectTimeoutMs = isLimited ? OUTAGE_MS_MAX : outageMsMax;
    return retryDuringOutage(step, { signal, onWait, reconnectTimeoutMs });
  };
  const repeat = async (step: Step, delayMs: number): Promise<void> => {
    while (follow && !ended.aborted) {
      await retry(step);
      await sleep(createScheduler(), delayMs, ended);
    }
  };
  const advance = async (): Promise<void> => {
    await copy.refresh("do");
    if (follow) reporter.announce();
    const dueMs = performance.now() + REFRESH_MS;
    const bytes = copy.copiedBytes;
    await copy.transfer(() => {
      reporter.showProgress();
      return ended.aborted || performance.now() > dueMs;
    });
    const { outage } = copy;
    if (outage === undefined) return;
    if (ended.aborted || copy.copiedBytes === bytes) throw outage;
    onWait(outage);
  };

  const plan = await retryAtStartup(
    copy.clusters.target,
    () => planCopy(copy),
    {
      signal: ended,
      onWait,
      reconnectTimeoutMs: follow && !dryRun ? outageMsMax : 0,
    },
  );
  assert(plan !== undefined, "a copy was stopped before its plan");
  if (dryRun) await retry(() => copy.copyExtras(), copy.clusters.signal);
  if (dryRun || plan.problems.some(({ isBlocking }) => isBlocking)) {
    return reporter.printPlan(plan);
  }
  const unlisten = onSignal(["SIGINT", "SIGTERM"], () => {
    if (ended.aborted) exitProcess(EXIT.failed);
    printNotice("ending with the verdict; press Ctrl-C again to end at once");
    stop.abort();
  });
  copy.clusters.signal.addEventListener("abort", unlisten);
  const verify = () => copy.verify(reporter.showVerified);
  try {
    await retry(() => copy.refresh("do"));
    await Promise.all([
      repeat(advance, 0),
      repeat(() => copy.copyExtras(), REFRESH_MS / 2),
      repeat(async () => copy.isSettled && await verify(), REFRESH_MS / 2),
    ]);
    while (!ended.aborted && !copy.isSettled) await retry(advance);
  } catch (error) {
    if (isProglogError(error) && isStoppedDuringOutage(error)) {
      throw cannotVerify(error.cause as ProglogError);
    }
    // The verdict names the partitions that are unavailable.
    if (follow || !isOutage(error)) throw error;
  }
  await retry(async () => {
    await verify();
    await copy.copyExtras();
    // The source may have grown, and the target may have been written to.
    await copy.refresh("do");
  }, copy.clusters.signal);
  const retention = judge(copy).event === "can_switch" ? "release" : "keep";
  await copy.forEachTopic((topic) => topic.finish(retention));
  return reporter.printVerdict();
}

/** Returns the error of a copy that was stopped during an outage, which would delay its verdict. */
function cannotVerify(cause: ProglogError): ProglogError {
  const { code, message, details } = cause;
  const text = `Cannot verify the copy, which the next run resumes: ${message}`;
  return new ProglogError(code, text, { details, cause });
}

/** Returns a check that frees used buffers, which V8 would keep for much longer. */
function createBufferCollector(): () => void {
  const memory = createMemory();
  let lowestBytes = Infinity;
  return () => {
    const bytes = memory.bufferBytes();
    lowestBytes = Math.min(lowestBytes, bytes);
    if (bytes < lowestBytes + GARBAGE_BYTES_MAX) return;
    lowestBytes = bytes;
    memory.collectIncrementally();
    memory.releaseFreePages();
  };
}
