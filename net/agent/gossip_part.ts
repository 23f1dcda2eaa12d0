/**
 * Runs gossip for an agent. It binds the gossip port, joins the seeds in the
 * background, reports membership changes, and leaves gracefully on shutdown.
 */
import {
  TAG_NODE_ID,
  TAG_RPC_ADDRESS,
  toNodeViews,
  withoutFormerNames,
} from "../../core/cluster/node_view.ts";
import { ProglogError } from "../../core/errors.ts";
import { TIMINGS_LAN } from "../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../core/swim/serf/context.ts";
import type { GossipEvent, MemberView } from "../../core/swim/serf/events.ts";
import { formatEndpoint, requireEndpoint } from "../../core/address.ts";
import type {
  KeyOperation,
  KeyReport,
} from "../../core/swim/wire/serf_keys.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { toWholeSecond } from "../../core/whole_second.ts";
import { type GossipEnvironment, GossipNode } from "../gossip/node.ts";
import type { SeedRound } from "../gossip/join.ts";
import { type Keyring, openKeyring } from "../gossip/keyring.ts";
import { JoinProgress } from "./addresses/join_progress.ts";
import { KnownPeers } from "./cluster/known_peers.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import { RemoteLines } from "./remote_lines.ts";

/**
 * The file in the data directory that stores the keyring once keys have been
 * changed at run time.
 */
const KEYRING_FILE = "gossip_keyring.json";
/**
 * Interval between attempts to reach missing members at all known addresses.
 */
const REJOIN_INTERVAL_MS = 2_000;
/**
 * The number of rejoin intervals between contacts with the seeds when no member
 * is missing.
 */
const ALL_SEEDS_EVERY = 15;
/** The same for a node that is not in a cluster yet, which retries sooner. */
const ALL_SEEDS_WAITING_EVERY = 2;

/** The dependencies of a `GossipPart`. */
export interface GossipPartOptions {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly network: Pick<GossipEnvironment, "resolver" | "listen">;
  /**
   * Returns the tags to advertise. It is first called when gossip starts, by
   * which time the RPC port is known.
   */
  readonly tags: () => Tags;
  /**
   * Returns the RPC addresses of the Raft members that gossip does not report
   * as alive.
   */
  readonly missing: () => readonly string[];
  /** Reports whether the node is still waiting to join a cluster. */
  readonly isWaiting: () => boolean;
  /** Called after each round of requests to the seeds. See `silentSeeds`. */
  readonly onSeedsCalled?: () => void;
  /** Called for each membership change, name conflict and notice. */
  readonly onEvent?: (event: GossipEvent) => void;
}

/** Discovers other nodes and tracks whether they are alive. */
export class GossipPart implements Part {
  readonly name = "gossip";
  readonly #part: GossipPartOptions;
  readonly #notices: RemoteLines;
  readonly joinProgress: JoinProgress;
  #node: GossipNode | undefined;
  #keyring: Keyring | undefined;
  #known: KnownPeers | undefined;
  #cancelRejoin: () => void = () => undefined;
  #isStopping = false;
  #silentSeeds: number | undefined;
  /**
   * The members at shutdown, which in-flight calls still need for forwarding.
   */
  #lastMembers: MemberView[] | undefined;

  constructor(part: GossipPartOptions) {
    this.#part = part;
    this.#notices = new RemoteLines(part.host);
    this.joinProgress = new JoinProgress(part.host);
  }

  /** Returns each node under its current name. Works after `stop` too. */
  members(): MemberView[] {
    return this.#lastMembers ?? withoutFormerNames(this.#node?.members() ?? []);
  }

  /**
   * The number of seed addresses that did not respond in the last round, or
   * undefined until the first round has completed.
   */
  get silentSeeds(): number | undefined {
    return this.#part.options.joinSeeds.length === 0 ? 0 : this.#silentSeeds;
  }

  /** The encryption keys, or undefined if gossip is not encrypted. */
  get keyring(): Keyring | undefined {
    return this.#keyring;
  }

