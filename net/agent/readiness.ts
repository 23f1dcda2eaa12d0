/**
 * Runs the health checks that decide whether this node should receive calls.
 * The HTTP health endpoints and the gRPC health service report the result. This
 * subsystem starts last and stops first.
 *
 * A failure that can affect all nodes at once, such as a full disk or a lost
 * quorum, does not make a node unready: the load balancer would then have no
 * node left for reads and trims. A node that has just started is unready until
 * it has caught up, so that a rolling update waits for it. So is a node whose
 * access rules have expired, because it serves no reads either.
 */
import { TAG_NODE_ID } from "../../core/membership/node_view.ts";
import { isProglogError } from "../../core/errors.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { alignDelayToSecond } from "../../core/timing/whole_second.ts";
import type { RecordGap } from "../../core/replica/health/missing_records.ts";
import type { Replica } from "../../core/replica/replica.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../core/cluster/logs/log_descriptions.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import { describeExpiry } from "./certificate_expiries.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import { TAG_CERTIFICATE, TAG_DRAINED } from "./unfit_leader.ts";
import type { AccessAge } from "../service/access/access_age.ts";

/** Interval between runs of the checks. */
const CHECK_INTERVAL_MS = 1_000;
/**
 * Minimum time between probes. A probe is a linearizable read, which contacts a
 * majority of the nodes, so only every other run makes one.
 */
const PROBE_INTERVAL_MS = 1_500;
/** The node is stale if no probe read has succeeded for this long. */
const STALE_THRESHOLD_MS = 3_000;
/** The time that gossip can take to detect failed nodes. */
const FAILURE_DETECTION_MS = 20_000;
/** The time that a normal start may take to find the leader and catch up. */
const START_GRACE_MS = 3_000;
/**
 * The time for gossip to report which nodes have an expired certificate. Nodes often share
 * the time of expiry, and a transfer to another such node would only disturb clients.
 */
const EXPIRY_GOSSIP_MS = 3_000;
/** The checks that fail for a moment during a normal start. */
const START_CHECKS: readonly string[] = [
  "leader_known",
  "caught_up",
  "access_current",
];
/** The gossip tag that a node sets while it is stale. */
export const TAG_STALE = "stale";
/** The gossip tag of a node that has applied a change of access. */
export const TAG_ACCESS = "access";

/** The result of one health check. */
export interface Check {
  /** The name of the check, such as "leader_known". */
  readonly name: string;
  /** The reason for the failure, or undefined if the check passes. */
  readonly problem: string | undefined;
  /** Whether a failure of this check makes the node unready. */
  readonly affectsReadiness: boolean;
}

/** The subset of `Replica` that the checks use. */
export type CheckedReplica =
  & Pick<Replica, "fencedError" | "isLeader" | "readBarrier">
  & {
    readonly leadership: Pick<Replica["leadership"], "leaderId">;
    readonly stats: Pick<Replica["stats"], "appendBlocked" | "gap">;
    readonly sections: TopicCatalog;
  };

/** The dependencies of `Readiness`. */
export interface ReadinessOptions {
  readonly host: Pick<Host, "clock" | "scheduler" | "logger" | "fail">;
  readonly nodeName: string;
  readonly replica: () => CheckedReplica | undefined;
  /** Returns the age of the node's access rules, which each probe renews. */
  readonly accessAge?: () => AccessAge | undefined;
  /** Returns the reason why this node is not in a cluster yet, if any. */
  readonly waitReason: () => string | undefined;
  /** Returns the nodes known to gossip. */
  readonly members: () => readonly MemberView[];
  /** Advertises through gossip whether this node is stale. */
  readonly advertise: (tags: Tags) => void;
  /**
   * Returns the earliest expiry time of the node's certificates and their CAs, or
   * undefined without TLS.
   */
  readonly certificateExpiryMs: () => number | undefined;
  /** Returns the reason why a certificate file is unusable, if one is. */
  readonly certificateProblem: () => string | undefined;
  /** Called at each run of the checks, from shortly after a certificate has expired. */
  readonly onCertificateExpired: () => void;
  /** Reports whether an operator has drained this node. */
  readonly isDraining: () => boolean;
  readonly onChange: (isReady: boolean) => void;
  /**
   * Called for each failed probe of a stale follower. It hears its leader, but may
   * have a full disk or be unable to respond.
   */
  readonly onFallingBehind: () => void;
}

