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
import { createDuplicateSignalCheck } from "../../../shared/shutdown.ts";
import type { ClientOptions } from "../../../options/options.ts";
import { withClient } from "../../../shared/connection.ts";
import {
  createOutageReporter,
  type OutageReporter,
  retryAtStartup,
} from "../../../shared/outages.ts";
import { EXIT, ExitError, printNotice } from "../../../terminal/output.ts";
import { ClusterCopy } from "./cluster_copy.ts";
import { forecast } from "./forecast.ts";
import { planCopy } from "./plan.ts";
import { judge, Reporter } from "./report.ts";
import type { CopyOptions, Problem } from "./types.ts";

/** The interval of the refresh. */
const REFRESH_MS = 5_000;
/** The default limit on an outage without --follow. It exceeds a failover of Kafka. */
const OUTAGE_MS_MAX = 60_000;
/** Maximum number of waits for a quiet source, whose leaders may keep changing. */
const QUIET_WAITS_MAX = 3;
const COLLECTION_CHECK_MS = 50;
/** The growth of the buffers that starts a garbage collection. */
const GARBAGE_BYTES_MAX = 16 * 1024 * 1024;

/** A part of a copy that is safe to repeat after an outage. */
type Step = () => Promise<void>;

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
    return await runCopy(copy);
  }).finally(() => {
    end.abort();
    clearInterval(timer);
    return source.close();
  });
  if (exitCode !== EXIT.ok) throw new ExitError(exitCode);
}

/** Runs a copy, and returns the exit code. */
export async function runCopy(
  copy: ClusterCopy,
  reporter: Reporter = new Reporter(copy),
): Promise<number> {
  const { dryRun, follow, outageMsMax } = copy.options;
  const run = new CopyRun(copy, reporter);
  const plan = await retryAtStartup(
    copy.clusters.target,
    () => planCopy(copy),
    {
      signal: run.stopped,
      onWait: run.onWait,
      reconnectTimeoutMs: follow && !dryRun ? outageMsMax : 0,
    },
  );
  assert(plan !== undefined, "a copy was stopped before its plan");
  if (dryRun || plan.problems.some(({ isBlocking }) => isBlocking)) {
    const foreseen = dryRun ? await run.rehearse() : [];
    await run.retryToEnd(() => copy.forEachTopic((it) => it.findPositions()));
    const problems = [...foreseen, ...plan.problems];
    return reporter.printPlan({ ...plan, problems });
  }
  const isDuplicate = createDuplicateSignalCheck();
  const unlisten = onSignal(["SIGINT", "SIGTERM"], () => {
    if (!isDuplicate()) run.stop();
  });
  copy.clusters.signal.addEventListener("abort", unlisten);
  await run.copyRecords();
  await run.conclude();
  return reporter.printVerdict();
}

/** The steps of one run, and their retries. */
class CopyRun {
  /** The reporter of the current outage. It is replaced after a recovery, so the next one is printed. */
  onWait: OutageReporter = this.#createReporter();
  /** Aborted by Ctrl-C, or when the command ends. */
  readonly stopped: AbortSignal;
  readonly #stop = new AbortController();
  readonly #copy: ClusterCopy;
  readonly #reporter: Reporter;
  /** Whether the last refresh has succeeded, so that an outage concerns only some partitions. */
  #isRefreshed = false;
  /** Whether an outage has used up the time limit, so that no later step waits again. */
  #hasTimedOut = false;
  /** The last reporter that has received a failure. */
  #usedReporter: OutageReporter | undefined;

