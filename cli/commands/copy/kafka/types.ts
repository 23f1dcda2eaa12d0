/** The types that the parts of a copy from Kafka share. */
import type { ProglogClient } from "../../../../net/client/mod.ts";
import type { KafkaClient } from "../../../../net/kafka_client/types.ts";

/** The two clusters of a copy. */
export interface Clusters {
  readonly source: KafkaClient;
  readonly target: ProglogClient;
  readonly signal: AbortSignal;
}

/** Something of the source that the copy cannot carry over, or has failed to. */
export interface Problem {
  readonly kind: "target" | "topic" | "setting" | "group" | "acl" | "quota";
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
  /** The offset from which each partition is verified. The default is its start. */
  readonly fromOffsets?: readonly number[];
}
