/**
 * Serves the classic members of a group of the consumer protocol, during a migration.
 * Three classic requests take the place of one ConsumerGroupHeartbeat: Heartbeat tells
 * the member to join, JoinGroup reconciles it and returns its epoch as the generation
 * ID, and SyncGroup returns its assignment. The invariants of machine.ts apply.
 */
import { COORDINATOR_LEADER_ID } from "../../cluster/groups/generation_changes.ts";
import type { Random } from "../../env.ts";
import { CONSUMER_PROTOCOL, encodeAssignment } from "../consumer_protocol.ts";
import type { RequestContext } from "../group_machine.ts";
import {
  PROTOCOLS_MAX,
  SESSION_TIMEOUT_MAX_MS,
  SESSION_TIMEOUT_MIN_MS,
} from "../limits.ts";
import { createMemberId } from "../members.ts";
import type {
  GroupError,
  JoinRequest,
  JoinResponse,
  MemberClaim,
  Rejected,
  SyncRequest,
  SyncResponse,
} from "../types.ts";
import { isLatestEpoch } from "./fencing.ts";
import type { Consumer, ConsumerGroup } from "./group.ts";
import { type ConsumerSettings, isClassic } from "./member_record.ts";
import {
  admitMember,
  extendSession,
  startRebalanceTimeout,
} from "./membership.ts";
import { findCommonProtocol, parseClassicSettings } from "./migration.ts";
import { createOwnershipTest, groupByTopic } from "./partitions.ts";
import { rejection, type RequestBatcher } from "./request_batcher.ts";
import type { ConsumerTiming } from "./types.ts";

/** The dependencies of `ClassicRequests`. */
export interface ClassicRequestsParts {
  readonly group: ConsumerGroup;
  readonly batcher: RequestBatcher;
  readonly random: Random;
  readonly getTiming: () => ConsumerTiming;
}

/** The handlers of the classic requests of one group. */
export class ClassicRequests {
  readonly #group: ConsumerGroup;
  readonly #batcher: RequestBatcher;
  readonly #random: Random;
  readonly #getTiming: () => ConsumerTiming;

  constructor({ group, batcher, random, getTiming }: ClassicRequestsParts) {
    this.#group = group;
    this.#batcher = batcher;
    this.#random = random;
    this.#getTiming = getTiming;
  }

  /** Handles JoinGroup, which reconciles a classic member. No member is the leader. */
  join(
    request: JoinRequest,
    context: RequestContext,
    respond: (response: JoinResponse) => void,
  ): void {
    const rejected = this.#serveJoin(request, context, respond);
    if (rejected !== undefined) respond(rejected);
    this.#batcher.advance(context.nowMs);
  }

