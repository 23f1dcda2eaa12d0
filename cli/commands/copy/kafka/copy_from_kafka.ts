/**
 * `proglog copy --from kafka://`: plans the copy, runs it, and decides whether the
 * producers can switch. With --follow, it also verifies and copies groups meanwhile.
 */
import type { Endpoint } from "../../../../core/address.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { sleep } from "../../../../core/timing/time.ts";
import { connectKafka } from "../../../../net/kafka_client/client.ts";
import { createScheduler } from "../../../../net/os/clock.ts";
import { exitProcess, onSignal } from "../../../../net/os/process.ts";
import type { ClientOptions } from "../../../options/options.ts";
import { withClient } from "../../../shared/connection.ts";
import { retryUntilStopped } from "../../../shared/outages.ts";
import { EXIT, ExitError, printNotice } from "../../../terminal/output.ts";
import { copyAccess } from "./access.ts";
import { ClusterCopy } from "./cluster_copy.ts";
import { copyGroups, type GroupHistory } from "./groups.ts";
import { planCopy } from "./plan.ts";
import { type Findings, Reporter } from "./report.ts";

/** The options of a copy from Kafka. */
export interface KafkaCopyOptions {
  readonly addrs: readonly Endpoint[];
  /** The name of a topic, in which * matches any text. */
  readonly selection: string;
  readonly target: ClientOptions;
  readonly kafkaConfig?: string;
  readonly include?: readonly string[];
  readonly follow: boolean;
  readonly dryRun: boolean;
  readonly outageMsMax: number;
}

/** The interval of the refresh, and the time after which an unchanged source is quiet. */
const REFRESH_MS = 5_000;
/** The default limit on an outage without --follow. It exceeds a failover of Kafka. */
const OUTAGE_MS_MAX = 60_000;

/** Runs the command. Throws `ExitError` unless the producers can switch. */
export async function copyFromKafka(options: KafkaCopyOptions): Promise<void> {
  const { addrs, kafkaConfig: propertiesFile, target: { timeoutMs } } = options;
  const source = await connectKafka({ addrs, propertiesFile, timeoutMs });
  const end = new AbortController();
  const exitCode = await withClient(options.target, async (target) => {
    const clusters = { source, target, signal: end.signal };
    const metadata = await source.fetchMetadata();
    const copy = new ClusterCopy(clusters, metadata, options.selection);
    return await new Run(copy, options).run();
  }).finally(() => {
    end.abort();
    return source.close();
  });
  if (exitCode !== EXIT.ok) throw new ExitError(exitCode);
}

class Run {
  readonly #stop = new AbortController();
  readonly #history: GroupHistory = new Map();
  readonly #reporter: Reporter;
  #groups: Omit<Findings, "accessChanges"> = { groups: [], problems: [] };
  #access: Awaited<ReturnType<typeof copyAccess>> | undefined;

  constructor(readonly copy: ClusterCopy, readonly options: KafkaCopyOptions) {
    this.#reporter = new Reporter(copy, options.target.json);
  }

  /** Returns the exit code. */
  async run(): Promise<number> {
    const { copy, options: { dryRun, follow, selection } } = this;
    const plan = await planCopy(copy);
    const mayAppear = selection === "*" || (follow && selection.includes("*"));
    if (copy.topics.length + copy.deletions.length === 0 && !mayAppear) {
      const message = `Cannot copy: the source shows no topic "${selection}"`;
      throw new ProglogError("not_found", message);
    }
    if (dryRun) await this.#retry(() => this.#copyExtras());
    if (dryRun || plan.problems.some(({ isBlocking }) => isBlocking)) {
      return this.#reporter.printPlan(plan, this.#findings);
    }
    const unlisten = onSignal(["SIGINT", "SIGTERM"], () => {
      if (this.#stop.signal.aborted) exitProcess(EXIT.failed);
      printNotice("ending with the verdict; press Ctrl-C again to end at once");
      this.#stop.abort();
    });
    try {
      await Promise.all([
        this.#transfer(),
        this.#repeat(() => this.#copyExtras()),
        this.#repeat(async () => copy.isSettled && await this.#verify()),
      ]);
      await this.#retry(() => this.#finish());
      return this.#reporter.printVerdict(this.#findings);
    } finally {
      this.#stop.abort();
      unlisten();
    }
  }

  get #findings(): Findings {
    const { topics, deletions } = this.copy;
    const { changes: accessChanges = [], problems = [] } = this.#access ?? {};
    const all = topics.flatMap((topic) => topic.listProblems())
      .concat(deletions, this.#groups.problems, problems);
    return { groups: this.#groups.groups, accessChanges, problems: all };
  }

  /** Copies records until it is stopped or, without --follow, has caught up or stalls. */
  async #transfer(): Promise<void> {
    const { copy, options: { follow } } = this;
    const { signal } = this.#stop;
    const advance = async (): Promise<void> => {
      await copy.refresh("do");
      if (follow) this.#reporter.announce(this.#findings);
      const [dueMs, bytes] = [performance.now() + REFRESH_MS, copy.copiedBytes];
      await copy.transfer(follow ? "ends" : "goals", () => {
        this.#reporter.showProgress();
        return signal.aborted || performance.now() > dueMs;
      });
      const stalled = [...copy.topics, ...copy.partitions].find((it) =>
        isOutage(it.error)
      );
      if (stalled && !follow && copy.copiedBytes === bytes) throw stalled.error;
    };
    try {
      do await this.#retry(advance, signal); while (
        !signal.aborted && (follow || !copy.isSettled)
      );
    } catch (error) {
      // The verdict names the partitions that are unavailable.
      if (!isOutage(error)) throw error;
      this.#stop.abort();
    }
  }

  async #copyExtras(): Promise<void> {
    const { copy, options: { include = [], dryRun: isDryRun } } = this;
    const options = { isDryRun, history: this.#history };
    this.#groups = await copyGroups(copy.clusters, copy.positions, options);
    // A copied quota or denial may apply to the copy itself, so the records go first.
    if (!isDryRun && !copy.isSettled) return;
    const [acls, quotas] = ["acls", "quotas"].map((it) => include.includes(it));
    this.#access ??= await copyAccess(copy.clusters, {
      acls: acls!,
      quotas: quotas!,
      isDryRun,
    });
  }

  #verify(): Promise<void> {
    return this.copy.verify((done, total) =>
      this.#reporter.status.show(`verified ${done} of ${total} partitions`)
    );
  }

  async #finish(): Promise<void> {
    await this.#verify();
    await this.#copyExtras();
    // The source may have grown, and the target may have been written to.
    await this.copy.refresh("do");
    const { event } = this.#reporter.judge(this.#findings);
    const retention = event === "can_switch" ? "release" : "keep_paused";
    await this.copy.forEachTopic((topic) => topic.finish(retention));
  }

  async #repeat(step: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#stop;
    while (this.options.follow && !signal.aborted) {
      await this.#retry(step, signal);
      await sleep(createScheduler(), REFRESH_MS / 2, signal);
    }
  }

  /** Retries during an outage. Only a step that `stop` can end waits without a limit. */
  #retry(step: () => Promise<unknown>, stop?: AbortSignal): Promise<unknown> {
    const { follow, outageMsMax } = this.options;
    const isLimited = outageMsMax === Infinity && !(follow && stop);
    return retryUntilStopped(step, {
      signal: stop ?? this.copy.clusters.signal,
      onWait: this.#reporter.onOutage,
      reconnectTimeoutMs: isLimited ? OUTAGE_MS_MAX : outageMsMax,
    });
  }
}
