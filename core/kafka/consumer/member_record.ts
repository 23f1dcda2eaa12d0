/**
 * The replicated state of a member of a group of the consumer protocol. It is stored
 * as a classic member, so quotas, backups and listings need no second format. The
 * user data of its subscription holds `SETTINGS`, and that of its assignment holds
 * `PROGRESS`. One member stores the topic lists of all members
 * whose lists are equal. The layouts are permanent.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  convert,
  decode,
  encode,
  enumeration,
  type Layout,
  list,
  optional,
  struct,
  trailing,
  varint,
} from "../../bytes/layout.ts";
import { INT32, STRING } from "../../cluster/groups/consumer_group_codec.ts";
import type { StoredMember } from "../../cluster/groups/consumer_group_types.ts";
import { isProglogError } from "../../errors.ts";
import {
  decodeAssignmentUserData,
  decodeSubscription,
  encodeAssignment,
  encodeSubscription,
} from "../consumer_protocol.ts";
import {
  groupByTopic,
  NO_PARTITIONS,
  type Partition,
  type PartitionSet,
  toPartitionSet,
} from "./partitions.ts";
import { JOIN_EPOCH, type Subscription } from "./types.ts";

/** The properties that a member's requests set. */
export interface ConsumerSettings extends Subscription {
  readonly subject: string;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rackId?: string | undefined;
  /** The session timeout of a classic member. Other members use that of the group. */
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  /** The topics whose partitions the member may receive, in ascending order. */
  readonly topics: readonly string[];
  readonly assignor?: string | undefined;
  /** The assignment strategies of a classic member. Other members have none. */
  readonly protocolNames: readonly string[];
}

/** The progress of a member towards its target. */
export interface Progress {
  readonly epoch: number;
  /** The epoch that the member still has if it missed the response with `epoch`. */
  readonly previousEpoch: number;
  /** The partitions that the member may consume. */
  readonly assigned: PartitionSet;
  /** The partitions that the member must give up, and may still be consuming. */
  readonly revoking: PartitionSet;
  /** The partitions that the assignor has chosen for the member. */
  readonly target: PartitionSet;
}

/** A member's part in topic lists that are stored once. */
export interface ListSharing {
  /** Identifies the lists within the group. */
  readonly id: number;
  /** The holder stores `topics` and `topicNames`, and the borrowers omit them. */
  readonly role: "holder" | "borrower";
}

/** The replicated state of a member. */
export interface MemberRecord {
  readonly id: string;
  readonly instanceId: string | undefined;
  settings: ConsumerSettings;
  progress: Progress;
  /** How the member shares its stored topic lists with others; undefined if it does not. */
  sharing?: ListSharing | undefined;
}

/** The settings of a member before its first request. */
export const NO_SETTINGS: ConsumerSettings = {
  subject: "",
  clientId: "",
  clientHost: "",
  sessionTimeoutMs: 0,
  rebalanceTimeoutMs: 0,
  topicNames: [],
  topicRegex: "",
  topics: [],
  protocolNames: [],
};

/** The progress of a new member. */
export const NO_PROGRESS: Progress = {
  epoch: JOIN_EPOCH,
  previousEpoch: JOIN_EPOCH,
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  target: NO_PARTITIONS,
};

const SETTINGS = struct({
  subject: STRING,
  rackId: optional(STRING),
  /** Absent if the names equal the topics of the enclosing subscription. */
  topicNames: optional(list(STRING)),
  topicRegex: STRING,
  assignor: optional(STRING),
  protocolNames: list(STRING),
  sharing: trailing(
    struct({ id: varint, role: enumeration(["holder", "borrower"]) }),
  ),
});

const PARTITIONS: Layout<PartitionSet> = convert(
  list(struct({
    topicId: varint,
    topic: STRING,
    partitions: list(struct({ index: varint, epoch: varint })),
  })),
  {
    toStored: (set: PartitionSet) =>
      Array.from(
        Map.groupBy(set.values(), ({ topicId }) => topicId),
        ([topicId, partitions]) => ({
          topicId,
          topic: partitions[0]!.topic,
          partitions,
        }),
      ),
    fromStored: (topics) =>
      toPartitionSet(
        topics.flatMap(({ topicId, topic, partitions }) =>
          partitions.map(({ index, epoch }) => ({
            topicId,
            topic,
            index,
            epoch,
          }))
        ),
      ),
  },
);

