/** Logs by name: made, looked at, changed, deleted. Part of ProglogClient. */
import {
  type Check,
  type Checks,
  limit,
  mapOf,
  optional,
  type OptionsRule,
  text,
} from "../../core/arguments.ts";
import { isProglogError } from "../../core/errors.ts";
import { readOptions } from "../os/options.ts";
import {
  type LogInfo as WireLog,
  Logs as Service,
} from "../rpc/gen/proglog/v1/logs_pb.ts";
import type { Ask } from "./ask.ts";
import { isDryRun, type Mode, type Plan, planOf } from "./plan.ts";

/** What is kept of a log: Infinity for all, "default" as the agents have it. */
export interface LogRetention {
  /** Newest bytes that stay. */
  readonly retentionBytes?: number | "default";
  /** How old a record may be. */
  readonly retentionMs?: number | "default";
}

/** Settings of a log; what is not given stays as it is. */
export interface LogChanges extends LogRetention {
  /** Up to 32; an empty value takes the label away. */
  readonly labels?: Readonly<Record<string, string>>;
}

const retention: Check<number | "default"> = (value, name) =>
  value === "default" ? value : limit(value, name);

const CHANGES = {
  retentionBytes: optional(retention),
  retentionMs: optional(retention),
  labels: optional(mapOf(text)),
} satisfies Checks<LogChanges>;
/** What a LogInfo has besides: a log can be made with the settings of another. */
const OF_LOGS: readonly (keyof LogInfo)[] = [
  "name",
  "id",
  "lowestOffset",
  "nextOffset",
  "sizeBytes",
  "appendedMs",
  "createdMs",
  "createdBy",
];

const LISTING = { prefix: optional(text) };

/** A log, as the leader sees it. */
export interface LogInfo extends Required<LogRetention> {
  /** Its name. */
  readonly name: string;
  /** Its number, which no other log gets, whatever its name. */
  readonly id: number;
  /** Of the oldest record. */
  readonly lowestOffset: number;
  /** Of the next record. */
  readonly nextOffset: number;
  /** About what it takes on a disk. */
  readonly sizeBytes: number;
  /** When its last record came, milliseconds since the epoch; undefined for none. */
  readonly appendedMs: number | undefined;
  /** When it was made; undefined for "default". */
  readonly createdMs: number | undefined;
  /** Subject of the certificate that created it; empty if unknown. */
  readonly createdBy: string;
  /** As they were given. */
  readonly labels: Readonly<Record<string, string>>;
}

/** A log, and what a change of its settings did, or would do. */
export interface AlteredLog {
  /** As it is now. */
  readonly log: LogInfo;
  /** What is kept no more. */
  readonly plan: Plan;
}

/** The logs of a cluster; `ProglogClient.logs`. */
export class Logs {
  readonly #ask: Ask;

  /** @internal */
  constructor(ask: Ask) {
    this.#ask = ask;
  }

  /**
   * Names have up to 200 letters, digits and ._- in words that "/" divides. Throws
   * `already_exists`.
   */
  async create(name: string, changes: LogChanges = {}): Promise<LogInfo> {
    const request = {
      name: text(name, "name"),
      settings: wireSettings(changesOf(changes, { call: "logs.create()" })),
    };
    return infoOf(await this.#ask(Service.method.create, request));
  }

  /**
   * Returns a log, and first creates it with `changes` if it does not exist. An
   * existing log keeps its settings, and needs no permission to create.
   */
  async ensure(name: string, changes: LogChanges = {}): Promise<LogInfo> {
    changesOf(changes, { call: "logs.ensure()" });
    try {
      return await this.describe(name);
    } catch (error) {
      if (!isProglogError(error, "not_found")) throw error;
    }
    try {
      return await this.create(name, changes);
    } catch (error) {
      if (!isProglogError(error, "already_exists")) throw error;
      return await this.describe(name);
    }
  }

  /** Those that the caller may use and that begin with `prefix`, by name. */
  async *list(options: { prefix?: string } = {}): AsyncGenerator<LogInfo> {
    const { prefix = "" } = readOptions(options, LISTING, {
      call: "logs.list()",
    });
    for (let page = "";;) {
      const request = { prefix, page };
      const answer = await this.#ask(Service.method.list, request);
      yield* answer.logs.map(infoOf);
      page = answer.nextPage;
      if (page === "") return;
    }
  }

  /** Throws `not_found`, with the nearest name. */
  async describe(name: string): Promise<LogInfo> {
    const request = { name: text(name, "name") };
    return infoOf(await this.#ask(Service.method.describe, request));
  }

  /** Changes what is given. */
  async alter(
    name: string,
    changes: LogChanges,
    mode: Mode = "do",
  ): Promise<AlteredLog> {
    const checked = changesOf(changes, {
      call: "logs.alter()",
      isDestructive: !isDryRun(mode),
    });
    const request = {
      name: text(name, "name"),
      settings: wireSettings(checked),
      defaultBytes: checked.retentionBytes === "default",
      defaultMs: checked.retentionMs === "default",
      dryRun: isDryRun(mode),
    };
    const answer = await this.#ask(Service.method.alter, request);
    return { log: infoOf(answer), plan: planOf(answer.plan) };
  }

  /** Its records stay where they are, and so do its cursors. */
  async rename(name: string, newName: string): Promise<LogInfo> {
    const request = {
      name: text(name, "name"),
      newName: text(newName, "newName"),
    };
    return infoOf(await this.#ask(Service.method.rename, request));
  }

  /** With its records and cursors. */
  async delete(name: string, mode: Mode = "do"): Promise<Plan> {
    const request = { name: text(name, "name"), dryRun: isDryRun(mode) };
    const answer = await this.#ask(Service.method.delete, request);
    return planOf(answer.plan);
  }
}

function changesOf(changes: LogChanges, rule: OptionsRule) {
  return readOptions(changes, CHANGES, {
    ...rule,
    name: "changes",
    extras: OF_LOGS,
    critical: ["retentionBytes", "retentionMs"],
  });
}

function wireSettings(changes: ReturnType<typeof changesOf>) {
  const { retentionBytes, retentionMs, labels = {} } = changes;
  return {
    labels,
    ...limitOut("retentionBytes", retentionBytes),
    ...limitOut("retentionMs", retentionMs),
  };
}

function limitOut(name: string, limit: number | "default" | undefined) {
  if (limit === undefined || limit === "default") return {};
  return { [name]: limit === Infinity ? 0n : BigInt(Math.round(limit)) };
}

function limitIn(limit: bigint | undefined): number | "default" {
  if (limit === undefined) return "default";
  return limit === 0n ? Infinity : Number(limit);
}

function infoOf(log: WireLog): LogInfo {
  return {
    name: log.name,
    id: log.id,
    lowestOffset: Number(log.lowestOffset),
    nextOffset: Number(log.nextOffset),
    sizeBytes: Number(log.sizeBytes),
    appendedMs: Number(log.appendedMs) || undefined,
    createdMs: Number(log.createdMs) || undefined,
    createdBy: log.createdBy,
    retentionBytes: limitIn(log.settings?.retentionBytes),
    retentionMs: limitIn(log.settings?.retentionMs),
    labels: log.settings?.labels ?? {},
  };
}
