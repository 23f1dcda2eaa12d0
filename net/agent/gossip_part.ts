/**
 * Gossip of an agent: who is there. Binds, joins the seeds in the background
 * until one answers, tells members and their changes, and leaves in order.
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

/** Kept in the data directory once keys were changed at run time. */
const KEYRING_FILE = "gossip_keyring.json";
/** How often who is missed is looked for at all addresses that are known. */
const REJOIN_INTERVAL_MS = 2_000;
/** How many of these until seeds that nobody misses are called on, too; */
const ALL_SEEDS_EVERY = 15;
/** by a node that no cluster has yet, as what keeps it out may be over. */
const ALL_SEEDS_WAITING_EVERY = 2;

export interface GossipPartOptions {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly network: Pick<GossipEnvironment, "resolver" | "listen">;
  /** Read when gossip starts: the port for clients is known by then. */
  readonly tags: () => Tags;
  /** "host:port" for peers of the log's members that gossip does not see alive. */
  readonly missing: () => readonly string[];
  /** Whether the node is in no cluster yet. */
  readonly isWaiting: () => boolean;
  /** Called when every seed has been called on, see `silentSeeds`. */
  readonly onSeedsCalled?: () => void;
  /** Called with each change of a member, and with conflicts and notices. */
  readonly onEvent?: (event: GossipEvent) => void;
}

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
  /** As they were at the end: calls that are still open forward by them. */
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
   * How many addresses of seeds did not answer when all were called on last;
   * undefined before that.
   */
  get silentSeeds(): number | undefined {
    return this.#part.options.joinSeeds.length === 0 ? 0 : this.#silentSeeds;
  }

  /** Undefined when gossip is not encrypted. */
  get keyring(): Keyring | undefined {
    return this.#keyring;
  }

  /** On all nodes; rejects with `invalid_argument` when gossip is not encrypted. */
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

  /** The key file of the configuration, unless keys were changed since. */
  #openKeys(): Keyring | undefined {
    const { options, host } = this.#part;
    const { gossipKeyFile, dataDirectory } = options;
    if (gossipKeyFile === undefined) return undefined;
    const keyringFile = `${dataDirectory}/${KEYRING_FILE}`;
    const source = { keyFile: gossipKeyFile, keyringFile };
    const { keyring, isKeyFileIgnored } = openKeyring(source);
    if (isKeyFileIgnored) {
      host.logger.warn(
        "gossip uses the keyring that was changed at run time, not the key file, which has another key: remove one of them",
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
   * For as long as we run: who answered may have been alone with us, members may
   * come back elsewhere, and nobody but we may know where the others were.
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

  /** Those of the configuration, and where the others have been seen. */
  #seeds(): string[] {
    const { joinSeeds } = this.#part.options;
    return [...new Set([...joinSeeds, ...this.#known?.addresses ?? []])];
  }

  /** The hosts of members, at the port that we have ourselves. */
  #guesses(missed: readonly string[]): string[] {
    const { port } = this.#part.options.bindAddress;
    if (port === 0) return [];
    return missed.map((address) =>
      formatEndpoint({ host: requireEndpoint(address).host, port })
    );
  }

  /** Addresses of other nodes, those that live first. */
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

  /** A node that waits to join repeats its name every few seconds. */
  #tellConflict(event: GossipEvent & { kind: "name_conflict" }): void {
    const known = formatEndpoint(event.known);
    const claimed = formatEndpoint(event.claimed);
    this.#notices.add({
      level: "error",
      message: event.isOurs
        ? "another node uses this node's name: give one of them another --node-name"
        : "two live nodes have one name",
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

/** Empty where none is needed. */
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
