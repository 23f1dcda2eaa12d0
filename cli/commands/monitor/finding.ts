/** The type that all health checks return. */

/** A problem of the cluster or of one node. */
export interface Finding {
  /**
   * "down" if writes fail, or "care" for a warning: writes succeed, but an
   * operator should act. Both values are part of the JSON output.
   */
  readonly severity: "down" | "care";
  /** The name of the affected node; empty for the cluster as a whole. */
  readonly node: string;
  readonly problem: string;
  readonly remedy: string;
  /** The name of the shared table, if the problem is that it is nearly full. */
  readonly table?: string;
  /** The name of a setting that differs among nodes, or "ca" if the CA expires. */
  readonly setting?: string;
  /** Set if the problem is that appends are throttled. */
  readonly throttled?: boolean;
  /** Set if the problem is that a node is low on memory. */
  readonly memory?: boolean;
  /** Set if the problem is that a forced election may have lost records. */
  readonly loss?: boolean;
  /** The subject, if the problem is that a token or client certificate expires. */
  readonly credential?: string;
  /** The transactional ID, if the problem is an open transaction. */
  readonly transaction?: string;
  /** Set if the problem is that the restore of a topic is incomplete. */
  readonly restore?: boolean;
  /** Set if the problem is that a queue assigns no job. */
  readonly queue?: boolean;
}
