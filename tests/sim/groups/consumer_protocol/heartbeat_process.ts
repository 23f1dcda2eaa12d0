/** A model of a consumer with `group.protocol=consumer`. */
import assert from "node:assert/strict";
import type { HeartbeatAccepted } from "../../../../core/kafka/consumer/types.ts";
import type { Rejected } from "../../../../core/kafka/types.ts";
import { GROUP_ID } from "../options.ts";
import {
  type Environment,
  intersect,
  type Partition,
  Process,
  type ProcessOptions,
  RETRY_MS,
} from "./process.ts";

/** A consumer that, like the Java client, sends only the fields that have changed. */
export class HeartbeatProcess extends Process {
  /** The last assignment, until the process has applied it. */
  #pending: readonly Partition[] | undefined;
  /** The values that the coordinator knows, or undefined after an error. */
  #sent: Pick<Process, "topics" | "owned"> | undefined;

  constructor(environment: Environment, options: ProcessOptions) {
    super(environment, options);
    this.claim = { ...this.claim, memberId: this.name, generationId: 0 };
    this.#heartbeat();
  }

  close(): void {
    const memberEpoch = this.claim.instanceId === undefined ? -1 : -2;
    this.crash();
    this.send((coordinator) =>
      coordinator.consumerHeartbeat(GROUP_ID, { ...this.identity, memberEpoch })
    );
  }

  #heartbeat(): void {
    const { cluster, world } = this.environment;
    const { rebalanceTimeoutMs, assignor, hasPattern } = world.options;
    const { topics, owned } = this;
    const request = {
      ...this.identity,
      memberEpoch: this.claim.generationId,
      ...this.#sent === undefined && { rebalanceTimeoutMs, assignor },
      ...hasPattern
        ? { topicRegex: ".*", topics: [...topics, ...cluster.matches] }
        : this.#sent?.topics !== topics && { topicNames: topics },
      ...this.#sent?.owned !== owned && {
        owned: [...Map.groupBy(owned, ({ topicId }) => topicId)].map((
          [topicId, list],
        ) => ({ topicId, partitions: list.map((each) => each.partition) })),
      },
    };
    this.#sent = { topics, owned };
    this.send(
      (coordinator) => coordinator.consumerHeartbeat(GROUP_ID, request),
      (response) =>
        response.ok ? this.#accept(response) : this.#recover(response),
    );
  }

  #accept(
    { memberEpoch, assignment, heartbeatIntervalMs }: HeartbeatAccepted,
  ): void {
    const { generationId } = this.claim;
    assert.ok(
      memberEpoch >= Math.max(1, generationId),
      `The epoch of ${this.name} went from ${generationId} to ${memberEpoch}`,
    );
    this.claim = { ...this.claim, generationId: memberEpoch };
    if (memberEpoch !== generationId) this.environment.onChange();
    this.#pending =
      assignment?.flatMap(({ topic, topicId, partitions }) =>
        partitions.map((partition) => ({ topic, topicId, partition }))
      ) ?? this.#pending;
    const delayMs = this.#reconcile() ? 0 : heartbeatIntervalMs;
    this.after(delayMs, () => this.#heartbeat());
  }

  /** Applies the last assignment if it can, and reports whether `owned` has changed. */
  #reconcile(): boolean {
    const pending = this.#pending;
    if (pending === undefined) return false;
    const { events, note } = this.environment.world;
    const keptCount = intersect(this.owned, pending).length;
    const revokes = keptCount < this.owned.length;
    if (revokes && events.nowMs < this.stalledUntilMs) {
      note("delayed_revocation", () => this.name);
      return false;
    }
    this.#pending = undefined;
    if (!revokes && keptCount === pending.length) {
      // A client acknowledges even an assignment that changes nothing.
      this.owned = pending;
      return false;
    }
    this.setOwned(pending);
    return true;
  }

  #recover({ error }: Rejected): void {
    const { note, options } = this.environment.world;
    note(error, () => this.name);
    this.#sent = undefined;
    switch (error) {
      case "fenced_instance_id":
      case "unreleased_instance_id":
        assert.ok(this.claim.instanceId, `${this.name} received ${error}`);
        return this.crash();
      case "unknown_member":
      case "group_not_found":
      case "fenced_member_epoch":
        assert.ok(
          !options.isStrict,
          `${this.name} received ${error} before any timeout`,
        );
        this.claim = { ...this.claim, generationId: 0 };
        this.#pending = undefined;
        this.setOwned([]);
        break;
      case "coordinator_loading":
      case "coordinator_not_available":
      case "not_coordinator":
        break;
      default:
        assert.fail(`${this.name} received the fatal error ${error}`);
    }
    this.after(RETRY_MS, () => this.#heartbeat());
  }
}
