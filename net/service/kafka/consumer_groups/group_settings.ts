/**
 * The settings of consumer groups and share groups. Kafka's keys have the defaults and
 * ranges of a Kafka 4.4 broker. The values that are set are stored as the named settings
 * of log 0 and the group's cursor name, so they are independent of the group's existence.
 */
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import type { LogId } from "../../../../core/ids.ts";
import { CONSUMER_TIMING } from "../../../../core/kafka/limits.ts";
import { quoteName } from "../../../../core/names.ts";
import type { GroupReplica } from "../../replica.ts";
import {
  boolean,
  configError,
  type ConfigKey,
  int,
  oneOf,
} from "../../topics/config_keys.ts";
import { toCursorName } from "../../../group_cursor_names.ts";

const SESSION_RANGE = { min: 45_000n, max: 60_000n };
const HEARTBEAT_RANGE = { min: 5_000n, max: 15_000n };
/** An ISO 8601 duration. The groups capture days, hours, minutes and seconds. */
const DURATION =
  /^P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?$/i;

const KEYS = {
  "consumer.heartbeat.interval.ms": int(
    BigInt(CONSUMER_TIMING.heartbeatIntervalMs),
    HEARTBEAT_RANGE,
  ),
  "consumer.session.timeout.ms": int(
    BigInt(CONSUMER_TIMING.sessionTimeoutMs),
    SESSION_RANGE,
  ),
  "proglog.delays.enable": boolean("false"),
  "proglog.order.by.key": boolean("false"),
  "proglog.rate.max": int(0n),
  "proglog.retry.backoff.ms": int(0n),
  "share.auto.offset.reset": {
    type: "string",
    defaultValue: "latest",
    expected: "latest, earliest or by_duration:PnDTnHnMn.nS",
    isValid: (value) => parseOffsetReset(value) !== undefined,
  },
  "share.delivery.count.limit": int(5n, { min: 2n, max: 10n }),
  "share.heartbeat.interval.ms": int(5_000n, HEARTBEAT_RANGE),
  "share.isolation.level": oneOf(["read_uncommitted", "read_committed"]),
  "share.partition.max.record.locks": int(2_000n, { min: 100n, max: 4_000n }),
  "share.record.lock.duration.ms": int(30_000n, { min: 15_000n, max: 60_000n }),
  "share.renew.acknowledge.enable": boolean("true"),
  "share.session.timeout.ms": int(45_000n, SESSION_RANGE),
} as const satisfies Readonly<Record<string, ConfigKey>>;

/** A key that groups accept. */
export type GroupKey = keyof typeof KEYS;

/** All keys that a group accepts, in alphabetical order. They are permanent. */
export const GROUP_KEYS: ReadonlyMap<string, ConfigKey> = new Map(
  Object.entries(KEYS),
);

/** The keys of Kafka that groups do not accept, with the reason. */
const UNSUPPORTED_KEYS = [
  [/^errors\.deadletterqueue\./, "dead records stay in their partition"],
  [/^streams\./, "the streams group protocol is not supported"],
  [/^(consumer|share)\.assign(ment|or)\./, "assignments are computed at once"],
] as const;

/** The settings of a group, with the defaults for those that are not set. */
export interface GroupSettings {
  /** The timing of the members that use the consumer protocol (KIP-848). */
  readonly consumerTiming: Record<keyof typeof CONSUMER_TIMING, number>;
  readonly shareSessionMs: number;
  readonly shareHeartbeatMs: number;
  /** The start of a new queue: an end of the partition, or the age of its first record. */
  readonly offsetReset: "latest" | "earliest" | { readonly ageMs: number };
  /** The time for which a member holds a record. */
  readonly lockMs: number;
  readonly allowsRenew: boolean;
  /** The number of deliveries after which a record becomes a dead letter. */
  readonly deliveryMax: number;
  /** Maximum number of locked records in one partition. */
  readonly recordLocksMax: number;
  /** The delay before the second delivery. Each further delay doubles. */
  readonly retryMs: number;
  /** Whether a record waits for the time in its `proglog-not-before` header. */
  readonly allowsDelays: boolean;
  readonly isByKey: boolean;
  /** Maximum number of deliveries per second in each topic, or 0 for no limit. */
  readonly rateMax: number;
}

/** Returns the settings of a group, which need not exist. */
export function readGroupSettings(
  { namedSettings }: Pick<GroupReplica, "namedSettings">,
  groupId: string,
): GroupSettings {
  const stored = namedSettings.get(toSettingsRow(groupId));
  const text = (key: GroupKey) => stored?.get(key) ?? KEYS[key].defaultValue;
  return {
    consumerTiming: {
      sessionTimeoutMs: Number(text("consumer.session.timeout.ms")),
      heartbeatIntervalMs: Number(text("consumer.heartbeat.interval.ms")),
    },
    shareSessionMs: Number(text("share.session.timeout.ms")),
    shareHeartbeatMs: Number(text("share.heartbeat.interval.ms")),
    offsetReset: parseOffsetReset(text("share.auto.offset.reset")) ?? "latest",
    lockMs: Number(text("share.record.lock.duration.ms")),
    allowsRenew: text("share.renew.acknowledge.enable") === "true",
    deliveryMax: Number(text("share.delivery.count.limit")),
    recordLocksMax: Number(text("share.partition.max.record.locks")),
    retryMs: Number(text("proglog.retry.backoff.ms")),
    allowsDelays: text("proglog.delays.enable") === "true",
    isByKey: text("proglog.order.by.key") === "true",
    rateMax: Number(text("proglog.rate.max")),
  };
}

/** Returns the settings of a group that are set, by their keys. */
export function readGroupConfigs(
  { namedSettings }: Pick<GroupReplica, "namedSettings">,
  groupId: string,
): ReadonlyMap<string, string> {
  const stored = namedSettings.get(toSettingsRow(groupId)) ?? [];
  return new Map([...stored].filter(([key]) => GROUP_KEYS.has(key)));
}

/** Returns the definition of a key. Throws `invalid_argument` if groups do not accept it. */
export function requireGroupKey(key: string): ConfigKey {
  const definition = GROUP_KEYS.get(key);
  if (definition !== undefined) return definition;
  const reason = UNSUPPORTED_KEYS.find(([pattern]) => pattern.test(key))?.[1];
  throw configError(
    reason === undefined
      ? `Unknown group configuration ${quoteName(key)}`
      : `Cannot set ${quoteName(key)}: ${reason}`,
  );
}

/** Returns the row that stores the settings of a group. */
export function toSettingsRow(groupId: string): CursorRef {
  return { logId: 0 as LogId, name: toCursorName(groupId) };
}

function parseOffsetReset(
  value: string,
): GroupSettings["offsetReset"] | undefined {
  if (value === "latest" || value === "earliest") return value;
  const match = DURATION.exec(/^by_duration:(.*)/.exec(value)?.[1] ?? "");
  if (match === null) return undefined;
  const part = (index: number) => Number(match[index]?.replace(",", ".") ?? 0);
  const seconds = ((part(1) * 24 + part(2)) * 60 + part(3)) * 60 + part(4);
  return { ageMs: Math.round(seconds * 1_000) };
}
