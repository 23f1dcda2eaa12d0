/**
 * The members, epochs and assignments of one group of the consumer protocol.
 * machine.ts decides when they change, and when members learn of it.
 *
 * A change of the members, subscriptions or topics increments the group epoch, for
 * which the assignor computes a target for every member. Each member then reconciles
 * on its own: it revokes what its target lacks, advances to that epoch, and receives
 * each partition of its target once no other member holds it.
 *
 * Every change belongs to a revision, which is the number of the next store. A store
 * contains all revisions since the last confirmed one, so one comparison (`isStored`)
 * tells whether a change is safe from a failover:
 *
 *   revision 6          revision 7         revision 8             revision 9
 *   confirmed           its store failed   in flight, with 7      being made
 *   #storedRevision                                               #revision
 *
 * Invariants:
 * 1. No partition is assigned while another member holds it.
 * 2. Growth outside the group fails no member. At the size limit, members keep the
 *    topics and partitions that the group has, and the new ones stay unassigned.
 * 3. In every stored state, each borrower of topic lists has exactly one holder.
 */
import { assert } from "../../assert.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import type { StoredMember } from "../../cluster/groups/consumer_group_types.ts";
import {
  COORDINATOR_LEADER_ID,
  type GenerationChange,
} from "../../cluster/groups/generation_changes.ts";
import { GENERATION_BYTES_MAX } from "../../limits.ts";
import { ASSIGNOR_NAMES, type AssignorName } from "../assignors/assign.ts";
import { CONSUMER_PROTOCOL } from "../consumer_protocol.ts";
import {
  CLASSIC_GROUP_BYTES_MAX,
  MEMBER_OVERHEAD_BYTES,
  MEMBERS_MAX,
} from "../limits.ts";
import { identifyMember } from "../members.ts";
import type {
  GroupDescription,
  GroupError,
  GroupState,
  MemberIdentity,
} from "../types.ts";
import {
  assignmentBytes,
  leavesReserve,
  measureMember,
  type MemberSize,
  narrowSettings,
  sumSizes,
} from "./capacity.ts";
import {
  type ConsumerSettings,
  encodeProgress,
  encodeSettings,
  equalNames,
  isClassic,
  listHeld,
  type MemberRecord,
  NO_PROGRESS,
  NO_SETTINGS,
  type Progress,
  toStoredMember,
} from "./member_record.ts";
import {
  contains,
  equalPartitions,
  groupByTopic,
  NO_PARTITIONS,
  type OwnershipTest,
  type Partition,
  partitionKey,
  resolvePartitions,
  subtract,
  toPartitionSet,
} from "./partitions.ts";
import { TargetPlanner } from "./target_planner.ts";
import {
  type RefreshedTopics,
  STATIC_LEAVE_EPOCH,
  type TopicFinder,
  type TopicInfo,
} from "./types.ts";

/** A member with the state that only the current coordinator has. */
export interface Consumer extends MemberRecord {
  /** The revisions in which the member was added and last changed. */
  readonly revisions: {
    /** The member's join. If its store fails, the member is removed again. */
    readonly added: number;
    /** The last change of `settings`. Until it is stored, a patch has the whole member. */
    settings: number;
    /** The last change of `progress`. Until it is stored, no response may reveal it. */
    progress: number;
    /**
     * The last change that came from a request, which the client sends only once.
     * Until it is stored, a heartbeat fails if its store does.
     */
    request: number;
  };
  /** The cached encodings of `settings` and `progress`. */
  metadata: Uint8Array | undefined;
  assignment: Uint8Array | undefined;
  size: MemberSize;
  /** Whether `fit` has omitted some topics of the member's last request. */
  isNarrowed: boolean;
  /** Whether this coordinator has sent the current epoch. */
  isEpochSent: boolean;
  /** Whether this coordinator has sent the current assignment. */
  isAssignmentSent: boolean;
  /** The number of requests without a response. Timeouts apply only if it is 0. */
  waitingCount: number;
  sessionEndsAtMs: number;
  /** The time by which the member must revoke partitions, or else join or sync. */
  rebalanceEndsAtMs: number;
}

