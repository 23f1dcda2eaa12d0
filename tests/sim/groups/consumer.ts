/** A model of a Kafka consumer process, which has one request in flight at a time. */
import assert from "node:assert/strict";
import type {
  GroupError,
  Joined,
  MemberClaim,
  Rejected,
} from "../../../core/kafka/types.ts";
import type { Coordinator } from "../../../net/service/kafka/consumer_groups/coordinator.ts";
import { assign, type Assignment, decode, encode } from "./assignor.ts";
import type { Checker, Owner } from "./checker.ts";
import type { SimCluster } from "./cluster.ts";
import { GROUP_ID, HEARTBEAT_INTERVAL_MS, type World } from "./options.ts";

/** The parts of a run that a consumer uses. */
export interface ConsumerEnvironment {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly checker: Checker;
  /** Reports an error that was thrown in a promise. */
  readonly fail: (error: Error) => void;
}

/** The identity of a consumer process. */
export interface ConsumerIdentity {
  readonly name: string;
  readonly instanceId: string | undefined;
  /** The number of the consumer, which determines its order of protocols. */
  readonly slot: number;
}

const RETRY_MS = 100;
const LATENCY_MS = { from: 1, to: 30 };
const PROTOCOL_ORDERS = [["range", "sticky"], ["sticky", "range"]];
/** A consumer treats a broken connection like the loss of its coordinator. */
const DISCONNECTED: Rejected = { ok: false, error: "not_coordinator" };

/** One process of a consumer. It joins the group as soon as it is created. */
export class SimConsumer implements Owner {
  readonly name: string;
  claim: MemberClaim;
  owned: readonly number[] = [];
  isRunning = true;
  /** Until this time the process is frozen. */
  pausedUntilMs = 0;
  /** Until this time the process sends heartbeats, but neither joins nor syncs. */
  stalledUntilMs = 0;
  readonly #environment: ConsumerEnvironment;
  readonly #world: World;
  readonly #protocolNames: readonly string[];
  /** Whether the client speaks the newest or the oldest version of JoinGroup. */
  readonly #isModern: boolean;
  /** The generation that assigned `owned`. */
  #ownedGenerationId = -1;

  constructor(
    environment: ConsumerEnvironment,
    { name, instanceId, slot }: ConsumerIdentity,
  ) {
    this.#environment = environment;
    this.#world = environment.world;
    this.name = name;
    this.claim = { memberId: "", instanceId, generationId: -1 };
    this.#protocolNames = PROTOCOL_ORDERS[slot % PROTOCOL_ORDERS.length]!;
    this.#isModern = this.#world.random.chance(0.7);
    this.#join();
  }

  /** Stops the process. Its member stays in the group until its session expires. */
  crash(): void {
    this.isRunning = false;
  }

  /** Leaves the group and stops the process. */
  leave(): void {
    this.#environment.cluster.coordinator.leave(GROUP_ID, [this.claim]);
    this.crash();
  }