const PROGRESS: Layout<Progress> = struct({
  epoch: INT32,
  previousEpoch: INT32,
  assigned: PARTITIONS,
  revoking: PARTITIONS,
  target: PARTITIONS,
});

/** Reports whether a member uses JoinGroup and SyncGroup. */
export function isClassic({ settings }: MemberRecord): boolean {
  return settings.protocolNames.length > 0;
}

/** Returns the partitions that a member may be consuming. */
export function listHeld({ assigned, revoking }: Progress): Partition[] {
  return [...assigned.values(), ...revoking.values()];
}

/** Returns the distinct names in ascending order. */
export function sortNames(names: readonly string[]): readonly string[] {
  const isSorted = names.every((name, index) =>
    index === 0 || names[index - 1]! < name
  );
  return isSorted ? names : [...new Set(names)].sort();
}

/** Reports whether two lists have the same names in the same order. */
export function equalNames(
  a: readonly string[],
  b: readonly string[],
): boolean {
  return a === b ||
    (a.length === b.length && a.every((name, index) => name === b[index]));
}

/** Returns the `metadata` of a stored member. */
export function encodeSettings(
  { settings, sharing }: MemberRecord,
): Uint8Array {
  const lists = sharing?.role === "borrower" ? NO_SETTINGS : settings;
  const { topics } = lists;
  const topicNames = equalNames(lists.topicNames, topics)
    ? undefined
    : lists.topicNames;
  const userData = encode(SETTINGS, { ...settings, topicNames, sharing });
  return encodeSubscription({ topics, userData }).slice();
}

/** Returns the `assignment` of a stored member. */
export function encodeProgress(progress: Progress): Uint8Array {
  const held = groupByTopic(listHeld(progress));
  return encodeAssignment(held, encode(PROGRESS, progress)).slice();
}

/** Returns a member in its stored form, with the given encoded fields. */
export function toStoredMember(
  { id, instanceId, settings }: MemberRecord,
  { metadata, assignment }: Pick<StoredMember, "metadata" | "assignment">,
): StoredMember {
  const { clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } =
    settings;
  return {
    id,
    instanceId,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    metadata,
    assignment,
  };
}

/**
 * Decodes stored members. It omits those that damage has left incomplete: members in
 * the classic format, if the entry that converted their group is lost, borrowers
 * without a holder, and holders whose lists have another holder.
 */
export function decodeMembers(stored: readonly StoredMember[]): MemberRecord[] {
  const records = stored.flatMap((member) => decodeMember(member) ?? []);
  const holders = new Map<number, ConsumerSettings>();
  for (const { sharing, settings } of records) {
    if (sharing?.role === "holder") holders.set(sharing.id, settings);
  }
  return records.flatMap((record) => {
    if (record.sharing === undefined) return record;
    const holder = holders.get(record.sharing.id);
    if (record.sharing.role === "holder") {
      return holder === record.settings ? record : [];
    }
    if (holder === undefined) return [];
    const { topics, topicNames } = holder;
    return { ...record, settings: { ...record.settings, topics, topicNames } };
  });
}

function decodeMember(stored: StoredMember): MemberRecord | undefined {
  const { id, instanceId, metadata, assignment, ...fields } = stored;
  const { topics = [], userData = EMPTY_BYTES } =
    decodeSubscription(metadata) ?? {};
  const progressBytes = decodeAssignmentUserData(assignment) ?? EMPTY_BYTES;
  try {
    const { topicNames = topics, sharing, ...rest } = decode(
      SETTINGS,
      userData,
      "a member",
    );
    return {
      id,
      instanceId,
      settings: { ...fields, ...rest, topics, topicNames },
      progress: decode(PROGRESS, progressBytes, "a member"),
      sharing,
    };
  } catch (error) {
    if (isProglogError(error, "corrupt")) return undefined;
    throw error;
  }
}
