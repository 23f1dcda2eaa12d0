/**
 * Raft as an embeddable, synchronous state machine. Its inputs are time,
 * messages and proposals, and its output is a `Ready` that lists what to
 * persist, send and apply. The application provides the log, the network, the
 * clock and randomness. See examples/embedded_raft.ts for a complete program.
 * @module
 */
export { LOG_START, logIndex, type LogPoint, term } from "../../core/ids.ts";
export type { LogIndex, Term } from "../../core/ids.ts";
export type { BlockedElection } from "../../core/raft/blocked_election.ts";
export { makeBootstrap } from "../../core/raft/bootstrap.ts";
export { Raft } from "../../core/raft/raft.ts";
export type { RaftOptions } from "../../core/raft/raft.ts";
export {
  RAFT_CONFIG_DEFAULT,
  type RaftConfig,
} from "../../core/raft/config.ts";
export type {
  Configuration,
  ConfigurationEntry,
} from "../../core/raft/configuration.ts";
export type { LogView } from "../../core/raft/log_view.ts";
export type {
  Message,
  Outgoing,
  ReceivedEntry,
} from "../../core/raft/messages.ts";
export type {
  HardState,
  Persist,
  PersistEntry,
  Proposal,
  RaftEvent,
  Ready,
} from "../../core/raft/ready.ts";
export { createRandom } from "../os/random.ts";
