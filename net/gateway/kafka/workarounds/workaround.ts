/** The interface of the workarounds for client libraries that mishandle a failover. */
import type { KafkaConnection, KafkaContext, Route } from "../route.ts";

/** An open connection, with the facts that identify its client. */
export interface OpenConnection extends KafkaConnection {
  readonly subject: string;
  /** Whether the client has sent nothing beyond the set-up of the connection. */
  readonly isUnused: boolean;
}

/** The dependencies of a workaround. */
export interface WorkaroundContext
  extends Pick<KafkaContext, "service" | "scheduler" | "clock"> {
  readonly listConnections: () => Iterable<OpenConnection>;
  /** Returns the broker IDs of the voters that Metadata omits on a connection. */
  readonly listStoppedIds: (connection: KafkaConnection) => readonly number[];
}

/** The measures that help one client library through a failover. */
export interface Workaround {
  /** Returns a route that applies the workaround, or the same route if it needs none. */
  wrap(route: Route): Route;
  /** Must be called when this node has become the leader. */
  handleElection(): void;
  /** Cancels all timers. */
  stop?(): void;
}
