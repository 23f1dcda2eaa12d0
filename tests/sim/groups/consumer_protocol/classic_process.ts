/** A model of a classic consumer whose metadata a coordinator can convert. */
import assert from "node:assert/strict";
import {
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
} from "../../../../core/kafka/consumer_protocol.ts";
import type { Joined, Rejected } from "../../../../core/kafka/types.ts";
import { GROUP_ID, HEARTBEAT_INTERVAL_MS } from "../options.ts";
import { TOPICS } from "./options.ts";
import {
  type Environment,
  intersect,
  listPartitions,
  type Partition,
  Process,
  type ProcessOptions,
  RETRY_MS,
} from "./process.ts";

const PROTOCOL = { protocolType: "consumer", protocolName: "round-robin" };

/** A consumer that uses JoinGroup and SyncGroup, and rebalances eagerly or cooperatively. */
export class ClassicProcess extends Process {
  /** The subscription and the topic metadata at the time of the last join. */
  #joinedWith = "";

  constructor(environment: Environment, options: ProcessOptions) {
    super(environment, options);
    this.subscribe(options.topics);
    this.#join();
  }

  /**
   * Replaces the subscription. A static member always subscribes to all topics,
   * because a classic group does not rebalance when it restarts with other ones.
   */
  override subscribe(topics: readonly string[]): void {
    super.subscribe(this.claim.instanceId === undefined ? topics : TOPICS);
  }

  close(): void {
    this.crash();
    if (this.claim.instanceId !== undefined) return;
    this.send((coordinator) => coordinator.leave(GROUP_ID, [this.claim]));
  }

  get #inputs(): string {
    return JSON.stringify([this.topics, ...this.environment.cluster.topics]);
  }

  #join(): void {
    const { options } = this.environment.world;
    if (options.rebalancing === "eager") this.setOwned([]);
    this.#joinedWith = this.#inputs;
    const metadata = encodeSubscription({
      topics: this.topics,
      owned: groupByTopic(this.owned),
    });
    this.send(
      (coordinator) =>
        coordinator.join(GROUP_ID, {
          ...this.identity,
          sessionTimeoutMs: options.sessionTimeoutMs,
          rebalanceTimeoutMs: options.rebalanceTimeoutMs,
          protocolType: PROTOCOL.protocolType,
          protocols: [{ name: PROTOCOL.protocolName, metadata }],
          requiresMemberId: true,
          canSkipAssignment: true,
        }),
      (response) =>
        response.ok ? this.#sync(response) : this.#recover(response),
    );
  }

  #sync(joined: Joined): void {
    const { memberId, generationId, skipsAssignment } = joined;
    const { cluster, partialGenerations } = this.environment;
    this.claim = { ...this.claim, memberId, generationId };
    this.awaitsAssignment = true;
    // The previous process of a static leader may have missed a change of topics.
    if (skipsAssignment) this.#joinedWith = "";
    const assignments = skipsAssignment ? [] : this.#assign(joined);
    const request = { ...this.claim, ...PROTOCOL, assignments };
    this.send(
      (coordinator) => coordinator.sync(GROUP_ID, request),
      (response) => {
        if (!response.ok) return this.#recover(response);
        const assigned = decodeAssignment(response.assignment).flatMap((
          { topic, partitions },
        ) =>
          partitions.map((partition) => ({
            topic,
            topicId: cluster.topics.get(topic)!.id,
            partition,
          }))
        );
        const revokes =
          intersect(this.owned, assigned).length < this.owned.length;
        this.setOwned(assigned);
        const followsUp = joined.members.length > 0 &&
          partialGenerations.has(generationId);
        if (revokes || followsUp) this.#join();
        else this.#keepAlive();
      },
    );
  }

  /** Assigns partitions round-robin, but withholds those that another member owns. */
  #assign({ members, generationId }: Joined) {
    const { cluster, partialGenerations } = this.environment;
    const rows = members.toSorted((a, b) => a.id < b.id ? -1 : 1)
      .map(({ id, metadata }) => ({
        id,
        ...decodeSubscription(metadata)!,
        assigned: [] as Partition[],
      }));
    const all = listPartitions(cluster, rows.flatMap(({ topics }) => topics));
    for (const [index, next] of all.entries()) {
      const eligible = rows.filter(({ topics }) => topics.includes(next.topic));
      const target = eligible[index % eligible.length];
      const isOwned = rows.some((row) =>
        row !== target &&
        row.owned.some(({ topic, partitions }) =>
          topic === next.topic && partitions.includes(next.partition)
        )
      );
      if (isOwned) partialGenerations.add(generationId);
      else target.assigned.push(next);
    }
    return rows.map(({ id, assigned }) => ({
      memberId: id,
      assignment: encodeAssignment(groupByTopic(assigned)),
    }));
  }

  #keepAlive(): void {
    const { events } = this.environment.world;
    this.after(HEARTBEAT_INTERVAL_MS, () =>
      this.send(
        (coordinator) => ({
          error: coordinator.heartbeat(GROUP_ID, this.claim),
        }),
        ({ error }) => {
          const isStalled = events.nowMs < this.stalledUntilMs;
          if (isStalled || error === "not_coordinator") this.#keepAlive();
          else if (error !== undefined) this.#recover({ ok: false, error });
          else if (this.#joinedWith !== this.#inputs) this.#join();
          else this.#keepAlive();
        },
      ));
  }

  #recover({ error, memberId = "" }: Rejected): void {
    this.environment.world.note(error, () => this.name);
    switch (error) {
      case "fenced_instance_id":
        return this.crash();
      case "member_id_required":
      case "unknown_member":
        this.claim = { ...this.claim, memberId, generationId: -1 };
        this.setOwned([]);
        return this.#join();
      case "illegal_generation":
        this.setOwned([]);
        return this.#join();
      case "rebalance_in_progress":
        return this.#join();
      case "coordinator_loading":
      case "coordinator_not_available":
      case "not_coordinator":
        return this.after(RETRY_MS, () => this.#join());
      default:
        assert.fail(`${this.name} received the fatal error ${error}`);
    }
  }
}

function groupByTopic(partitions: readonly Partition[]) {
  return [...Map.groupBy(partitions, ({ topic }) => topic)].map((
    [topic, list],
  ) => (
    { topic, partitions: list.map(({ partition }) => partition) }
  ));
}
