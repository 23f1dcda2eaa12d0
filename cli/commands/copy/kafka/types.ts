/** The types that the parts of a copy from Kafka share. */
import type { OffsetRange } from "../../../../core/pack/run.ts";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import type { KafkaClient } from "../../../../net/kafka_client/types.ts";
import type { TargetFlags } from "../../../shared/target_flags.ts";

/** The two clusters of a copy. */
export interface Clusters {
  readonly source: KafkaClient;
  readonly target: ProglogClient;
  readonly signal: AbortSignal;
}

/** The options of a copy. In `selection` and `exclude`, a * matches any text of a name. */
export interface CopyOptions {
  readonly follow: boolean;
  readonly dryRun: boolean;
  readonly json: boolean;
  /** The patterns of the topics to copy, separated by commas. */
  readonly selection: string;
  readonly exclude?: readonly string[];
  /** The optional parts: "acls", "quotas", "settings" and "deletions". */
  readonly include?: readonly string[];
  readonly outageMsMax: number;
  /** The flags that the commands of a remedy need. By default, they need none. */
  readonly targetFlags?: TargetFlags;
  /** Replaces `QUIET_MS`. */
  readonly quietMs?: number;
}

/** Something of the source that the copy cannot carry over, or has failed to. */
export interface Problem {
  readonly kind:
    | "source"
    | "target"
    | "topic"
    | "setting"
    | "group"
    | "acl"
    | "quota";
  /** The name of the topic or group, or a description of the ACL or quota. */
  readonly name: string;
  /** The cause and, if there is one, the remedy. */
  readonly message: string;
  /** Whether it prevents the switch. Otherwise it is a notice. */
  readonly isBlocking: boolean;
}

/** A topic that is copied. It has the same name on both sides. */
export interface CopiedTopic {
  readonly name: string;
  /** The first offset that is not copied yet, for each partition. */
  readonly nextOffsets: readonly number[];
  /** The ends of the offsets that are known to be from the source. The default is `nextOffsets`. */
  readonly copiedEnds?: readonly number[];
  /** The partitions in which no copy has appended beyond `copiedEnds`. */
  readonly closed?: ReadonlySet<number>;
  /** The offset from which each partition is verified. The default is its start. */
  readonly fromOffsets?: readonly number[];
  /** The offset up to which each partition is known to equal the source, or -1. The default is `nextOffsets`. */
  readonly equalEnds?: readonly number[];
  /** The partitions in which the clusters are known to differ. */
  readonly differing?: ReadonlySet<number>;
  /** The result of `describeLeader` for each partition when it was checked. */
  readonly leaders?: readonly string[];
  /** The ID of each partition's log on the target when it was checked, or 0 if it had none. */
  readonly logIds?: readonly number[];
  /** The partitions whose ends on the target have not been checked. */
  readonly unchecked?: ReadonlySet<number>;
  /** The range of source offsets that the target has deleted, by partition. */
  readonly deleted?: readonly OffsetRange[];
  /** The start of each partition on the target. It may be beyond the source's end. */
  readonly targetStarts?: readonly number[];
  /** The offset of the last tombstone that has expired only on the target, by partition. */
  readonly expiredOffsets?: readonly number[];
  /** Whether the source is compacted. After the switch, the target may differ. */
  readonly isCompacted?: boolean;
}
