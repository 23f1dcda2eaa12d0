/**
 * Whether this node should get calls, and what fails here. Probes ask
 * (http_part.ts), gRPC health follows. Starts last of all parts and stops first.
 *
 * A balancer can only choose between nodes. A failure that all nodes can have at
 * once (a full disk, a lost quorum) therefore takes none of them out of service:
 * reads and trims would end with them. A node that has just started is held back
 * until it has caught up, so that a rolling update waits for it.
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

/** How often the node tries a read and updates gRPC health. */
const INTERVAL_MS = 1_000;
/** A read asks a majority: one of two looks does without. */
const FRESH_MS = 1_500;
/** After the last read that was fresh. */
const STALE_MS = 3_000;
/** Gossip can take this long to see which other nodes are down. */
const GOSSIP_SETTLED_MS = 20_000;
const TAG_STALE = "stale";

export interface Check {
  /** "leader_known" */
  readonly name: string;
  /** Why it fails; undefined when it does not. */
  readonly problem: string | undefined;
  /** Whether calls should go to other nodes because it fails. */
  readonly isDecisive: boolean;
}

/** What readiness needs of a replica. */
export type CheckedReplica =
  & Pick<Replica, "fenced" | "readBarrier">
  & {
    readonly leadership: Pick<Replica["leadership"], "leaderId">;
    readonly facts: Pick<Replica["facts"], "appendBlocked" | "gap">;
  };

export interface ReadinessOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  readonly nodeName: string;
  readonly replica: () => CheckedReplica | undefined;
  /** Why this node is in no cluster yet, as a clause. */
  readonly waitsBecause: () => string | undefined;
  /** As gossip knows them. */
  readonly members: () => readonly MemberView[];
  /** Has gossip tell the other nodes. */
  readonly tell: (tags: Tags) => void;
  /** Undefined without TLS. */
  readonly certificateEndsMs: () => number | undefined;
  /** By an operator's word. */
  readonly isDraining: () => boolean;
  readonly onChange: (isReady: boolean) => void;
}

export class Readiness implements Part {
  readonly name = "readiness";
  readonly #options: ReadinessOptions;
  #phase: "starting" | "running" | "stopping" = "starting";
  #freshMs = -Infinity;
  #isReady = false;
  /** What was logged last of the checks that fail. */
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

  get isReady(): boolean {
    return isReady(this.checks);
  }

  /** Something has changed, or time has passed. */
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

  /** Once for each set of checks that fail, and when calls come or go by it. */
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

  /** Others compare themselves with this node. */
  #gossip(): void {
    const isStale = this.#staleness() !== undefined;
    if (isStale === this.#isStaleTold) return;
    this.#isStaleTold = isStale;
    this.#options.tell(isStale ? { [TAG_STALE]: "1" } : {});
  }

  /** As a client that wants to see all that was acknowledged. */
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
      // The time since the last fresh read says it.
      if (!isProglogError(error)) throw error;
    } finally {
      this.#isReading = false;
    }
  }

  #leaderless(): string {
    const reason = this.#options.waitsBecause();
    return reason === undefined ? "nobody leads" : `in no cluster: ${reason}`;
  }

  #drainReason(): string | undefined {
    if (this.#phase === "stopping") return "the agent stops";
    return this.#options.isDraining()
      ? "it was drained; `proglog drain --end` ends that"
      : undefined;
  }

  /**
   * Where reads here are not fresh: it has not caught up since its start, or a
   * living node has none of this trouble.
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
      ? "no read here was fresh yet"
      : `no read here was fresh for ${Math.round(forMs / 1_000)} s`;
  }

  #certificateProblem(): string | undefined {
    const { host, certificateEndsMs } = this.#options;
    const endsMs = certificateEndsMs();
    return endsMs === undefined || endsMs > host.clock.wallMs()
      ? undefined
      : `it ended at ${new Date(endsMs).toISOString()}`;
  }
}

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