  /** Handles SyncGroup, which returns the assignment from the member's last join. */
  sync(
    request: SyncRequest,
    nowMs: number,
    respond: (response: SyncResponse) => void,
  ): void {
    const member = this.#batcher.checkRoom() ?? this.#verifyMember(request);
    if (typeof member === "string") respond(rejection(member));
    else {
      this.#batcher.enqueue({
        member,
        accept: () => respond(this.#finishSync(request)),
        reject: respond,
      });
    }
    this.#batcher.advance(nowMs);
  }

  /** Handles Heartbeat, and tells a classic member to join if it can reconcile. */
  heartbeat(claim: MemberClaim, nowMs: number): GroupError | undefined {
    const member = this.#verifyMember(claim);
    if (typeof member === "string") return member;
    extendSession(member, this.#getTiming, nowMs);
    this.#group.checkTopics(member);
    this.#batcher.advance(nowMs);
    if (!this.#group.canAdvance(member)) return undefined;
    startRebalanceTimeout(member, nowMs);
    return "rebalance_in_progress";
  }

  /** Admits the member and queues its request, or returns the rejection. */
  #serveJoin(
    request: JoinRequest,
    context: RequestContext,
    respond: (response: JoinResponse) => void,
  ): Rejected | undefined {
    const { instanceId, subject = "", mayConsume = () => true } = request;
    const parsed = parseClassicSettings(request);
    if (parsed === undefined) return rejection("inconsistent_protocol");
    const error = this.#batcher.checkRoom() ??
      this.#checkJoin(request, parsed.settings);
    if (error !== undefined) return rejection(error);
    const memberId = request.memberId || createMemberId(request, this.#random);
    if (parsed.owned.some(({ partitions }) => partitions.length > 0)) {
      // A removed member must give up its partitions. A new one gets its ID directly.
      const isRemoved = request.memberId !== "" && !this.#group.get(memberId);
      if (isRemoved) return rejection("unknown_member");
    } else if (
      request.memberId === "" && request.requiresMemberId &&
      instanceId === undefined
    ) {
      return { ...rejection("member_id_required"), memberId };
    }
    const topics = parsed.settings.topics.filter(mayConsume);
    const member = admitMember(this.#group, {
      memberId,
      instanceId,
      settings: { ...parsed.settings, subject, topics },
      freeBytes: context.freeBytes,
    });
    if (typeof member === "string") return rejection(member);
    const owns = createOwnershipTest(parsed.owned);
    this.#batcher.enqueue({
      member,
      reconcile: () =>
        this.#group.reconcile(member, owns, member.progress.epoch),
      accept: (nowMs) => {
        this.#group.assertProgressStored(member);
        member.isEpochSent = true;
        // The member gets a new rebalance timeout for its SyncGroup.
        member.rebalanceEndsAtMs = Infinity;
        startRebalanceTimeout(member, nowMs);
        respond({
          ok: true,
          memberId,
          generationId: member.progress.epoch,
          protocolType: CONSUMER_PROTOCOL,
          protocolName: parsed.settings.protocolNames[0]!,
          leaderId: "",
          skipsAssignment: false,
          members: [],
        });
      },
      reject: respond,
    });
    return undefined;
  }

  /** Returns the reason why the timeout, ID or protocols of a join are invalid, if any. */
  #checkJoin(
    request: JoinRequest,
    settings: ConsumerSettings,
  ): GroupError | undefined {
    const { memberId, instanceId, sessionTimeoutMs } = request;
    if (
      sessionTimeoutMs < SESSION_TIMEOUT_MIN_MS ||
      sessionTimeoutMs > SESSION_TIMEOUT_MAX_MS
    ) {
      return "invalid_session_timeout";
    }
    // The member could lead the group after a downgrade, and must not have this ID.
    if (memberId === COORDINATOR_LEADER_ID) return "unknown_member";
    const member = instanceId !== undefined && memberId !== ""
      ? this.#group.identify(request)
      : this.#group.getStatic(instanceId) ?? this.#group.get(memberId);
    if (typeof member === "string") return member;
    const others = [...this.#group.values()].filter((other) =>
      other !== member
    );
    const isConsistent = request.protocolType === CONSUMER_PROTOCOL &&
      request.protocols.length <= PROTOCOLS_MAX &&
      findCommonProtocol(settings, others) !== undefined;
    return isConsistent ? undefined : "inconsistent_protocol";
  }

  #finishSync(request: SyncRequest): SyncResponse {
    const member = this.#verifyMember(request);
    if (typeof member === "string") return rejection(member);
    const { protocolNames } = member.settings;
    const {
      protocolType = CONSUMER_PROTOCOL,
      protocolName = protocolNames[0]!,
    } = request;
    if (
      protocolType !== CONSUMER_PROTOCOL ||
      !protocolNames.includes(protocolName)
    ) {
      return rejection("inconsistent_protocol");
    }
    this.#group.assertProgressStored(member);
    const { epoch, assigned, revoking } = member.progress;
    // A member that is behind must join again, unless it has partitions to give up first.
    if (epoch < this.#group.epoch && revoking.size === 0) {
      return rejection("rebalance_in_progress");
    }
    member.rebalanceEndsAtMs = Infinity;
    const assignment = encodeAssignment(groupByTopic(assigned.values()));
    return { ok: true, protocolType, protocolName, assignment };
  }

  /** Returns the classic member that a request names, if it has the current epoch. */
  #verifyMember(claim: MemberClaim): Consumer | GroupError {
    const member = this.#group.identify(claim);
    if (typeof member === "string") return member;
    if (!isClassic(member)) return "unknown_member";
    if (claim.generationId === member.progress.epoch) return member;
    return isLatestEpoch(member, claim.generationId)
      ? "rebalance_in_progress"
      : "illegal_generation";
  }
}