/** Runs the health checks once a second and reports changes in readiness. */
export class Readiness implements Part {
  readonly name = "readiness";
  readonly #options: ReadinessOptions;
  #phase: "starting" | "running" | "stopping" = "starting";
  /** The time of the last successful probe. */
  #lastProbeSuccessAtMs = -Infinity;
  #publishedIsReady = false;
  #startedAtMs = 0;
  /** The most recently logged summary of failing checks, if any. */
  #loggedSummary: string | undefined;
  /** The names of the tags that were last advertised. */
  #advertisedNames = "";
  #isProbing = false;
  #cancelTimer: () => void = () => undefined;

  constructor(options: ReadinessOptions) {
    this.#options = options;
  }

  start(): Promise<void> {
    this.#phase = "running";
    this.#startedAtMs = this.#options.host.clock.monotonicMs();
    this.update();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#phase = "stopping";
    this.#cancelTimer();
    this.#publish();
    return Promise.resolve();
  }

  /** The current result of every check. */
  get checks(): readonly Check[] {
    const replica = this.#options.replica();
    if (replica === undefined) {
      return [requiredCheck("started", "the log is not open")];
    }
    const { appendBlocked, gap } = replica.stats;
    const age = this.#options.accessAge?.();
    const fileProblem = this.#options.certificateProblem();
    return [
      requiredCheck(
        "started",
        this.#phase === "starting" ? "not yet" : undefined,
      ),
      requiredCheck("not_draining", this.#describeDrain()),
      requiredCheck("not_fenced", replica.fencedError?.message),
      advisoryCheck("disk_writable", appendBlocked || undefined),
      advisoryCheck(
        "records_complete",
        gap && describeGap(replica.sections, gap),
      ),
      advisoryCheck(
        "leader_known",
        replica.leadership.leaderId === undefined
          ? this.#describeMissingLeader()
          : undefined,
      ),
      {
        name: "caught_up",
        problem: this.#describeStaleness(),
        affectsReadiness: this.#doesStalenessAffectReadiness,
      },
      requiredCheck("certificate_valid", this.#describeExpiry()),
      ...fileProblem === undefined
        ? []
        : [advisoryCheck("certificate_usable", fileProblem)],
      ...age?.isInUse ? [requiredCheck("access_current", age.problem)] : [],
    ];
  }

  /** Whether this node should receive calls. */
  get isReady(): boolean {
    return isReady(this.checks);
  }

  /** Whether this node is ready, has caught up with its leader, and has all records. */
  get isInSync(): boolean {
    return this.isReady && this.#describeStaleness() === undefined &&
      this.#options.replica()?.stats.gap === undefined;
  }

  /** Runs the checks now and schedules the next run. */
  update(): void {
    if (this.#phase !== "running") return;
    this.#cancelTimer();
    const { clock, scheduler } = this.#options.host;
    this.#cancelTimer = scheduler.after(
      alignDelayToSecond(clock.wallMs(), CHECK_INTERVAL_MS),
      () => this.update(),
    );
    this.#publish();
    const expiryMs = this.#options.certificateExpiryMs() ?? Infinity;
    if (clock.wallMs() >= expiryMs + EXPIRY_GOSSIP_MS) {
      this.#options.onCertificateExpired();
    }
    this.#probe().catch((cause) => this.#options.host.fail(cause));
  }

  #publish(): void {
    this.#logChanges();
    this.#advertiseTags();
    if (this.isReady === this.#publishedIsReady) return;
    this.#publishedIsReady = !this.#publishedIsReady;
    this.#options.onChange(this.#publishedIsReady);
  }

  /** Logs a line when the set of failing checks or the readiness changes. */
  #logChanges(): void {
    const { checks } = this;
    const failedChecks = checks.filter(({ problem }) => problem !== undefined);
    if (this.#isStartingNormally(failedChecks)) return;
    const message = isReady(checks)
      ? LOG_MESSAGES.checksFailing
      : LOG_MESSAGES.notReady;
    const names = failedChecks.map(({ name }) => name).join(", ");
    const summary = failedChecks.length === 0 ? "" : `${message}: ${names}`;
    if (summary === this.#loggedSummary) return;
    this.#loggedSummary = summary;
    const { logger } = this.#options.host;
    if (failedChecks.length === 0) return logger.info(LOG_MESSAGES.ready);
    const problem = failedChecks.map(({ name, problem }) =>
      `${name}: ${problem}`
    );
    logger.info(message, { problem: problem.join("; ") });
  }

  /** Reports whether checks fail only because the node has just started. */
  #isStartingNormally(failedChecks: readonly Check[]): boolean {
    const elapsedMs = this.#options.host.clock.monotonicMs() -
      this.#startedAtMs;
    return this.#loggedSummary === undefined && elapsedMs < START_GRACE_MS &&
      failedChecks.length > 0 &&
      failedChecks.every(({ name }) => START_CHECKS.includes(name));
  }

  /**
   * Advertises whether this node is stale, is drained or has an expired certificate, so
   * that other nodes can compare themselves with it, and whether it stores access, which
   * a new node must know.
   */
  #advertiseTags(): void {
    const isStale = this.#describeStaleness() !== undefined;
    const hasAccess = this.#options.accessAge?.()?.hasRules ?? false;
    const tags = {
      ...(isStale && { [TAG_STALE]: "1" }),
      ...(this.#options.isDraining() && { [TAG_DRAINED]: "1" }),
      ...(hasAccess && { [TAG_ACCESS]: "1" }),
      ...(this.#describeExpiry() !== undefined &&
        { [TAG_CERTIFICATE]: "expired" }),
    };
    const names = Object.keys(tags).join();
    if (names === this.#advertisedNames) return;
    this.#advertisedNames = names;
    this.#options.advertise(tags);
  }

  /**
   * Performs a linearizable read barrier to verify that this node is up to
   * date.
   */
  async #probe(): Promise<void> {
    const replica = this.#options.replica();
    if (replica === undefined || this.#isProbing) return;
    const sinceProbeMs = this.#options.host.clock.monotonicMs() -
      this.#lastProbeSuccessAtMs;
    if (sinceProbeMs < PROBE_INTERVAL_MS) return;
    this.#isProbing = true;
    try {
      await (this.#options.accessAge?.()?.probe() ??
        replica.readBarrier("linearizable"));
      this.#lastProbeSuccessAtMs = this.#options.host.clock.monotonicMs();
      this.#publish();
    } catch (error) {
      // The failure shows up as growing staleness.
      if (!isProglogError(error)) throw error;
      const isFollower = replica.leadership.leaderId !== undefined &&
        !replica.isLeader;
      if (isFollower && this.#describeStaleness() !== undefined) {
        this.#options.onFallingBehind();
      }
    } finally {
      this.#isProbing = false;
    }
  }

  #describeMissingLeader(): string {
    const reason = this.#options.waitReason();
    return reason === undefined ? "no leader" : `in no cluster: ${reason}`;
  }

  #describeDrain(): string | undefined {
    if (this.#phase === "stopping") return "the agent is stopping";
    return this.#options.isDraining()
      ? `the node is drained; run \`proglog cluster drain ${this.#options.nodeName} --end\` to resume`
      : undefined;
  }

  /**
   * Whether staleness should make this node unready: either it has not caught
   * up since it started, or it has been stale for longer than
   * `FAILURE_DETECTION_MS` while another live node is not.
   */
  get #doesStalenessAffectReadiness(): boolean {
    if (this.#lastProbeSuccessAtMs === -Infinity) return true;
    const staleForMs = this.#options.host.clock.monotonicMs() -
      this.#lastProbeSuccessAtMs;
    return staleForMs > FAILURE_DETECTION_MS &&
      this.#options.members().some(({ name, status, tags }) =>
        name !== this.#options.nodeName && status === "alive" &&
        tags[TAG_NODE_ID] !== undefined && tags[TAG_STALE] === undefined
      );
  }

  #describeStaleness(): string | undefined {
    const sinceProbeMs = this.#options.host.clock.monotonicMs() -
      this.#lastProbeSuccessAtMs;
    if (sinceProbeMs <= STALE_THRESHOLD_MS) return undefined;
    return this.#lastProbeSuccessAtMs === -Infinity
      ? "no linearizable read has succeeded yet"
      : `no linearizable read has succeeded for ${
        Math.round(sinceProbeMs / 1_000)
      } s`;
  }

  #describeExpiry(): string | undefined {
    const { host, certificateExpiryMs } = this.#options;
    return describeExpiry(certificateExpiryMs(), host.clock.wallMs());
  }
}

/** Reports whether all checks that affect readiness pass. */
export function isReady(checks: readonly Check[]): boolean {
  return checks.every(({ problem, affectsReadiness }) =>
    problem === undefined || !affectsReadiness
  );
}

function describeGap(
  catalog: TopicCatalog,
  { log, fromOffset, endOffset }: RecordGap,
): string {
  return `offsets ${fromOffset} to ${endOffset - 1} of ${
    describeLog(catalog, log)
  } are not on this node`;
}

function requiredCheck(name: string, problem: string | undefined): Check {
  return { name, problem, affectsReadiness: true };
}

function advisoryCheck(name: string, problem: string | undefined): Check {
  return { name, problem, affectsReadiness: false };
}
