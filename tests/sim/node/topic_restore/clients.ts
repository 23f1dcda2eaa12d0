/**
 * The applications that keep trying to use a topic while it is deleted and restored.
 * Each counts the event `KIND_rejected` when the restore gate turns it away.
 */
import assert from "node:assert/strict";
import { isProglogError, outcomeOf } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { QUEUE_NAME_DEFAULT } from "../../../../core/text/vocabulary.ts";
import { decodeJson } from "../../../../net/client/records.ts";
import type { ClientMachine } from "../client_machine.ts";
import { sendHttp } from "../workloads/http_requests.ts";
import { CURSOR, LOGS, type RestoreModel, TOPIC } from "./model.ts";

/** The events that show that each kind of client has reached the gate. */
export const REJECTIONS = ["produce", "add", "work", "poll", "subscribe"]
  .map((kind) => `${kind}_rejected`);

/** The timeout of the clients. It is short, because a rejection is retried until then. */
const TIMEOUT_MS = 1_500;
const PAUSE_MAX_MS = 600;
const LEASE_MS = 2_000;
const GATE_MESSAGE = /until its restore is complete/;
/** The codes for a missing topic, and for a lease that has expired during a fault. */
const EXPECTED_CODES = ["not_found", "fenced"];

/** Two producers, two workers, and a subscriber of each partition. */
export class TopicClients {
  readonly #machine: ClientMachine;
  readonly #model: RestoreModel;
  readonly #client;
  readonly #writers: Promise<void>[] = [];
  #isWriting = true;
  #nameCount = 0;

  constructor(machine: ClientMachine, model: RestoreModel) {
    this.#machine = machine;
    this.#model = model;
    this.#client = machine.createClient("root", TIMEOUT_MS);
  }

  /** Starts the clients. `created` resolves when the restore has created the topic. */
  start(created: Promise<void>): void {
    const isWriting = () => this.#isWriting;
    this.#writers.push(
      this.#repeat("produce", () => this.#produce(), isWriting),
      // Exemption: a `JobQueue` creates a missing topic, whose name the restore needs.
      created.then(() => this.#repeat("add", () => this.#add(), isWriting)),
    );
    this.#repeat("work", () => this.#work());
    this.#repeat("poll", () => this.#poll());
    for (const partition of LOGS.keys()) {
      this.#repeat("subscribe", () => this.#subscribe(partition));
    }
  }

  /** Stops the producers, and resolves when their last requests have ended. */
  async stopWriters(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
  }

  /** Repeats a step. It may fail only at the gate, in an outage, or with an expected code. */
  #repeat(kind: string, step: () => Promise<void>, isActive = () => true) {
    const machine = this.#machine;
    return machine.run(async () => {
      while (isActive()) {
        await step().catch((error) => {
          if (!isProglogError(error)) throw error;
          machine.addTrace(`${kind} failed: ${error.message}`);
          if (GATE_MESSAGE.test(error.message)) {
            machine.world.countEvent(`${kind}_rejected`);
          } else if (!isOutage(error) && !EXPECTED_CODES.includes(error.code)) {
            throw error;
          }
        });
        await machine.pause(PAUSE_MAX_MS);
      }
    });
  }

  #createName(): string {
    const name = `new-${this.#nameCount++}`;
    this.#model.sent.add(name);
    return name;
  }

  async #produce(): Promise<void> {
    const partition = this.#machine.random.below(LOGS.length);
    const name = this.#createName();
    try {
      const { offset } = await this.#client.produce(JSON.stringify(name), {
        log: LOGS[partition],
      });
      this.#model.acknowledged.set(name, { partition, offset });
      this.#machine.world.countEvent("produced");
    } catch (error) {
      if (outcomeOf(error) === "not_done") this.#model.sent.delete(name);
      throw error;
    }
  }

  /** Adds a new job, and one of the backup, whose ID must still be in use. */
  async #add(): Promise<void> {
    const { random, world } = this.#machine;
    const name = this.#createName();
    const ids = [name, random.pick([...this.#model.jobs.keys()])];
    await this.#client.queue(TOPIC).addBulk(
      ids.map((id) => ({ id, data: id })),
    );
    this.#model.acknowledged.set(name, undefined);
    world.countEvent("added");
  }

  async #work(): Promise<void> {
    const { world } = this.#machine;
    await this.#client.topic(TOPIC)
      .work({
        queue: QUEUE_NAME_DEFAULT,
        leaseMs: LEASE_MS,
        onWarning: () => world.countEvent("worker_warning"),
      })
      // The worker would treat a violation as a failed attempt.
      .run((record) =>
        world.check(() => this.#model.recordRun(decodeJson(record)))
      );
  }

  /** Takes jobs over HTTP, as a worker without a stream does, and completes them. */
  async #poll(): Promise<void> {
    const log = this.#machine.random.pick(LOGS);
    const options = { log, queue: QUEUE_NAME_DEFAULT };
    const worker = "poller";
    const { jobs = [] } = await this.#post("TakeJobs", {
      ...{ options, worker },
      ...{ count: 2, leaseMs: LEASE_MS },
    });
    if (jobs.length === 0) return;
    for (const { record } of jobs) {
      this.#model.recordRun(JSON.parse(atob(record.value)));
    }
    const results = jobs.map(({ offset, attempt, epoch }) => (
      { offset, attempt, epoch, outcome: "OUTCOME_DONE" }
    ));
    await this.#post("SettleJobs", { ...options, worker, results });
  }

  /** Calls a method of the Queues service. Resolves to an empty response after a failure. */
  async #post(method: string, request: object) {
    const response = await sendHttp(this.#machine, {
      subject: "root",
      method: "POST",
      path: `/proglog.v1.Queues/${method}`,
      contentType: "application/json",
      headers: { "connect-timeout-ms": `${TIMEOUT_MS}` },
      body: JSON.stringify(request),
    });
    if (response === undefined) return {};
    const { status, body } = response;
    if (status === 200) return JSON.parse(body);
    assert.ok([404, 503, 504].includes(status), `${method}: ${status} ${body}`);
    if (GATE_MESSAGE.test(body)) {
      this.#machine.world.countEvent("poll_rejected");
    }
    return {};
  }

  async #subscribe(partition: number): Promise<void> {
    const subscription = this.#client.subscribe({
      log: LOGS[partition],
      cursor: CURSOR,
      leaseMs: LEASE_MS,
    });
    for await (const record of subscription) {
      const { offset } = record;
      this.#model.recordDelivery({ partition, offset }, decodeJson(record));
      record.ack();
    }
  }
}