  #join(): void {
    if (this.#stalls(() => this.#join())) return;
    const { options } = this.#world;
    if (options.rebalancing === "eager") this.#dropPartitions();
    const generationId = this.#ownedGenerationId;
    const metadata = encode({ owned: this.owned, generationId });
    this.#send((coordinator) => {
      this.#environment.checker.joinArrived(this);
      return coordinator.join(GROUP_ID, {
        ...this.claim,
        subject: "",
        clientId: this.name,
        clientHost: "",
        sessionTimeoutMs: options.sessionTimeoutMs,
        rebalanceTimeoutMs: options.rebalanceTimeoutMs,
        protocolType: "consumer",
        protocols: this.#protocolNames.map((name) => ({ name, metadata })),
        requiresMemberId: this.#isModern,
        canSkipAssignment: this.#isModern,
      });
    }, (response) => {
      if (!response.ok) return this.#recover(response);
      const { memberId, generationId } = response;
      this.#environment.checker.checkJoined(generationId);
      this.claim = { ...this.claim, memberId, generationId };
      // A generation that the member missed may have reassigned its partitions.
      if (generationId > this.#ownedGenerationId + 1) this.#dropPartitions();
      if (response.skipsAssignment) this.#world.note("skipped_assignment");
      this.#sync(response);
    });
  }

  #sync(joined: Joined): void {
    if (this.#stalls(() => this.#sync(joined))) return;
    const { claim } = this;
    const assigns = joined.leaderId === claim.memberId &&
      !joined.skipsAssignment;
    const assignments = assigns
      ? assign(joined.members, this.#world.events.ordinal)
      : [];
    const { protocolType, protocolName } = joined;
    const request = { ...claim, protocolType, protocolName, assignments };
    this.#send(async (coordinator) => {
      const response = await coordinator.sync(GROUP_ID, request);
      if (response.ok) {
        this.#environment.checker.checkAssignment(claim, response.assignment);
      }
      return response;
    }, (response) => {
      if (response.ok) this.#adopt(decode(response.assignment));
      else this.#recover(response);
    });
  }

  #adopt({ partitions, needsFollowUp }: Assignment): void {
    this.owned = partitions;
    this.#ownedGenerationId = this.claim.generationId;
    this.#world.note(
      needsFollowUp ? "follow_up" : "assigned",
      () => `${this.name} ${JSON.stringify(this.claim)} [${partitions}]`,
    );
    if (needsFollowUp) this.#join();
    else this.#keepAlive();
  }

  #keepAlive(): void {
    this.#heartbeat((response) => {
      if (response.ok || response.error === "not_coordinator") {
        this.#keepAlive();
      } else this.#recover(response);
    });
  }

  #heartbeat(onResponse: (response: { ok: true } | Rejected) => void): void {
    this.#after(HEARTBEAT_INTERVAL_MS, () =>
      this.#send((coordinator) => {
        const error = coordinator.heartbeat(GROUP_ID, this.claim);
        return Promise.resolve(toResponse(error));
      }, onResponse));
  }

  /** If the process is stalled, sends a heartbeat, calls `retry` and returns true. */
  #stalls(retry: () => void): boolean {
    const isStalled = this.#world.events.nowMs < this.stalledUntilMs &&
      this.claim.memberId !== "";
    if (isStalled) this.#heartbeat(retry);
    return isStalled;
  }

  #recover({ error, memberId = "" }: Rejected): void {
    this.#world.note(error, () => this.name);
    switch (error) {
      case "fenced_instance_id":
        return this.crash();
      case "member_id_required":
      case "unknown_member":
        this.claim = { ...this.claim, memberId, generationId: -1 };
        this.#dropPartitions();
        return this.#join();
      case "illegal_generation":
        this.#dropPartitions();
        return this.#join();
      case "rebalance_in_progress":
        return this.#join();
      case "coordinator_not_available":
      case "not_coordinator":
        return this.#after(RETRY_MS, () => this.#join());
      default:
        assert.fail(`${this.name} received the fatal error ${error}`);
    }
  }

  #dropPartitions(): void {
    this.owned = [];
    this.#ownedGenerationId = -1;
  }

  /** Sends a request. If it or its response is lost, the connection breaks later. */
  #send<Response extends { readonly ok: true } | Rejected>(
    serve: (coordinator: Coordinator) => Promise<Response>,
    onResponse: (response: Response | Rejected) => void,
  ): void {
    const { cluster, checker, fail } = this.#environment;
    const { events, random, options } = this.#world;
    const isLost = this.#world.hasFaults &&
      random.chance(options.lossProbability);
    if (isLost) {
      this.#world.note("lost_message");
      const delayMs = LATENCY_MS.to + 1 + random.below(1_500);
      this.#after(delayMs, () => onResponse(DISCONNECTED));
      if (random.chance(0.5)) return;
    }
    events.after(random.between(LATENCY_MS), () => {
      serve(cluster.coordinator).then((response) => {
        if (isLost) return;
        if (!response.ok && response.error === "fenced_instance_id") {
          checker.checkFenced(this);
        }
        this.#after(random.between(LATENCY_MS), () => onResponse(response));
      }).catch(fail);
    });
  }

  /** Runs a step after a delay, or after a pause, unless the process has stopped. */
  #after(delayMs: number, step: () => void): void {
    const { events } = this.#world;
    events.after(delayMs, () => {
      if (!this.isRunning) return;
      const pauseMs = this.pausedUntilMs - events.nowMs;
      if (pauseMs > 0) this.#after(pauseMs, step);
      else step();
    });
  }
}

function toResponse(error: GroupError | undefined): { ok: true } | Rejected {
  return error === undefined ? { ok: true } : { ok: false, error };
}