/** The state from which a group continues. */
export interface InitialGroup {
  readonly epoch: number;
  readonly members: readonly MemberRecord[];
  /** Whether the store holds this state. Otherwise the first store replaces the generation. */
  readonly isStored: boolean;
}

/** The facts about the cluster that a group needs. */
export interface GroupHost {
  readonly findTopic: TopicFinder;
}

/** The epoch of a new group. Epoch 0 identifies a client that is joining. */
const FIRST_EPOCH = 1;
/** The size that is charged for each partition of an assignment or a target. */
const PARTITION_BYTES = 32;
/** The size from which topic lists are stored once. */
const SHARED_LIST_BYTES_MIN = 256;

/** The state of a group. */
export class ConsumerGroup {
  readonly #host: GroupHost;
  readonly #members = new Map<string, Consumer>();
  readonly #staticMembers = new Map<string, Consumer>();
  /** The number of members that hold each partition. Only a classic group leaves several. */
  readonly #holderCounts = new Map<number, number>();
  /** The revisions of the removals that are not known to be stored, by member ID. */
  readonly #removals = new Map<string, number>();
  /** The subscribed topics as of the last assignment. */
  #topics: ReadonlyMap<string, TopicInfo>;
  readonly #planner: TargetPlanner;
  #nextListId = 0;
  #epoch: number;
  #assignmentEpoch: number;
  /** The revision of the changes that are made now. The initial state has revision 0. */
  #revision = 0;
  /** The last revision that has a change. */
  #changedRevision = 0;
  /** The last revision that needs a whole generation instead of a patch. */
  #baseRevision = 0;
  /** The last revision that is known to be stored, or -1. */
  #storedRevision: number;

