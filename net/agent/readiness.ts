/**
 * Runs the health checks that decide whether this node should receive calls.
 * The HTTP probes and the gRPC health service report the result. This part
 * starts last and stops first.
 *
 * A failure that can affect all nodes at once, such as a full disk or a lost
 * quorum, does not make a node unready: the load balancer would then have no
 * node left for reads and trims. A node that has just started is unready until
 * it has caught up, so that a rolling update waits for it.
 */
import { TAG_NODE_ID } from "../../core/cluster/node_view.ts";
import { isProglogError } from "../../core/errors.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { toWholeSecond } from "../../core/whole_second.ts";
import type { RecordGap } from "../../core/replica/missing_records.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { WORDS } from "../telemetry/log_words.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

/** Interval between runs of the checks. */
const INTERVAL_MS = 1_000;
/**
 * Minimum time between probe reads. A probe contacts a majority, so every
 * second run skips it.
 */
const FRESH_MS = 1_500;
/** The node is stale if no probe read has succeeded for this long. */
const STALE_MS = 3_000;
/** The time that gossip can take to detect failed nodes. */
const GOSSIP_SETTLED_MS = 20_000;
const TAG_STALE = "stale";

/** The result of one health check. */
export interface Check {
  /** The name of the check, such as "leader_known". */
  readonly name: string;
  /** The reason for the failure, or undefined if the check passes. */
  readonly problem: string | undefined;
  /** Whether a failure of this check makes the node unready. */
  readonly isDecisive: boolean;
}

/** The subset of `Replica` that the checks use. */
export type CheckedReplica =
  & Pick<Replica, "fenced" | "readBarrier">
  & {
    readonly leadership: Pick<Replica["leadership"], "leaderId">;
    readonly facts: Pick<Replica["facts"], "appendBlocked" | "gap">;
  };

/** The dependencies of `Readiness`. */
export interface ReadinessOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  readonly nodeName: string;
  readonly replica: () => CheckedReplica | undefined;
  /** Returns the reason why this node is not in a cluster yet, if any. */
  readonly waitsBecause: () => string | undefined;
  /** Returns the nodes known to gossip. */
  readonly members: () => readonly MemberView[];
  /** Advertises through gossip whether this node is stale. */
  readonly tell: (tags: Tags) => void;
  /**
   * Returns the earliest expiry time of the node's certificates, or undefined
   * without TLS.
   */
  readonly certificateEndsMs: () => number | undefined;
  /** Reports whether an operator has drained this node. */
  readonly isDraining: () => boolean;
  readonly onChange: (isReady: boolean) => void;
}

/** Runs the health checks once a second and reports changes in readiness. */
export class Readiness implements Part {
  readonly name = "readiness";
  readonly #options: ReadinessOptions;
  #phase: "starting" | "running" | "stopping" = "starting";
  #freshMs = -Infinity;
  #isReady = false;
  /** The most recently logged summary of failing checks. */
  #told = "";
  #isStaleTold = false;
  #isReading = false;
  #cancelTimer: () => void = () => undefined;

  constructor(options: ReadinessOptions) {
    this.#options = options;
  }

  start(): Promise<void> {
    this.#phase = "running";
    this.look();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#phase = "stopping";
    this.#cancelTimer();
    this.#tell();
    return Promise.resolve();
  }