  /**
   * Applies a key operation on all nodes. Rejects with `invalid_argument` if
   * gossip is not encrypted.
   */
  async changeKey(
    { operation, key }: { operation: KeyOperation; key: string },
  ): Promise<KeyReport> {
    if (this.#keyring === undefined || this.#node === undefined) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot change gossip keys: gossip is not encrypted",
      );
    }
    return await this.#node.changeKeys({ operation, key: parseGossipKey(key) });
  }

  /** The gossip node, or undefined until the part has started. */
  get node(): GossipNode | undefined {
    return this.#node;
  }

  async start(): Promise<void> {
    const { options, host, network, tags } = this.#part;
    this.#keyring = this.#openKeys();
    const cipher = this.#keyring;
    const node = new GossipNode(
      {
        name: options.nodeName,
        bindAddr: formatEndpoint(options.bindAddress),
        ...(options.advertiseAddress === undefined ? {} : {
          advertiseAddr: formatEndpoint(options.advertiseAddress),
        }),
        tags: tags(),
        identityTag: TAG_NODE_ID,
        timings: TIMINGS_LAN,
        serfTimings: SERF_TIMINGS,
        ...(cipher === undefined ? {} : { cipher, keys: cipher }),
      },
      { ...host, ...network },
      (event) => this.#tell(event),
    );
    this.#known = new KnownPeers(host, options.dataDirectory);
    await node.start();
    this.#node = node;
    host.logger.info("gossiping", {
      bind_addr: formatEndpoint(node.local),
      encrypted: cipher !== undefined,
    });
    this.#join(node);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#cancelRejoin();
    await this.#known?.flush();
    await this.#node?.leave();
    this.#lastMembers = this.members();
    await this.#node?.stop();
    this.#notices.stop();
  }

  /**
   * Loads the stored keyring if keys were changed at run time, and otherwise
   * the configured key file.
   */
  #openKeys(): Keyring | undefined {
    const { options, host } = this.#part;
    const { gossipKeyFile, dataDirectory } = options;
    if (gossipKeyFile === undefined) return undefined;
    const keyringFile = `${dataDirectory}/${KEYRING_FILE}`;
    const source = { keyFile: gossipKeyFile, keyringFile };
    const { keyring, isKeyFileIgnored } = openKeyring(source);
    if (isKeyFileIgnored) {
      host.logger.warn(
        "the gossip key file differs from the keyring changed at run time and is ignored: remove one of the two files",
        { keyring_file: keyringFile, gossip_key_file: gossipKeyFile },
      );
    }
    return keyring;
  }

  #join(node: GossipNode): void {
    const { options, host } = this.#part;
    const { joinSeeds, joinTimeoutMs } = options;
    if (joinSeeds.length === 0) return this.#look(node, 1);
    this.#lookLater(node, 1);
    const limit = joinTimeoutMs === undefined
      ? {}
      : { timeoutMs: joinTimeoutMs };
    const onRound = (round: SeedRound) => {
      this.joinProgress.seedsCalled(round);
      this.#called(round);
    };
    node.join(this.#seeds(), { ...limit, onRound }).then((outcome) => {
      if (!outcome.ok && outcome.reason === "timed_out") {
        const { advice } = this.joinProgress;
        host.fail(
          new ProglogError(
            "unavailable",
            `Cannot join: none of ${
              joinSeeds.join(", ")
            } answered in ${joinTimeoutMs} ms${
              advice === undefined ? "" : `: ${advice}`
            }`,
            { details: { kind: "join" } },
          ),
        );
      }
    }, (cause) => host.fail(cause));
  }

  /**
   * Contacts seeds and missing members, and schedules the next round.
   *
   * This continues for the life of the agent: the seed that responded may
   * itself have been isolated, members may return at other addresses, and this
   * node may be the only one that knows their previous addresses.
   */
  #look(node: GossipNode, round: number): void {
    if (this.#isStopping) return;
    const { options, missing, isWaiting } = this.#part;
    const missed = missing();
    const every = isWaiting() ? ALL_SEEDS_WAITING_EVERY : ALL_SEEDS_EVERY;
    const isAlone = node.members().every(({ name, status }) =>
      name === options.nodeName || status !== "alive"
    );
    if (!isAlone) {
      this.joinProgress.checkReachable(
        this.#part.tags()[TAG_RPC_ADDRESS] ?? "",
      );
    }
    if (missed.length > 0 || isAlone) {
      this.#call(node, [...this.#seeds(), ...this.#guesses(missed)]);
    } else if (round % every === 0) {
      this.#call(node, options.joinSeeds);
    }
    this.#lookLater(node, round + 1);
  }

  #lookLater(node: GossipNode, round: number): void {
    const { clock, scheduler } = this.#part.host;
    this.#cancelRejoin = scheduler.after(
      toWholeSecond(clock.wallMs(), REJOIN_INTERVAL_MS),
      () => this.#look(node, round),
    );
  }

  #call(node: GossipNode, seeds: readonly string[]): void {
    const { host } = this.#part;
    const called = (round: SeedRound) => this.#called(round);
    node.rejoin([...new Set(seeds)]).then(called).catch((cause) => {
      if (!this.#isStopping) host.fail(cause);
    });
  }

  #called({ failures }: SeedRound): void {
    this.#silentSeeds = failures.length;
    this.#part.onSeedsCalled?.();
  }

  /** Returns the configured seeds and the stored addresses of known peers. */
  #seeds(): string[] {
    const { joinSeeds } = this.#part.options;
    return [...new Set([...joinSeeds, ...this.#known?.addresses ?? []])];
  }

  /**
   * Guesses the gossip addresses of missing members by combining their hosts
   * with this node's gossip port.
   */
  #guesses(missed: readonly string[]): string[] {
    const { port } = this.#part.options.bindAddress;
    if (port === 0) return [];
    return missed.map((address) =>
      formatEndpoint({ host: requireEndpoint(address).host, port })
    );
  }

  /** Stores the gossip addresses of the other nodes, live nodes first. */
  #rememberPeers(): void {
    const node = this.#node;
    if (node === undefined || this.#isStopping) return;
    const { options, missing } = this.#part;
    const members = node.members();
    const ours = new Set(toNodeViews(members).map(({ name }) => name));
    ours.delete(options.nodeName);
    const isLate = ({ status }: MemberView) => status === "alive" ? 0 : 1;
    const seen = members.filter(({ name }) => ours.has(name))
      .sort((left, right) => isLate(left) - isLate(right))
      .map(formatEndpoint);
    if (seen.length === 0) return;
    this.#known?.update(seen, missing().length > 0 ? "keep" : "forget");
  }

  /**
   * Logs a name conflict. The line is throttled because a joining node repeats
   * its name every few seconds.
   */
  #tellConflict(event: GossipEvent & { kind: "name_conflict" }): void {
    const known = formatEndpoint(event.known);
    const claimed = formatEndpoint(event.claimed);
    this.#notices.add({
      level: "error",
      message: event.isOurs
        ? "another node uses this node's name: give one of them another --node-name"
        : "two live nodes have the same name",
      source: `${known} ${claimed} ${event.name}`,
      fields: { member: event.name, known, claimed },
    });
  }

  #notice(message: string): void {
    this.#notices.add({ level: "warn", message, source: "" });
  }

  #tell(event: GossipEvent): void {
    if (event.kind === "notice") this.#notice(event.text);
    else if (event.kind === "name_conflict") this.#tellConflict(event);
    else logEvent(event, this.#part);
    if (event.kind.startsWith("member_")) this.#rememberPeers();
    this.#part.onEvent?.(event);
  }
}

/**
 * Decodes a base64 key. The key is empty for operations that do not need one.
 */
function parseGossipKey(text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text);
  } catch (cause) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot use the gossip key "${text}": it is not base64`,
      { cause },
    );
  }
}

function logEvent(event: GossipEvent, { host }: GossipPartOptions): void {
  const { logger } = host;
  switch (event.kind) {
    case "member_join":
    case "member_update":
    case "member_leave":
    case "member_failed":
    case "member_reap":
      return logger.info(event.kind.replace("_", " "), {
        member: event.member.name,
        address: formatEndpoint(event.member),
      });
    default:
      return;
  }
}
