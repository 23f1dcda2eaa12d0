/**
 * Defines the options of a gossip node and the services that it needs from its
 * host.
 */
import type { Clock, Random, Scheduler } from "../../core/env.ts";
import type { SwimTimings } from "../../core/swim/swim_timings.ts";
import type { SerfTimings } from "../../core/swim/serf/context.ts";
import type { Cipher } from "../../core/swim/wire/seal.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import type { GossipKeys } from "./keys.ts";
import type { ListenGossip, Resolver } from "./types.ts";

/** The configuration of a gossip node. */
export interface GossipOptions {
  /**
   * The node's name. It must be unique in the cluster and stable across
   * restarts and address changes.
   */
  readonly name: string;
  /** The `host:port` to listen on. */
  readonly bindAddr: string;
  /**
   * The `host:port` at which peers reach this node. Defaults to the bound
   * address.
   */
  readonly advertiseAddr?: string;
  readonly tags: Tags;
  /**
   * The name of the tag whose value permanently identifies a node. With it, a
   * node's change of address is accepted immediately.
   */
  readonly identityTag?: string;
  readonly timings: SwimTimings;
  readonly serfTimings: SerfTimings;
  /** The cipher, usually a `Keyring`. Without one, gossip is not encrypted. */
  readonly cipher?: Cipher;
  /**
   * The keyring that key queries modify, usually the same object as `cipher`.
   */
  readonly keys?: GossipKeys;
  /**
   * Whether to accept unencrypted messages even though there is a cipher.
   * Defaults to "refused".
   */
  readonly plainInput?: "refused" | "accepted";
  /**
   * A label that all nodes of the cluster must share. Traffic with another
   * label is dropped.
   */
  readonly label?: string;
  /** The compression of outgoing stream messages. Defaults to "lzw". */
  readonly streamCompression?: "lzw" | "none";
}

/** The clock, randomness and network of a gossip node. */
export interface GossipEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly resolver: Resolver;
  readonly listen: ListenGossip;
}
