/**
 * Decides whether keys or values without a subject may be stored as they are. A registry
 * responds alike for a topic that never had a schema and for one whose schema it has lost,
 * so the topic's own records must tell them apart.
 */
import { isProglogError } from "../../core/errors.ts";
import type { LogRecord, ProglogClient } from "../../net/client/mod.ts";
import { looksEncoded } from "./framing.ts";
import type { FieldRole, Schemas } from "./types.ts";

/** The number of partitions that are sampled, those with the latest appends. */
const SAMPLED_PARTITIONS = 3;
/** The number of records that are sampled at the end of a partition. */
const SAMPLED_RECORDS = 5;

/** The check of one topic. It reads the topic at most once. */
export class PlainWriteCheck {
  readonly #client: ProglogClient;
  readonly #schemas: Schemas;
  readonly #topic: string;
  #sample: Promise<LogRecord[] | "denied"> | undefined;

  constructor(client: ProglogClient, schemas: Schemas, topic: string) {
    this.#client = client;
    this.#schemas = schemas;
    this.#topic = topic;
  }

  /** Returns why a field whose subject has no version must not be stored plain, if so. */
  async findObjection(
    role: FieldRole,
    subject: string,
  ): Promise<string | undefined> {
    const topic = this.#topic;
    if (await this.#hasVersions(subject)) {
      return `the subject ${subject} is deleted`;
    }
    const sample = await (this.#sample ??= this.#readSample());
    const missing = `the registry has no subject ${subject}`;
    if (sample !== "denied") {
      const isEncoded = sample.some((record) =>
        looksEncoded({ role, bytes: record[role], headers: record.headers })
      );
      return isEncoded
        ? `${missing}, but the newest ${role}s of topic ${topic} have a schema`
        : undefined;
    }
    // A registry that has the topic's other subject has not lost its data.
    const other = role === "key" ? "value" : "key";
    const otherSubject = await this.#schemas.findSubject({
      topic,
      role: other,
    });
    if (await this.#hasVersions(otherSubject)) return undefined;
    return `${missing}, and you may not read topic ${topic} to see whether its ${role}s have a schema`;
  }

  async #hasVersions(subject: string): Promise<boolean> {
    const options = { includesDeleted: true };
    const { versions } = await this.#schemas.listVersions(subject, options);
    return versions.length > 0;
  }

  async #readSample(): Promise<LogRecord[] | "denied"> {
    const client = this.#client;
    try {
      const { partitions } = await client.topics.describe(this.#topic, {
        partitions: true,
      });
      const sampled = partitions
        .filter(({ lowestOffset, nextOffset }) => lowestOffset < nextOffset)
        .sort((a, b) => (b.appendedMs ?? 0) - (a.appendedMs ?? 0))
        .slice(0, SAMPLED_PARTITIONS);
      const tails = await Promise.all(
        sampled.map(({ log }) =>
          Array.fromAsync(client.records({
            log,
            start: "tail",
            offset: SAMPLED_RECORDS,
            consistency: "linearizable",
          }))
        ),
      );
      return tails.flat();
    } catch (error) {
      if (isProglogError(error, "not_found")) return [];
      if (isProglogError(error, "permission_denied")) return "denied";
      throw error;
    }
  }
}
