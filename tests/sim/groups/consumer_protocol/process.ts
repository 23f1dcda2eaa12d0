/** The life cycle and the network of a simulated consumer, in either protocol. */
import type { MemberClaim, Rejected } from "../../../../core/kafka/types.ts";
import type { Coordinator } from "../../../../net/service/kafka/consumer_groups/coordinator.ts";
import type { SimCluster } from "../cluster.ts";
import type { World } from "../options.ts";
import type { ProtocolSimOptions } from "./options.ts";

export const RETRY_MS = 100;
export const LATENCY_MS = { from: 1, to: 30 };
/** A consumer treats a broken connection like the loss of its coordinator. */
const DISCONNECTED: Rejected = { ok: false, error: "not_coordinator" };

/** One partition of one incarnation of a topic. */
export interface Partition {
  readonly topic: string;
  readonly topicId: number;
  readonly partition: number;
}

/** Returns a string that identifies a partition. */
export function toKey({ topic, topicId, partition }: Partition): string {
  return `${topic}#${topicId}/${partition}`;
}

/** Returns the partitions of `a` that are also in `b`. */
export function intersect(
  a: readonly Partition[],
  b: readonly Partition[],
): Partition[] {
  const keys = new Set(b.map(toKey));
  return a.filter((partition) => keys.has(toKey(partition)));
}

/** Returns all partitions of those of the topics that exist. */
export function listPartitions(
  cluster: SimCluster,
  topics: readonly string[],
): Partition[] {
  return [...cluster.topics].filter(([topic]) => topics.includes(topic))
    .flatMap(([topic, { id: topicId, partitionCount: length }]) =>
      Array.from({ length }, (_, partition) => ({ topic, topicId, partition }))
    );
}

/** The parts of a run that a process uses. */
export interface Environment {
  readonly world: World & { readonly options: ProtocolSimOptions };
  readonly cluster: SimCluster;
  /** The classic generations whose leader has withheld partitions. */
  readonly partialGenerations: Set<number>;
  /** Checks the owners. It must run whenever the partitions or the epoch of a process have changed. */
  readonly onChange: () => void;
  /** Reports an error that was thrown in a promise. */
  readonly fail: (error: Error) => void;
}

/** The configuration of a process. */
export interface ProcessOptions {
  readonly name: string;
  readonly instanceId: string | undefined;
  readonly topics: readonly string[];
}

/** A consumer process, which has one request in flight at a time. */
export abstract class Process {
  readonly name: string;
  topics: readonly string[];
  claim: MemberClaim;
  /** The partitions that the process is consuming. */
  owned: readonly Partition[] = [];
  /** The number of partitions that the process has given up or lost. */
  revokedCount = 0;
  /** Whether the process has joined a generation whose assignment it lacks. */
  awaitsAssignment = false;
  isRunning = true;
  /** Until this time the process is frozen. */
  pausedUntilMs = 0;
  /** Until this time the process sends heartbeats, but revokes nothing. */
  stalledUntilMs = 0;
  protected readonly environment: Environment;

  constructor(
    environment: Environment,
    { name, instanceId, topics }: ProcessOptions,
  ) {
    this.environment = environment;
    this.name = name;
    this.topics = topics;
    this.claim = { memberId: "", instanceId, generationId: -1 };
  }

  /** Replaces the subscription. */
  subscribe(topics: readonly string[]): void {
    this.topics = topics;
  }

  /** Stops the process gracefully. A static member keeps its assignment. */
  abstract close(): void;

  /** Stops the process. Its member stays in the group until its session expires. */
  crash(): void {
    this.isRunning = false;
  }

  protected get identity() {
    const { memberId, instanceId } = this.claim;
    return {
      memberId,
      instanceId,
      subject: "",
      clientId: this.name,
      clientHost: "",
    };
  }

  protected setOwned(owned: readonly Partition[]): void {
    this.revokedCount += this.owned.length -
      intersect(this.owned, owned).length;
    this.owned = owned;
    this.awaitsAssignment = false;
    this.environment.world.note(
      "owns",
      () => `${this.name} ${JSON.stringify(this.claim)} [${owned.map(toKey)}]`,
    );
    this.environment.onChange();
  }

  /** Sends a request. If it or its response is lost, the connection breaks later. */
  protected send<Response>(
    serve: (coordinator: Coordinator) => Response | Promise<Response>,
    onResponse: (response: Response | Rejected) => void = () => {},
  ): void {
    const { cluster, fail, world } = this.environment;
    const { events, random, options } = world;
    const isLost = world.hasFaults && random.chance(options.lossProbability);
    if (isLost) {
      const delayMs = LATENCY_MS.to + 1 + random.below(1_500);
      this.after(delayMs, () => onResponse(DISCONNECTED));
      if (random.chance(0.3)) {
        return world.note("lost_request", () => this.name);
      }
    }
    // A leave must not overtake the request in flight, which uses the same connection.
    const latencyMs = this.isRunning
      ? random.between(LATENCY_MS)
      : LATENCY_MS.to + 1;
    events.after(latencyMs, () => {
      Promise.resolve(serve(cluster.coordinator)).then((response) => {
        if (isLost) return world.note("lost_response", () => this.name);
        this.after(random.between(LATENCY_MS), () => onResponse(response));
      }).catch(fail);
    });
  }

  /** Runs a step after a delay, or after a pause, unless the process has stopped. */
  protected after(delayMs: number, step: () => void): void {
    const { events } = this.environment.world;
    events.after(delayMs, () => {
      if (!this.isRunning) return;
      const pauseMs = this.pausedUntilMs - events.nowMs;
      if (pauseMs > 0) this.after(pauseMs, step);
      else step();
    });
  }
}
