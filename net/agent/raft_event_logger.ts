/**
 * Writes Raft events to the agent's diagnostic log. Repeated attempts at one
 * election produce a single line.
 */
import type { Configuration, NodeId } from "../../core/raft/configuration.ts";
import { getStepDownReason, type RaftEvent } from "../../core/raft/ready.ts";
import type { Logger } from "../telemetry/logger.ts";
import {
  formatLostContactReason,
  formatTransferReason,
  LOG_MESSAGES,
} from "../telemetry/log_messages.ts";
import type { BlockedElection } from "../../core/raft/blocked_election.ts";
import { explainBlockedElection } from "./cluster/forced_election.ts";

/**
 * Maximum number of (sender, reason) pairs for which ignored messages are
 * counted.
 */
const IGNORED_KEYS_MAX = 64;

/** The Raft state that log lines refer to. */
export interface RaftView {
  readonly term: number;
  readonly configuration: Configuration;
  readonly blockedElection?: BlockedElection;
}

/** Logs the events of one Raft group. */
export class RaftEventLogger {
  readonly #logger: Logger;
  /**
   * Returns the current Raft state, or undefined while the replica is opening.
   */
  readonly #getView: () => RaftView | undefined;
  #lastLeaderId: NodeId | undefined;
  /** The leader that a joining node logs as soon as it knows its name. */
  #unnamedLeaderId: NodeId | undefined;
  /** The term of the last change of leader. */
  #leaderTerm: number | undefined;
  #isCampaigning = false;
  /** Whether this node is the last leader that it has known. */
  #hasLed = false;
  /** The last explanation of a blocked election since a leader was known. */
  #blockedReason: string | undefined;
  /** The number of ignored messages, keyed by reason and sender. */
  readonly #ignoredCounts = new Map<string, number>();

  constructor(logger: Logger, getView: () => RaftView | undefined) {
    this.#logger = logger;
    this.#getView = getView;
  }

  /** Logs an event at the level that suits its kind. */
  log(event: RaftEvent): void {
    const logger = this.#logger;
    switch (event.kind) {
      case "role_changed":
        return this.#logRoleChange(event);
      case "leader_changed":
        return this.#logLeaderChange(event);
      case "stepped_down":
        this.#hasLed = true;
        return logger.warn(LOG_MESSAGES.steppedDown, {
          reason: getStepDownReason(event),
          term: this.#getView()?.term,
        });
      case "configuration_changed":
        return this.#logMembers(event.configuration);
      case "truncated":
        return logger.info(
          "truncated entries that conflict with the leader's log",
          {
            from_index: event.from,
          },
        );
      case "reset":
        return logger.warn(
          "reset the log to the leader's first entry",
          { index: event.start.index },
        );
      case "transfer_failed":
        return logger.warn("leadership transfer failed", { to: event.to });
      case "message_ignored":
        return this.#logIgnoredMessage(event.from, event.reason);
      default:
        return this.#logEntryLossOrRecovery(event);
    }
  }