  /** The current result of every check. */
  get checks(): readonly Check[] {
    const replica = this.#options.replica();
    if (replica === undefined) {
      return [decisive("started", "the log is not open")];
    }
    const { appendBlocked, gap } = replica.facts;
    return [
      decisive("started", this.#phase === "starting" ? "not yet" : undefined),
      decisive("not_draining", this.#drainReason()),
      decisive("not_fenced", replica.fenced?.message),
      reported("disk_writable", appendBlocked || undefined),
      reported("records_complete", gap && describeGap(gap)),
      reported(
        "leader_known",
        replica.leadership.leaderId === undefined
          ? this.#leaderless()
          : undefined,
      ),
      {
        name: "caught_up",
        problem: this.#staleness(),
        isDecisive: this.#isWorseThanOthers,
      },
      decisive("certificate_valid", this.#certificateProblem()),
    ];
  }

  /** Whether this node should receive calls. */
  get isReady(): boolean {
    return isReady(this.checks);
  }

  /** Runs the checks now and schedules the next run. */
  look(): void {
    if (this.#phase !== "running") return;
    this.#cancelTimer();
    const { clock, scheduler } = this.#options.host;
    this.#cancelTimer = scheduler.after(
      toWholeSecond(clock.wallMs(), INTERVAL_MS),
      () => this.look(),
    );
    this.#tell();
    this.#read().catch((cause) => this.#options.host.fail(cause));
  }

  #tell(): void {
    this.#log();
    this.#gossip();
    if (this.isReady === this.#isReady) return;
    this.#isReady = !this.#isReady;
    this.#options.onChange(this.#isReady);
  }

  /** Logs a line when the set of failing checks or the readiness changes. */
  #log(): void {
    const { checks } = this;
    const failed = checks.filter(({ problem }) => problem !== undefined);
    const word = isReady(checks) ? WORDS.checksFail : WORDS.notReady;
    const names = failed.map(({ name }) => name).join(", ");
    const told = failed.length === 0 ? "" : `${word}: ${names}`;
    if (told === this.#told) return;
    this.#told = told;
    const { logger } = this.#options.host;
    if (failed.length === 0) return logger.info(WORDS.ready);
    const problem = failed.map(({ name, problem }) => `${name}: ${problem}`);
    logger.info(word, { problem: problem.join("; ") });
  }

  /**
   * Advertises whether this node is stale, so that other nodes can compare
   * themselves with it.
   */
  #gossip(): void {
    const isStale = this.#staleness() !== undefined;
    if (isStale === this.#isStaleTold) return;
    this.#isStaleTold = isStale;
    this.#options.tell(isStale ? { [TAG_STALE]: "1" } : {});
  }

  /**
   * Performs a linearizable read barrier to verify that this node is up to
   * date.
   */
  async #read(): Promise<void> {
    const replica = this.#options.replica();
    if (replica === undefined || this.#isReading) return;
    const freshForMs = this.#options.host.clock.monotonicMs() - this.#freshMs;
    if (freshForMs < FRESH_MS) return;
    this.#isReading = true;
    try {
      await replica.readBarrier("linearizable");
      this.#freshMs = this.#options.host.clock.monotonicMs();
      this.#tell();
    } catch (error) {
      // The failure shows up as growing staleness.
      if (!isProglogError(error)) throw error;
    } finally {
      this.#isReading = false;
    }
  }

  #leaderless(): string {
    const reason = this.#options.waitsBecause();
    return reason === undefined ? "no leader" : `in no cluster: ${reason}`;
  }

  #drainReason(): string | undefined {
    if (this.#phase === "stopping") return "the agent is stopping";
    return this.#options.isDraining()
      ? "the node is drained; run `proglog drain --end` to resume"
      : undefined;
  }

  /**
   * Whether staleness should make this node unready: either it has not caught
   * up since it started, or another live node is not stale.
   */
  get #isWorseThanOthers(): boolean {
    if (this.#freshMs === -Infinity) return true;
    const staleForMs = this.#options.host.clock.monotonicMs() - this.#freshMs;
    return staleForMs > GOSSIP_SETTLED_MS &&
      this.#options.members().some(({ name, status, tags }) =>
        name !== this.#options.nodeName && status === "alive" &&
        tags[TAG_NODE_ID] !== undefined && tags[TAG_STALE] === undefined
      );
  }

  #staleness(): string | undefined {
    const forMs = this.#options.host.clock.monotonicMs() - this.#freshMs;
    if (forMs <= STALE_MS) return undefined;
    return this.#freshMs === -Infinity
      ? "no linearizable read has succeeded yet"
      : `no linearizable read has succeeded for ${Math.round(forMs / 1_000)} s`;
  }

  #certificateProblem(): string | undefined {
    const { host, certificateEndsMs } = this.#options;
    const endsMs = certificateEndsMs();
    return endsMs === undefined || endsMs > host.clock.wallMs()
      ? undefined
      : `the certificate expired at ${new Date(endsMs).toISOString()}`;
  }
}

/** Reports whether all checks that affect readiness pass. */
export function isReady(checks: readonly Check[]): boolean {
  return checks.every(({ problem, isDecisive }) =>
    problem === undefined || !isDecisive
  );
}

function describeGap({ log, fromOffset, endOffset }: RecordGap): string {
  return `offsets ${fromOffset} to ${
    endOffset - 1
  } of log "${log}" are not on this node`;
}

function decisive(name: string, problem: string | undefined): Check {
  return { name, problem, isDecisive: true };
}

function reported(name: string, problem: string | undefined): Check {
  return { name, problem, isDecisive: false };
}
