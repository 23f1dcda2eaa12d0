/**
 * Keeps the Raft membership consistent with the nodes that gossip reports. The
 * loop calls `reconcile` once a second and after each event, and applies the
 * change that it returns. Every node runs the loop to track how long members
 * have been absent, but only the leader makes changes.
 */
import { reconcile } from "../../../core/membership/reconcile.ts";
import {
  INITIAL_RECONCILE_STATE,
  withAcceptedChange,
} from "../../../core/membership/reconcile_state.ts";
import {
  type Finding,
  type PeerConnections,
  RECONCILE_CONFIG_DEFAULT,
  type ReconcileState,
} from "../../../core/membership/reconcile_types.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  type Configuration,
  type ConfigurationChange,
  findMember,
  type NodeId,
} from "../../../core/raft/configuration.ts";
import { toNodeViews } from "../../../core/membership/node_view.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import { alignDelayToSecond } from "../../../core/timing/whole_second.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Host } from "../host.ts";

/**
 * The time allowed for a starting node to open a peer link before a warning is
 * logged.
 */
const STARTUP_GRACE_MS = 10_000;
const INTERVAL_MS = 1_000;
/** How long a name conflict lasts after it was last reported. */
const CONFLICT_TTL_MS = 30_000;

/** The dependencies and settings of a `ReconcileLoop`. */
export interface ReconcileLoopOptions {
  readonly host: Host;
  readonly replica: Replica;
  readonly members: () => readonly MemberView[];
  readonly clusterId: () => string;
  readonly peers: PeerConnections;
  /** Sets the nodes whose connections are rejected, each with the reason. */
  readonly setRejected: (reasons: ReadonlyMap<NodeId, string>) => void;
  readonly failedReapMs: number | undefined;
  readonly leftGraceMs: number | undefined;
}

/** Adds, promotes and removes Raft members, one change at a time. */
export class ReconcileLoop {
  readonly #options: ReconcileLoopOptions;
  /**
   * The time at which each name conflict was last reported, keyed by node name.
   */
  readonly #conflictReportedAtMs = new Map<string, number>();
  #reconcileState: ReconcileState = INITIAL_RECONCILE_STATE;
  /**
   * The membership problems that `reconcile` currently reports, keyed by
   * message, with the time at which each first appeared and whether it has been
   * logged.
   */
  #findings = new Map<string, { sinceMs: number; isLogged: boolean }>();
  #cancelTimer: () => void = () => undefined;
  #isChangeInFlight = false;
  #isStopped = false;
  #hasLastRunFailed = false;

  constructor(options: ReconcileLoopOptions) {
    this.#options = options;
  }

  start(): void {
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  /** Records that two live nodes use this name. */
  recordConflict(name: string): void {
    this.#conflictReportedAtMs.set(
      name,
      this.#options.host.clock.monotonicMs(),
    );
  }

  /**
   * Clears a name conflict after gossip has accepted one node as the owner of
   * the name.
   */
  clearConflict(name: string): void {
    this.#conflictReportedAtMs.delete(name);
  }

  /** Reconciles immediately, after a change in gossip or Raft. */
  wake(): void {
    if (!this.#isStopped) this.#tryRun();
  }

  #schedule(): void {
    const { clock, scheduler } = this.#options.host;
    const delayMs = alignDelayToSecond(clock.wallMs(), INTERVAL_MS);
    this.#cancelTimer = scheduler.after(delayMs, () => {
      this.#tryRun();
      if (!this.#isStopped) this.#schedule();
    });
  }

  /**
   * Runs one iteration. An operational error is logged once and retried on the
   * next iteration. Any other error is a bug and stops the node.
   */
  #tryRun(): void {
    const { host } = this.#options;
    try {
      this.#run();
      this.#hasLastRunFailed = false;
    } catch (error) {
      if (!isProglogError(error)) return host.fail(error);
      if (!this.#hasLastRunFailed) {
        host.logger.warn("cannot reconcile membership, will retry", {
          error,
        });
      }
      this.#hasLastRunFailed = true;
    }
  }

  #run(): void {
    const { host, replica, members, clusterId, peers } = this.#options;
    const { failedReapMs, leftGraceMs } = this.#options;
    const { followers, ...raft } = replica.status();
    const nowMs = host.clock.monotonicMs();
    const result = reconcile({
      nodes: toNodeViews(members()),
      conflictedNames: this.#pruneConflicts(nowMs),
      clusterId: clusterId(),
      featureLevel: replica.sections.features.current,
      peers,
      raft: { ...raft, peers: followers },
      nowMs,
      state: this.#reconcileState,
      config: {
        ...RECONCILE_CONFIG_DEFAULT,
        ...(failedReapMs === undefined
          ? {}
          : { failedMemberTimeoutMs: failedReapMs }),
        ...(leftGraceMs === undefined
          ? {}
          : { leaveGracePeriodMs: leftGraceMs }),
      },
    });
    this.#reconcileState = result.state;
    this.#logFindings(result.findings, nowMs);
    this.#options.setRejected(collectRejections(result.findings));
    if (result.change === undefined || this.#isChangeInFlight) return;
    // Wait for the cluster ID, without which a new member could not determine
    // which cluster it has joined.
    if (clusterId() === "") return;
    this.#isChangeInFlight = true;
    host.logger.info("changing the members", { reason: result.reason });
    const { change } = result;
    replica.changeMembership(change).then((outcome) => {
      if (outcome.ok) {
        this.#reconcileState = withAcceptedChange(
          this.#reconcileState,
          change,
          nowMs,
        );
        if (removesAbsentMember(change, raft.configuration, members())) {
          host.events.countAbsentMemberRemoval();
        }
      } else {
        host.logger.warn("membership change failed", {
          reason: outcome.reason,
        });
      }
    }, (error) => host.logger.warn("membership change failed", { error }))
      .finally(() => this.#isChangeInFlight = false);
  }

  #pruneConflicts(nowMs: number): Set<string> {
    for (const [name, atMs] of this.#conflictReportedAtMs) {
      if (nowMs - atMs > CONFLICT_TTL_MS) {
        this.#conflictReportedAtMs.delete(name);
      }
    }
    return new Set(this.#conflictReportedAtMs.keys());
  }

  /** Logs each finding once for as long as it persists. */
  #logFindings(findings: readonly Finding[], nowMs: number): void {
    const previousFindings = this.#findings;
    this.#findings = new Map();
    for (const { text, kind, node } of findings) {
      const findingState = previousFindings.get(text) ??
        { sinceMs: nowMs, isLogged: false };
      this.#findings.set(text, findingState);
      // Gossip discovers a starting node before that node has connected.
      const graceMs = kind === "not_authenticated" ? STARTUP_GRACE_MS : 0;
      if (findingState.isLogged || nowMs - findingState.sinceMs < graceMs) {
        continue;
      }
      findingState.isLogged = true;
      this.#options.host.logger.warn(text, { finding: kind, member: node });
    }
  }
}

function collectRejections(findings: readonly Finding[]): Map<NodeId, string> {
  return new Map(
    findings.flatMap(({ rejectedId, text }) =>
      rejectedId === undefined ? [] : [[rejectedId, text]]
    ),
  );
}

/**
 * Reports whether a change removes a member whose name no live node has taken
 * over, so that the cluster shrinks.
 */
function removesAbsentMember(
  change: ConfigurationChange,
  configuration: Configuration,
  members: readonly MemberView[],
): boolean {
  if (change.kind !== "remove") return false;
  const removed = findMember(configuration, change.id);
  return !members.some(({ name, status }) =>
    name === removed?.name && status === "alive"
  );
}