  #logRoleChange(
    { role, term, forcedWithout }: RaftEvent & { kind: "role_changed" },
  ): void {
    const isCandidate = role === "pre_candidate" || role === "candidate";
    if (isCandidate && !this.#isCampaigning) {
      this.#isCampaigning = true;
      this.#logger.info(LOG_MESSAGES.campaigning, {
        term,
        reason: this.#describeCampaign(role),
      });
    }
    if (isCandidate) this.#logBlockedElection();
    const level = role === "leader" ? "info" : "debug";
    this.#logger[level]("role changed", { role, term });
    if (forcedWithout === undefined) return;
    this.#logger.warn(
      "elected with the votes of nodes that may have lost entries: acknowledged records may be missing, which the absent nodes report when they return",
      { absent: forcedWithout.map((id) => this.#getMemberName(id)).join(", ") },
    );
  }

  #logBlockedElection(): void {
    const view = this.#getView();
    const reason = view && explainBlockedElection(view);
    if (reason === undefined || reason === this.#blockedReason) return;
    this.#blockedReason = reason;
    this.#logger.warn("cannot elect a leader", { reason });
  }

  /** Returns the reason for a campaign. Only a transfer skips the pre-vote. */
  #describeCampaign(firstRole: "pre_candidate" | "candidate"): string {
    if (this.#lastLeaderId === undefined) return "no leader";
    if (this.#hasLed && firstRole === "pre_candidate") {
      return "no leader since this node stepped down";
    }
    const leader = this.#getMemberName(this.#lastLeaderId);
    return firstRole === "candidate"
      ? formatTransferReason(leader)
      : formatLostContactReason(leader);
  }

  #logLeaderChange(
    { leaderId, term }: RaftEvent & { kind: "leader_changed" },
  ): void {
    this.#leaderTerm = term;
    const view = this.#getView();
    const isJoining = view?.configuration.members.length === 0;
    this.#unnamedLeaderId = isJoining ? leaderId : undefined;
    if (leaderId === undefined) {
      return this.#logger.debug("no leader is known", { term });
    }
    this.#hasLed = false;
    this.#lastLeaderId = leaderId;
    this.#blockedReason = undefined;
    this.#isCampaigning = false;
    if (!isJoining) this.#logLeader(leaderId, this.#getMemberName(leaderId));
  }

  #logMembers(configuration: Configuration): void {
    const members = formatMembers(configuration);
    this.#logger.info(LOG_MESSAGES.membersChanged, { members });
    const leader = configuration.members.find(({ id }) =>
      id === this.#unnamedLeaderId
    );
    if (leader === undefined) return;
    this.#unnamedLeaderId = undefined;
    this.#logLeader(leader.id, leader.name);
  }

  #logLeader(id: NodeId, name: string): void {
    const fields = { leader: name, leader_id: id, term: this.#leaderTerm };
    this.#logger.info(LOG_MESSAGES.leaderChanged, fields);
  }

  #getMemberName(id: NodeId): string {
    const members = this.#getView()?.configuration.members ?? [];
    return members.find((member) => member.id === id)?.name ?? id;
  }

  #logEntryLossOrRecovery(event: RaftEvent): void {
    const logger = this.#logger;
    switch (event.kind) {
      case "forgot":
        return logger.error(
          "this node lost entries that it had acknowledged and its vote counts only in a unanimous election until it has them again; check whether its disk was restored or not synced",
          { acknowledged: event.acknowledged, last_index: event.lastIndex },
        );
      case "follower_forgot":
        return logger.error(
          "a follower lost entries that it had acknowledged; replicating them again",
          {
            node_id: event.id,
            acknowledged: event.acknowledged,
            last_index: event.lastIndex,
          },
        );
      case "caught_up":
        return logger.info("this node has caught up and votes normally again", {
          index: event.index,
        });
    }
  }

  /**
   * Logs the 1st, 10th, 100th, ... ignored message of a sender, so that no peer
   * can flood the log.
   */
  #logIgnoredMessage(from: NodeId, reason: string): void {
    const key = `${reason} ${from}`;
    if (
      !this.#ignoredCounts.has(key) &&
      this.#ignoredCounts.size >= IGNORED_KEYS_MAX
    ) {
      this.#ignoredCounts.clear();
    }
    const count = (this.#ignoredCounts.get(key) ?? 0) + 1;
    this.#ignoredCounts.set(key, count);
    if (!Number.isInteger(Math.log10(count))) return;
    // A joining node receives messages from peers before it learns that they
    // are members.
    const isExpected = reason === "unknown_member" && count === 1;
    this.#logger[isExpected ? "debug" : "warn"](
      "ignored a message from a peer",
      {
        node_id: from.slice(0, 64),
        reason,
        count,
      },
    );
  }
}

function formatMembers({ members }: Configuration): string {
  return members.map(({ name, role }) =>
    role === "voter" ? name : `${name} (learner)`
  ).join(", ");
}