  constructor(copy: ClusterCopy, reporter: Reporter) {
    this.#copy = copy;
    this.#reporter = reporter;
    this.stopped = AbortSignal.any([this.#stop.signal, copy.clusters.signal]);
  }

  /** Ends `copyRecords`. A second call ends the process. */
  stop(): void {
    if (this.stopped.aborted) exitProcess(EXIT.failed);
    printNotice("ending with the verdict; press Ctrl-C again to end at once");
    this.#stop.abort();
  }

  /** Verifies what earlier runs have copied, and returns what a real run would meet. */
  async rehearse(): Promise<Problem[]> {
    const copy = this.#copy;
    await this.retryToEnd(() => copy.verify(this.#reporter.showVerified));
    await this.retryToEnd(() => copy.copyExtras());
    return await this.retryToEnd(() => forecast(copy));
  }

  /** Copies until all partitions are settled or, with --follow, until it is stopped. */
  async copyRecords(): Promise<void> {
    const copy = this.#copy;
    const advance = (): Promise<void> => this.#advance();
    const verifyIfSettled = async (): Promise<void> => {
      if (copy.isSettled) await copy.verify(this.#reporter.showVerified);
    };
    try {
      await this.#retry(() => copy.refresh("do"));
      await Promise.all([
        this.#follow(advance, 0),
        this.#follow(() => copy.copyExtras(), REFRESH_MS / 2),
        this.#follow(verifyIfSettled, REFRESH_MS / 2),
      ]);
      while (!this.stopped.aborted && !copy.isSettled) {
        await this.#retry(advance);
      }
    } catch (error) {
      if (isProglogError(error) && isStoppedDuringOutage(error)) {
        throw cannotVerify(error.cause as ProglogError);
      }
      // The verdict names the partitions that are unavailable.
      const isPartial = isOutage(error) && this.#isRefreshed;
      if (copy.options.follow || !isPartial) throw error;
      this.#hasTimedOut = true;
    }
  }

  /** Compares the clusters as they are now, and stores the result on the target. */
  async conclude(): Promise<void> {
    const copy = this.#copy;
    let outage: ProglogError | undefined;
    await this.retryToEnd(async () => {
      // Another copy may have appended the records that this one has not.
      const isUnchecked = copy.partitions.some((it) =>
        it.state === "unchecked"
      );
      if (isUnchecked) await copy.refresh("do");
      await copy.verify(this.#reporter.showVerified);
      await this.#awaitQuiet();
      await copy.copyExtras();
      await copy.findStaleGroups();
      await copy.readScope();
      // The source may have grown, and the target may have been written to.
      await copy.refresh("do");
      [outage] = this.#listPartialOutages();
      if (outage !== undefined) throw outage;
    }).catch((error) => {
      // The verdict names the groups and partitions that are missing.
      if (error !== outage) throw error;
    });
    const retention = judge(copy).event === "can_switch" ? "release" : "keep";
    await copy.forEachTopic((topic) => topic.finish(retention));
  }

  /** Returns the outages for which the verdict waits. After Ctrl-C, only those of groups count. */
  #listPartialOutages(): ProglogError[] {
    const { groups, outage, partitions } = this.#copy;
    if (this.stopped.aborted) return groups.outages;
    const errors = [outage, ...partitions.map(({ verdict }) => verdict?.error)];
    return [
      ...groups.outages,
      ...errors.filter((error): error is ProglogError => isOutage(error)),
    ];
  }

  /** Retries a step that Ctrl-C does not end, so its wait has a limit. */
  retryToEnd<T>(step: () => Promise<T>): Promise<T> {
    const { clusters: { signal }, options: { outageMsMax } } = this.#copy;
    const limitMs = outageMsMax < Infinity ? outageMsMax : OUTAGE_MS_MAX;
    const reconnectTimeoutMs = this.#hasTimedOut ? 0 : limitMs;
    const { onWait } = this;
    return retryDuringOutage(step, { signal, onWait, reconnectTimeoutMs });
  }

  /**
   * Gives the producers of a complete copy the time to show that they still write. A change
   * of leader starts the wait again, so that the groups are read after the source has loaded them.
   */
  async #awaitQuiet(): Promise<void> {
    const copy = this.#copy;
    const getDelayMs = (): number => {
      const isComplete = copy.partitions.every(({ verdict, ends }) =>
        verdict?.nextOffset === ends.endOffset
      );
      // Ctrl-C must end the run promptly, so it then exits with 3 unless the source is quiet.
      return isComplete && !this.stopped.aborted ? copy.getQuietDelayMs() : 0;
    };
    for (let count = 0; count < QUIET_WAITS_MAX; count++) {
      const delayMs = getDelayMs();
      // A timer may fire slightly early.
      if (delayMs > 0) {
        await sleep(createScheduler(), delayMs + 10, this.stopped);
      }
      await copy.refresh("do");
      if (getDelayMs() === 0) return;
    }
  }

  /** Retries a step until Ctrl-C. Only with --follow, the default wait has no limit. */
  #retry(step: Step): Promise<void> {
    const { follow, outageMsMax } = this.#copy.options;
    const isLimited = outageMsMax === Infinity && !follow;
    return retryDuringOutage(step, {
      signal: this.stopped,
      onWait: this.onWait,
      reconnectTimeoutMs: isLimited ? OUTAGE_MS_MAX : outageMsMax,
    });
  }

  /** Repeats a step until the copy is stopped. Does nothing without --follow. */
  async #follow(step: Step, delayMs: number): Promise<void> {
    while (this.#copy.options.follow && !this.stopped.aborted) {
      await this.#retry(step);
      await sleep(createScheduler(), delayMs, this.stopped);
    }
  }

  /** Refreshes the state, and copies records until the next refresh is due. */
  async #advance(): Promise<void> {
    const [copy, reporter] = [this.#copy, this.#reporter];
    this.#isRefreshed = false;
    await copy.refresh("do");
    this.#isRefreshed = true;
    if (copy.options.follow) await reporter.announce();
    const dueMs = performance.now() + REFRESH_MS;
    const bytes = copy.copiedBytes;
    await copy.transfer(() => {
      reporter.showProgress();
      return this.stopped.aborted || performance.now() > dueMs;
    });
    const { outage } = copy;
    if (outage === undefined) {
      const { outages } = copy.groups;
      if (outages.length === 0) this.#endOutage();
      return outages.forEach((error) => this.onWait(error));
    }
    if (this.stopped.aborted || copy.copiedBytes === bytes) throw outage;
    this.onWait(outage);
  }

  #createReporter(): OutageReporter {
    const report = createOutageReporter();
    const reporter: OutageReporter = (error) => {
      this.#usedReporter = reporter;
      report(error);
    };
    return reporter;
  }

  /** Reports the end of the current outage, if there is one. */
  #endOutage(): void {
    if (this.#usedReporter === this.onWait) printNotice("the outage has ended");
    this.onWait = this.#createReporter();
  }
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