  constructor(
    { epoch, members, isStored }: InitialGroup,
    host: GroupHost,
  ) {
    this.#host = host;
    this.#epoch = this.#assignmentEpoch = Math.max(epoch, FIRST_EPOCH);
    this.#storedRevision = isStored ? 0 : -1;
    for (const record of members) {
      this.#insert(record);
      const { id = -1 } = record.sharing ?? {};
      this.#nextListId = Math.max(this.#nextListId, id + 1);
    }
    this.#planner = new TargetPlanner(members);
    this.#revision = 1;
    this.#topics = this.#findTopics();
    if (!this.#areTargetsComplete()) this.#incrementEpoch();
  }

  get size(): number {
    return this.#members.size;
  }

  get epoch(): number {
    return this.#epoch;
  }

  /** Whether the size limit leaves some topics or partitions without a consumer. */
  get isAtLimit(): boolean {
    return this.#planner.isPartial ||
      this.values().some(({ isNarrowed }) => isNarrowed);
  }

  /** The approximate memory use. */
  get sizeBytes(): number {
    const targetCount = this.values().reduce(
      (sum, { progress }) => sum + progress.target.size,
      0,
    );
    return this.#measure() + this.#removals.size * MEMBER_OVERHEAD_BYTES +
      (targetCount + this.#holderCounts.size) * PARTITION_BYTES;
  }

  /** Whether a classic group could hold the members, which share no lists there. */
  get fitsClassicGroup(): boolean {
    return sumSizes(this.#sizes(), { sharesLists: false }) <=
      CLASSIC_GROUP_BYTES_MAX;
  }

  /** Whether some change is not known to be stored. */
  get hasChanges(): boolean {
    return !this.isStored(this.#changedRevision);
  }

  /**
   * Returns the settings that a member can have within the limits, or the reason why
   * there are none. `previous` is the member or its predecessor, and `freeBytes` is
   * the growth that the coordinator allows.
   *
   * A subscription that does not fit is narrowed to the topics that the member, or
   * for a new member the group, already has. This includes subscriptions by name,
   * because some clients resolve their patterns themselves.
   */
  fit(
    record: Omit<MemberRecord, "progress">,
    limits: { previous: Consumer | undefined; freeBytes: number },
  ): ConsumerSettings | GroupError {
    const error = this.#checkGrowth(record, limits);
    if (error === undefined) return record.settings;
    const known = limits.previous?.settings;
    const topics = known?.topics ?? [...this.#topics.keys()];
    const { topicNames } = record.settings;
    const withoutNewMatches = narrowSettings(record.settings, {
      topicNames,
      topics: [...topics, ...topicNames],
    });
    const withoutNewTopics = narrowSettings(record.settings, {
      topicNames: known?.topicNames ?? topics,
      topics,
    });
    // Even a shorter list can be too large, while other members share the old one.
    const withoutTopics = { ...withoutNewTopics, topics: [] };
    // A subscription that would be left empty fails, unless the group already has it.
    const hasPeer = this.values().some(({ settings }) =>
      equalSubscriptions(settings, record.settings)
    );
    const fitting = [withoutNewMatches, withoutNewTopics, withoutTopics].find((
      settings,
    ) =>
      (hasPeer || settings.topics.length > 0) &&
      this.#checkGrowth({ ...record, settings }, limits) === undefined
    );
    const isRunning = known && equalRequestedSettings(known, withoutTopics);
    return fitting ?? (isRunning ? withoutTopics : error);
  }

  /** Reports whether the changes of a revision are known to be stored. */
  isStored(revision: number): boolean {
    return revision <= this.#storedRevision;
  }

  /** Asserts that a response may reveal a member's epoch and assignment. */
  assertProgressStored({ revisions }: Consumer): void {
    assert(this.isStored(revisions.progress), "Cannot send unstored progress");
  }

  values(): MapIterator<Consumer> {
    return this.#members.values();
  }

  get(id: string): Consumer | undefined {
    return this.#members.get(id);
  }

  getStatic(instanceId: string | undefined): Consumer | undefined {
    return instanceId === undefined
      ? undefined
      : this.#staticMembers.get(instanceId);
  }

  /** Returns the member that a request claims to be, or the reason why it is not. */
  identify(identity: MemberIdentity): Consumer | GroupError {
    return identifyMember<Consumer>(this, identity);
  }

  /** Adds a member. A static member takes over the partitions of its predecessor. */
  add({ memberId: id, instanceId }: MemberIdentity): Consumer {
    const predecessor = this.getStatic(instanceId);
    if (predecessor !== undefined) this.#delete(predecessor);
    const { assigned, target } = predecessor?.progress ?? NO_PROGRESS;
    return this.#insert({
      id,
      instanceId,
      settings: predecessor?.settings ?? NO_SETTINGS,
      progress: { ...NO_PROGRESS, assigned, target },
    });
  }

  /** Removes a member, and releases its partitions. */
  remove(member: Consumer): void {
    this.#delete(member);
    this.#incrementEpoch();
  }

  /** Records that a static member has stopped. Its successor gets its assignment. */
  suspend(member: Consumer): void {
    this.#setProgress(member, {
      epoch: STATIC_LEAVE_EPOCH,
      previousEpoch: STATIC_LEAVE_EPOCH,
      revoking: NO_PARTITIONS,
    });
    member.rebalanceEndsAtMs = Infinity;
  }

  /** Replaces the settings of a member. */
  configure(member: Consumer, settings: ConsumerSettings): void {
    const previous = member.settings;
    const hasNewTopics = !equalNames(previous.topics, settings.topics);
    if (!equalRequestedSettings(previous, settings)) {
      member.revisions.request = this.#revision;
    } else if (!hasNewTopics) return;
    const assignor = this.#selectAssignor();
    this.#setSettings(member, settings);
    if (
      hasNewTopics || !equalSubscriptions(previous, settings) ||
      assignor !== this.#selectAssignor()
    ) {
      this.#incrementEpoch();
    }
  }

  /** Replaces the topics of several members, unless the result exceeds a limit. */
  refreshTopics(refreshed: RefreshedTopics, freeBytes: number): void {
    const changes = new Map<Consumer, ConsumerSettings>();
    const sizes: MemberSize[] = [];
    for (const member of this.values()) {
      const topics = refreshed.get(member.settings) ?? member.settings.topics;
      const settings = { ...member.settings, topics };
      sizes.push(measureMember({ ...member, settings }, sizes));
      if (!equalNames(topics, member.settings.topics)) {
        changes.set(member, settings);
      }
    }
    if (changes.size === 0) return;
    const bytes = this.#measure(sizes);
    const growth = bytes - this.#measure();
    const fits = growth <= freeBytes &&
      leavesReserve(bytes + this.#planner.sizeBytes);
    if (growth > 0 && !fits) return;
    for (const [member, settings] of changes) {
      this.#setSettings(member, settings);
      member.isNarrowed = false;
    }
    this.#incrementEpoch();
  }

  /** Chooses a holder for each of the large topic lists. It must precede `takeChange`. */
  shareLists(): void {
    const byLists = Map.groupBy(this.values(), ({ size }) => size.lists);
    for (const [{ sizeBytes }, members] of byLists) {
      if (sizeBytes < SHARED_LIST_BYTES_MIN) continue;
      // A rolling restart replaces the newest member last.
      const holder =
        members.find(({ sharing }) => sharing?.role === "holder") ??
          members.at(-1);
      const id = members.find(({ sharing }) => sharing)?.sharing?.id ??
        this.#nextListId++;
      for (const member of members) {
        const role = member === holder ? "holder" : "borrower";
        if (member.sharing?.id === id && member.sharing.role === role) continue;
        member.sharing = { id, role };
        this.#markSettingsChanged(member);
      }
    }
  }

  /** Increments the epoch if one of a member's topics was created, grown or deleted. */
  checkTopics({ settings }: Consumer): void {
    if (this.#assignmentEpoch < this.#epoch) return;
    const hasChanged = settings.topics.some((name) => {
      const known = this.#topics.get(name);
      const current = this.#host.findTopic(name);
      return known?.id !== current?.id ||
        known?.partitionCount !== current?.partitionCount;
    });
    if (hasChanged) this.#incrementEpoch();
  }

  /** Runs the assignor, unless the targets belong to the current epoch. */
  updateTargets(): void {
    if (this.#assignmentEpoch === this.#epoch) return;
    this.#assignmentEpoch = this.#epoch;
    const topics = this.#topics = this.#findTopics();
    const targets = this.#planner.plan({
      assignor: this.#selectAssignor(),
      members: this.values(),
      topics,
      settingsBytes: this.#measure(),
    });
    for (const [id, byTopic] of targets) {
      const member = this.#members.get(id)!;
      const target = resolvePartitions(
        Array.from(byTopic, ([topic, partitions]) => ({ topic, partitions })),
        (name) => topics.get(name),
      );
      if (!equalPartitions(target, member.progress.target)) {
        this.#setProgress(member, { target });
      }
    }
  }

  /**
   * Moves a member as close to its target as is safe. `owns` and `knownEpoch` are
   * what the member has reported. The targets must be current.
   */
  reconcile(member: Consumer, owns: OwnershipTest, knownEpoch: number): void {
    assert(this.#assignmentEpoch === this.#epoch, "The targets are stale");
    const { assigned, revoking, target, epoch } = member.progress;
    if (!this.canAdvance(member) || revoking.values().some(owns)) return;
    if (revoking.size > 0) {
      this.#setProgress(member, { revoking: NO_PARTITIONS });
      member.revisions.request = this.#revision;
      member.rebalanceEndsAtMs = Infinity;
    }
    const kept = [...assigned.values()].filter((each) =>
      contains(target, each)
    );
    const lost = subtract(assigned, target);
    if (lost.some(owns)) {
      this.#setProgress(member, {
        assigned: toPartitionSet(kept),
        revoking: toPartitionSet(lost),
        // A new epoch fences delayed commits for the partitions that were just released.
        ...(revoking.size > 0 && epoch + 1 < this.#epoch &&
          { epoch: epoch + 1, previousEpoch: knownEpoch }),
      });
      return;
    }
    const gained = this.#listAvailable(member).map((each) => ({
      ...each,
      epoch: this.#epoch,
    }));
    this.#setProgress(member, {
      assigned: toPartitionSet([...kept, ...gained]),
      ...(epoch !== this.#epoch &&
        { epoch: this.#epoch, previousEpoch: knownEpoch }),
    });
  }

  /** Reports whether a member has a step to take that waits for no other member. */
  canAdvance(member: Consumer): boolean {
    const { epoch, revoking } = member.progress;
    return epoch !== this.#epoch || revoking.size > 0 ||
      this.#listAvailable(member).length > 0;
  }

  /** Reports whether a member has reached its target of the current epoch. */
  isReconciled({ progress }: Consumer): boolean {
    return progress.epoch === this.#epoch && progress.revoking.size === 0 &&
      progress.assigned.size === progress.target.size;
  }

  /**
   * Ends the current revision, and returns everything that is not known to be stored.
   * The result is therefore correct whether or not a failed store took effect.
   */
  takeChange(): GenerationChange {
    this.#assertHolders();
    this.#revision += 1;
    const isPatch = this.isStored(this.#baseRevision);
    const members = [...this.values()].flatMap((member) => {
      const { settings, progress } = member.revisions;
      if (!isPatch || !this.isStored(settings)) return encodeMember(member);
      return this.isStored(progress)
        ? []
        : { ...encodeMember(member), metadata: EMPTY_BYTES };
    });
    return {
      generation: {
        id: this.#epoch,
        protocolType: CONSUMER_PROTOCOL,
        protocolName: this.#selectAssignor(),
        leaderId: COORDINATOR_LEADER_ID,
        members,
      },
      removedIds: isPatch ? [...this.#removals.keys()] : undefined,
    };
  }

  /** Records that the last result of `takeChange` is stored. */
  confirmChange(): void {
    this.#storedRevision = this.#revision - 1;
    for (const [id, revision] of this.#removals) {
      if (this.isStored(revision)) this.#removals.delete(id);
    }
  }

  describe(): GroupDescription {
    return {
      state: this.#state,
      protocolType: CONSUMER_PROTOCOL,
      protocolName: this.#selectAssignor(),
      members: Array.from(this.values(), encodeMember),
      consumer: {
        groupEpoch: this.#epoch,
        assignmentEpoch: this.#assignmentEpoch,
        members: Array.from(this.values(), (member) => {
          const { clientId, clientHost, rackId, topicNames, topicRegex } =
            member.settings;
          return {
            memberId: member.id,
            instanceId: member.instanceId,
            memberEpoch: member.progress.epoch,
            clientId,
            clientHost,
            rackId,
            topicNames,
            topicRegex,
            isClassic: isClassic(member),
            assignment: groupByTopic(listHeld(member.progress)),
            target: groupByTopic(member.progress.target.values()),
          };
        }),
      },
    };
  }

  get #state(): GroupState {
    if (this.size === 0) return "Empty";
    if (this.#assignmentEpoch < this.#epoch) return "Assigning";
    return this.values().every((member) => this.isReconciled(member))
      ? "Stable"
      : "Reconciling";
  }

  /** Returns the approximate size of the members' settings, or that of other `sizes`. */
  #measure(sizes: Iterable<MemberSize> = this.#sizes()): number {
    return sumSizes(sizes, { sharesLists: true });
  }

  /** Yields the sizes of the members, starting with that of `first`. */
  *#sizes(first?: Consumer): Generator<MemberSize> {
    if (first !== undefined) yield first.size;
    for (const member of this.values()) if (member !== first) yield member.size;
  }

  /** Returns the error for a member that would take the group over a limit, if any. */
  #checkGrowth(
    record: Omit<MemberRecord, "progress">,
    { previous, freeBytes }: Parameters<ConsumerGroup["fit"]>[1],
  ): GroupError | undefined {
    const size = measureMember(record, this.#sizes(previous));
    const isUnchanged = size.lists === previous?.size.lists &&
      size.ownBytes === previous.size.ownBytes;
    if (isUnchanged) return undefined;
    const others = this.#sizes(previous).drop(previous === undefined ? 0 : 1);
    const bytes = this.#measure([size, ...others]);
    const growth = bytes - this.#measure();
    if (growth <= 0) return undefined;
    const { settings } = record;
    const fits = previous && equalRequestedSettings(previous.settings, settings)
      ? leavesReserve(bytes + this.#planner.sizeBytes)
      : bytes + this.#estimateAssignment(settings.topics) <=
        GENERATION_BYTES_MAX;
    if (!fits) return "group_too_large";
    if (growth <= freeBytes) return undefined;
    return previous ? "coordinator_not_available" : "coordinator_full";
  }

  /** Returns the least stored size of the assignment of `topics`. */
  #estimateAssignment(topics: readonly string[]): number {
    let bytes = 0;
    for (const name of topics) {
      // Partitions that the last assignment has omitted are no reason to reject a member.
      const count = this.#planner.isPartial && this.#topics.has(name)
        ? this.#planner.countAssigned(name)
        : this.#host.findTopic(name)?.partitionCount ?? 0;
      if (count > 0) bytes += assignmentBytes(name, count);
    }
    return bytes;
  }

  #assertHolders(): void {
    const sharings = [...this.values()].flatMap(({ sharing }) => sharing ?? []);
    for (const [id, each] of Map.groupBy(sharings, ({ id }) => id)) {
      const { length } = each.filter(({ role }) => role === "holder");
      assert(length === 1, `The topic lists ${id} have ${length} holders`);
    }
  }

  /** Returns the partitions of a member's target that no member holds. */
  #listAvailable({ progress }: Consumer): Partition[] {
    return subtract(progress.target, progress.assigned)
      .filter((each) => !this.#holderCounts.has(partitionKey(each)));
  }

  /** Returns the assignor that most members ask for. The default wins a tie. */
  #selectAssignor(): AssignorName {
    const voters = Map.groupBy(
      this.values(),
      ({ settings }) => settings.assignor,
    );
    const countVotes = (name: string) => voters.get(name)?.length ?? 0;
    return ASSIGNOR_NAMES.reduce((best, next) =>
      countVotes(next) > countVotes(best) ? next : best
    );
  }

  #findTopics(): Map<string, TopicInfo> {
    const topics = new Map<string, TopicInfo>();
    for (const lists of new Set(this.#sizes().map(({ lists }) => lists))) {
      for (const name of lists.topics) {
        const topic = topics.has(name) ? undefined : this.#host.findTopic(name);
        if (topic !== undefined) topics.set(name, topic);
      }
    }
    return topics;
  }

  /** Reports whether the targets have each partition of the subscribed topics once. */
  #areTargetsComplete(): boolean {
    const all = [...this.values()].flatMap((
      { progress },
    ) => [...progress.target.values()]);
    const count = this.#topics.values().reduce(
      (sum, topic) => sum + topic.partitionCount,
      0,
    );
    return all.length === count && toPartitionSet(all).size === count &&
      all.every(({ topic, topicId }) =>
        this.#topics.get(topic)?.id === topicId
      );
  }

  #incrementEpoch(): void {
    this.#epoch += 1;
    this.#changedRevision = this.#revision;
  }

  #insert(record: MemberRecord): Consumer {
    const added = this.#changedRevision = this.#revision;
    const size = measureMember(record, this.#sizes());
    const member: Consumer = {
      ...record,
      settings: withLists(record.settings, size),
      revisions: { added, settings: added, progress: added, request: added },
      metadata: undefined,
      assignment: undefined,
      size,
      isNarrowed: false,
      isEpochSent: false,
      isAssignmentSent: false,
      waitingCount: 0,
      sessionEndsAtMs: Infinity,
      rebalanceEndsAtMs: Infinity,
    };
    this.#members.set(member.id, member);
    if (member.instanceId !== undefined) {
      this.#staticMembers.set(member.instanceId, member);
    }
    this.#countHolder(member, 1);
    return member;
  }

  #delete(member: Consumer): void {
    this.#members.delete(member.id);
    if (member.instanceId !== undefined) {
      this.#staticMembers.delete(member.instanceId);
    }
    this.#countHolder(member, -1);
    this.#removals.set(member.id, this.#revision);
    if (this.#removals.size <= MEMBERS_MAX) return;
    // Rejected joins would otherwise accumulate for as long as stores fail.
    this.#removals.clear();
    this.#baseRevision = this.#revision;
  }

  #setSettings(member: Consumer, settings: ConsumerSettings): void {
    const size = measureMember({ ...member, settings }, this.#sizes(member));
    if (size.lists !== member.size.lists) member.sharing = undefined;
    member.size = size;
    member.settings = withLists(settings, size);
    this.#markSettingsChanged(member);
  }

  #markSettingsChanged(member: Consumer): void {
    member.metadata = undefined;
    member.revisions.settings = this.#changedRevision = this.#revision;
  }

  #setProgress(member: Consumer, change: Partial<Progress>): void {
    const { epoch, assigned } = member.progress;
    this.#countHolder(member, -1);
    member.progress = { ...member.progress, ...change };
    this.#countHolder(member, 1);
    member.isEpochSent &&= epoch === member.progress.epoch;
    member.isAssignmentSent &&= equalPartitions(
      assigned,
      member.progress.assigned,
    );
    member.assignment = undefined;
    member.revisions.progress = this.#changedRevision = this.#revision;
  }

  #countHolder({ progress }: Consumer, change: 1 | -1): void {
    for (const key of listHeld(progress).map(partitionKey)) {
      const count = (this.#holderCounts.get(key) ?? 0) + change;
      if (count === 0) this.#holderCounts.delete(key);
      else this.#holderCounts.set(key, count);
    }
  }
}

function encodeMember(member: Consumer): StoredMember {
  return toStoredMember(member, {
    metadata: member.metadata ??= encodeSettings(member),
    assignment: member.assignment ??= encodeProgress(member.progress),
  });
}

function equalSubscriptions(a: ConsumerSettings, b: ConsumerSettings): boolean {
  return a.topicRegex === b.topicRegex &&
    equalNames(a.topicNames, b.topicNames);
}

/** Compares all settings except `topics`, which the coordinator derives. */
function equalRequestedSettings(
  a: ConsumerSettings,
  b: ConsumerSettings,
): boolean {
  return equalSubscriptions(a, b) && a.subject === b.subject &&
    a.clientId === b.clientId && a.clientHost === b.clientHost &&
    a.rackId === b.rackId && a.assignor === b.assignor &&
    a.sessionTimeoutMs === b.sessionTimeoutMs &&
    a.rebalanceTimeoutMs === b.rebalanceTimeoutMs &&
    equalNames(a.protocolNames, b.protocolNames);
}

/** Returns settings that refer to the lists that equal members share in memory. */
function withLists(
  settings: ConsumerSettings,
  { lists: { topicNames, topics } }: MemberSize,
): ConsumerSettings {
  return { ...settings, topicNames, topics };
}
