/**
 * Two nodes with real coordinators over a model of the replicated state. A store
 * takes time, and one that fails or is interrupted may or may not take effect.
 */
import type { Generation } from "../../../core/cluster/groups/consumer_group_types.ts";
import { applyGenerationChange } from "../../../core/cluster/groups/generation_changes.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { TopicInfo } from "../../../core/kafka/consumer/types.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import {
  Coordinator,
  type GenerationStore,
} from "../../../net/service/kafka/consumer_groups/coordinator.ts";
import { LeaderTerm } from "../../../net/service/leader_term.ts";
import { GROUP_ID, HEARTBEAT_INTERVAL_MS, type World } from "./options.ts";

/** The longest time without a leader. It exceeds the shortest session timeout. */
export const ELECTION_MAX_MS = 3_000;

interface SimNode {
  readonly replica: { isLeader: boolean };
  readonly leaderTerm: LeaderTerm;
  readonly coordinator: Coordinator;
}

/** The brokers as the consumers see them. */
export class SimCluster implements GenerationStore {
  /** Every generation that was stored, oldest first. */
  readonly history: Generation[] = [];
  /** The topics that exist, by name. */
  readonly topics = new Map<string, TopicInfo>();
  /** Further names that match the pattern of the consumers. They have no partitions. */
  matches: readonly string[] = [];
  /** Checks a change, and the generation that results from it. */
  checkStore?: (change: Generation, result: Generation) => void;
  readonly #world: World;
  readonly #nodes: readonly SimNode[];
  /** The functions that interrupt the stores in flight. */
  readonly #interruptions = new Set<() => void>();
  /** The leader or, during an election, the last leader. */
  #leader: SimNode;
  #cancelElection: (() => void) | undefined;

  constructor(world: World) {
    this.#world = world;
    this.#nodes = [this.#createNode(), this.#createNode()];
    this.#leader = this.#nodes[0]!;
    this.#setLeading(true);
  }

  /** The coordinator to which consumers send their requests. */
  get coordinator(): Coordinator {
    return this.#leader.coordinator;
  }

  /** Deposes the leader, and elects either node a little later. */
  failOver(): void {
    const { events, random } = this.#world;
    this.#world.note("failover");
    this.#setLeading(false);
    for (const interrupt of this.#interruptions) interrupt();
    this.#cancelElection?.();
    const electionMs = random.below(random.pick([100, 500, ELECTION_MAX_MS]));
    this.#cancelElection = events.after(electionMs, () => {
      this.#leader = random.pick(this.#nodes);
      this.#setLeading(true);
    });
  }

  values(): NonNullable<ReturnType<GenerationStore["get"]>>[] {
    const generation = this.history.at(-1);
    return generation ? [{ id: GROUP_ID, owner: "", generation }] : [];
  }

  get(): ReturnType<GenerationStore["get"]> {
    return this.values()[0];
  }

  save(change: Parameters<GenerationStore["save"]>[0]): Promise<void> {
    const { events, random, options, hasFaults, note } = this.#world;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const finish = (result: "stored" | "failed" | "interrupted") => {
      cancel();
      this.#interruptions.delete(interrupt);
      const isApplied = result === "stored" || random.chance(0.5);
      const generation = applyGenerationChange(this.history.at(-1), change);
      this.checkStore?.(change.generation, generation);
      if (isApplied) this.history.push(generation);
      note(
        `store_${result}${isApplied ? "" : "_without_effect"}`,
        () => `${generation.id} ${generation.members.map(({ id }) => id)}`,
      );
      if (result === "stored") resolve();
      else reject(new ProglogError("unavailable", "The store failed"));
    };
    const interrupt = () => finish("interrupted");
    const fails = hasFaults && random.chance(options.storeFailureProbability);
    const cancel = events.after(
      random.between({ from: 1, to: options.storeDelayMaxMs }),
      () => finish(fails ? "failed" : "stored"),
    );
    this.#interruptions.add(interrupt);
    if (hasFaults && random.chance(0.1)) {
      events.after(
        random.below(options.storeDelayMaxMs),
        () => this.failOver(),
      );
    }
    return promise;
  }

  #setLeading(isLeader: boolean): void {
    const { replica, leaderTerm, coordinator } = this.#leader;
    replica.isLeader = isLeader;
    leaderTerm.leaderChanged();
    coordinator.leaderChanged();
  }

  #createNode(): SimNode {
    const { events, random } = this.#world;
    const replica = { isLeader: false, isSkippingCommands: false };
    const leaderTerm = new LeaderTerm({ replica, log: () => undefined });
    const clock = { monotonicMs: () => events.nowMs };
    const coordinator = new Coordinator({
      replica,
      leaderTerm,
      store: this,
      findTopic: (name) => this.topics.get(name),
      warn: () => this.#world.note("size_limit"),
      consumerTiming: () => ({
        sessionTimeoutMs: this.#world.options.sessionTimeoutMs,
        heartbeatIntervalMs: HEARTBEAT_INTERVAL_MS,
      }),
      clock,
      scheduler: events,
      timeSlicer: new TimeSlicer({ clock, scheduler: events }),
      random: random.fork(),
    });
    return { replica, leaderTerm, coordinator };
  }
}
