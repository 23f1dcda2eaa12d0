/** Reads and writes any Kafka broker with librdkafka, through clients.py. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { ClientSettings } from "../kafka/cluster.ts";
import { PYTHON } from "../programs.ts";

/** The deadline of a wait, which only detects a hang. */
export const HANG_TIMEOUT_MS = 240_000;

/** A record as a consumer receives it. Long data is replaced by its length and hash. */
export interface ConsumedRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string | null])[];
  readonly timestamp: number;
  readonly timestampType: number;
}

/** Values by "TOPIC/PARTITION". */
export type ByPartition<T> = Record<string, T>;

/** The committed offsets of each group. */
export type Groups = Record<
  string,
  ByPartition<{ offset: number; metadata: string }>
>;

/** Returns the command line of a Python script in this directory. */
export function scriptCommand(script: string, ...args: string[]): string[] {
  const path = join(import.meta.dirname!, script);
  // The fault handler prints a traceback if librdkafka crashes.
  return [PYTHON, "-B", "-X", "faulthandler", path, ...args];
}

/** The clients of one cluster. */
export class Clients {
  readonly settings: ClientSettings;

  constructor(settings: ClientSettings) {
    this.settings = settings;
  }

  /** Calls a method of `Broker` in clients.py, and returns its result. */
  async call(command: string, parameters: object = {}) {
    const json = JSON.stringify({ settings: this.settings, ...parameters });
    const [program, ...args] = scriptCommand("clients.py", command, json);
    const output = await new Deno.Command(program, { args }).output();
    const text = new TextDecoder();
    const { success, code, signal, stderr } = output;
    assert.ok(
      success,
      `clients.py ${command} exited with code ${code}, signal ${signal}: ${
        text.decode(stderr)
      }`,
    );
    return JSON.parse(text.decode(output.stdout));
  }

  /** Returns the number of partitions of each topic. */
  topics(): Promise<Record<string, number>> {
    return this.call("topics");
  }

  /** Returns the committed records of topics. */
  read(...topics: string[]): Promise<ByPartition<ConsumedRecord[]>> {
    return this.call("read", { topics });
  }

  /** Returns the committed values of a topic, partition by partition. */
  async values(topic: string): Promise<(string | null)[]> {
    const records = Object.values(await this.read(topic)).flat();
    return records.map(({ value }) => value);
  }

  /** Returns the start offsets, the end offsets, or the offsets at a time. */
  offsets(
    topics: readonly string[],
    at: "earliest" | "latest" | number = "latest",
  ): Promise<ByPartition<number>> {
    return this.call("offsets", { topics, at });
  }

  groups(): Promise<Groups> {
    return this.call("groups");
  }
}
