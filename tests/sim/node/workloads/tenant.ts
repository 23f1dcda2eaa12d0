/**
 * A subject that creates and deletes entries of a shared table. Each decision must
 * agree with the number of entries that its earlier responses imply.
 */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { CommandTable } from "../../../../core/cluster/tables.ts";
import type { ProglogClient } from "../../../../net/client/client.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { fail } from "../../world/fail.ts";
import type { ClientMachine } from "../client_machine.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload } from "./workload.ts";

const DELETE_CHANCE = 0.2;

/** A subject, and the bounds that the manual promises for it. */
export interface TenantOptions {
  readonly subject: string;
  readonly table: CommandTable;
  /** The number of entries that it can hold whatever the other subject does. */
  readonly heldMin: number;
  /** The number of entries that it can never exceed. */
  readonly heldMax: number;
}

/** The workload of one subject in one table. */
export class Tenant implements Workload {
  readonly name: string;
  readonly pauseMaxMs = 200;
  /** Whether a request has been rejected at a limit. */
  hasReachedLimit = false;
  readonly #machine: ClientMachine;
  readonly #options: TenantOptions;
  readonly #client: ProglogClient;
  readonly #session: KafkaSession;
  /** The entries whose creation was acknowledged, and that were not deleted. */
  readonly #held: string[] = [];
  /** The number of further entries that may exist. */
  #uncertainCount = 0;
  #nextNumber = 0;

  constructor(machine: ClientMachine, options: TenantOptions) {
    this.name = `the tenant ${options.subject}`;
    this.#machine = machine;
    this.#options = options;
    this.#client = machine.createClient(options.subject);
    this.#session = new KafkaSession(machine, options.subject);
  }

  /** Creates an entry, and resolves to whether it was rejected at a limit. */
  async step(): Promise<boolean> {
    const { random } = this.#machine;
    const { subject, table, heldMin, heldMax } = this.#options;
    const name = `${subject}-${this.#nextNumber++}`;
    try {
      if (this.#held.length > 0 && random.chance(DELETE_CHANCE)) {
        await this.#delete(this.#held.shift()!);
      }
      await this.#create(name);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.addTrace(`${name}: ${error.message}`);
      if (error.code !== "too_large") {
        this.#uncertainCount += 1;
        return false;
      }
      this.hasReachedLimit = true;
      const count = this.#held.length + this.#uncertainCount;
      if (count >= heldMin) return true;
      fail(`Tables: ${subject} was rejected with at most ${count} ${table}`);
    }
    if (this.#held.push(name) > heldMax) {
      fail(`Tables: ${subject} holds more than ${heldMax} ${table}`);
    }
    return false;
  }

  close(): Promise<void> {
    this.#session.close();
    return this.#client.close();
  }

  #create(name: string): Promise<unknown> {
    switch (this.#options.table) {
      case "logs":
        return this.#client.logs.create(name);
      case "cursors":
        return this.#client.cursors.put({ cursor: name });
      case "queues":
        return this.#client.queues.put({ queue: name });
      case "groups":
        return this.#commit(name);
    }
  }

  #delete(name: string): Promise<unknown> {
    const { table } = this.#options;
    if (table === "logs") return this.#client.logs.delete(name);
    if (table === "groups") {
      return this.#client.groups.delete({ names: [name] });
    }
    return this.#client.cursors.delete({ cursor: name });
  }

  async #commit(groupId: string): Promise<void> {
    const topics = [{ name: "default", partitions: [{ committedOffset: 0 }] }];
    const request = { groupId, generationId: -1, topics };
    const response = await this.#session.request(OFFSET_COMMIT, 8, request);
    const errorCode = response?.topics[0].partitions[0].errorCode;
    if (errorCode === KAFKA_ERROR.NONE) return;
    const isAtLimit = errorCode === KAFKA_ERROR.POLICY_VIOLATION;
    if (!isAtLimit) this.#session.forgetLeader();
    throw new ProglogError(
      isAtLimit ? "too_large" : "unavailable",
      `Kafka error ${errorCode}`,
    );
  }
}
