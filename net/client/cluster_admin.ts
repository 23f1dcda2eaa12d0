/**
 * The calls with which an operator changes a cluster or a node. Each validates its
 * arguments, and chooses where its request goes and whether it may be repeated.
 * `ProglogClient` publishes and documents them.
 */
import {
  invalidArgumentError,
  oneOf,
  optional,
  readOptions,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import {
  Admin,
  type FeatureLevel,
  type GossipKeyResponse,
  KeyOperation,
  type RaiseFeatureLevelResponse,
  type SetLogLevelResponse,
  type TransferLeaderResponse,
} from "../rpc/gen/proglog/v1/admin_pb.ts";
import type {
  DescMessage,
  DescMethodUnary,
  MessageInitShape,
  MessageShape,
} from "../rpc/protobuf.ts";
import {
  type CallPolicy,
  LEADER_ONCE,
  LEADER_REPEATABLE,
  NODE_ONCE,
  NODE_REPEATABLE,
} from "./unary.ts";
import type { Logs } from "./logs.ts";
import {
  DRAIN_CHECKS,
  type DrainOptions,
  type DrainResult,
  fromWirePlan,
  isDryRun,
  type Mode,
  type Plan,
  REMOVE_NODE_CHECKS,
  type RemoveNodeOptions,
  toTrimRequest,
  type TrimOptions,
  type TrimResult,
} from "./plan.ts";
import { type LogSelector, SELECTOR_CHECKS } from "./selectors.ts";
import { type ChangeMode, toModeFields } from "./plan_scope.ts";

/** Makes a unary call, with the routing and the retries of `policy`. */
export type Invoke = <I extends DescMessage, O extends DescMessage>(
  policy: Omit<CallPolicy, "onFailure">,
  method: DescMethodUnary<I, O>,
  request: MessageInitShape<I>,
) => Promise<MessageShape<O>>;

const TRANSFER_CHECKS = { ...SELECTOR_CHECKS, to: optional(text) };
const GOSSIP_KEY_CHECKS = {
  operation: oneOf([
    KeyOperation.LIST,
    KeyOperation.INSTALL,
    KeyOperation.USE,
    KeyOperation.REMOVE,
  ]),
  key: optional(text),
};

/** Implements the operator's methods of `ProglogClient`. */
export class ClusterAdmin {
  readonly #invoke: Invoke;
  readonly #logs: Logs;

  constructor(invoke: Invoke, logs: Logs) {
    this.#invoke = invoke;
    this.#logs = logs;
  }

  async trim(options: TrimOptions): Promise<TrimResult> {
    const request = await toTrimRequest(
      options,
      this.#logs,
      (method, message) => this.#invoke(LEADER_REPEATABLE, method, message),
    );
    let address = "";
    const onAttempt = (target: string): void => void (address = target);
    const response = await this.#invoke(
      { ...NODE_REPEATABLE, failsOverToLeader: true, onAttempt },
      Admin.method.trim,
      request,
    );
    return {
      lowestOffset: Number(response.lowestOffset),
      address,
      removedBytes: Number(response.removedBytes),
      plan: fromWirePlan(response.plan),
    };
  }

  async pinFeatureLevel(level?: WholeNumber): Promise<FeatureLevel> {
    const pin = optional(checkFeatureLevel)(level, "level");
    const request = pin === undefined ? {} : { level: pin };
    const { pinFeatureLevel } = Admin.method;
    return (await this.#invoke(LEADER_REPEATABLE, pinFeatureLevel, request))
      .featureLevel!;
  }

  async raiseFeatureLevel(
    level: WholeNumber | undefined,
    mode: Mode,
  ): Promise<RaiseFeatureLevelResponse> {
    const target = optional(checkFeatureLevel)(level, "level");
    const { raiseFeatureLevel } = Admin.method;
    return await this.#invoke(LEADER_REPEATABLE, raiseFeatureLevel, {
      ...(target !== undefined && { level: target }),
      dryRun: isDryRun(mode),
    });
  }

  async gossipKey(
    request: { operation: KeyOperation; key: string },
  ): Promise<GossipKeyResponse> {
    const { operation, key = "" } = readOptions(request, GOSSIP_KEY_CHECKS, {
      call: "gossipKey()",
      name: "request",
    });
    return await this.#invoke(NODE_REPEATABLE, Admin.method.gossipKey, {
      operation,
      key,
    });
  }

  async transferLeader(
    request: LogSelector & { to?: string },
  ): Promise<TransferLeaderResponse> {
    const { topic, log = topic ?? "", to = "" } = readOptions(
      request,
      TRANSFER_CHECKS,
      {
        call: "transferLeader()",
        name: "request",
      },
    );
    return await this.#invoke(LEADER_ONCE, Admin.method.transferLeader, {
      log,
      to,
    });
  }

  async removeNode(options: RemoveNodeOptions): Promise<Plan> {
    const { node, mode, living } = readOptions(options, REMOVE_NODE_CHECKS, {
      call: "removeNode()",
      name: "removal",
    });
    const force = living === "removed";
    const request = { node, ...toModeFields(mode), force };
    const { method } = Admin;
    return fromWirePlan(
      (await this.#invoke(LEADER_ONCE, method.removeNode, request)).plan,
    );
  }

  async leave(nodeId: string, mode: ChangeMode): Promise<Plan> {
    const request = {
      nodeId: text(nodeId, "nodeId"),
      ...toModeFields(mode),
    };
    return fromWirePlan(
      (await this.#invoke(NODE_ONCE, Admin.method.leave, request)).plan,
    );
  }

  async drain(options: DrainOptions): Promise<DrainResult> {
    const { end = false, mode } = readOptions(options, DRAIN_CHECKS, {
      call: "drain()",
      name: "draining",
    });
    const request = { end, dryRun: isDryRun(mode) };
    const response = await this.#invoke(NODE_ONCE, Admin.method.drain, request);
    const { nodeName, leadsStill } = response;
    return { nodeName, leadsStill, plan: fromWirePlan(response.plan) };
  }

  async forceElection(mode: ChangeMode): Promise<Plan> {
    const request = toModeFields(mode);
    const method = Admin.method.forceElection;
    return fromWirePlan((await this.#invoke(NODE_ONCE, method, request)).plan);
  }

  async dismissLoss(mode: Mode): Promise<Plan> {
    const request = { dryRun: isDryRun(mode) };
    const method = Admin.method.dismissLoss;
    return fromWirePlan(
      (await this.#invoke(LEADER_ONCE, method, request)).plan,
    );
  }

  async setLogLevel(level: string): Promise<SetLogLevelResponse> {
    const request = { level: text(level, "level") };
    return await this.#invoke(
      NODE_REPEATABLE,
      Admin.method.setLogLevel,
      request,
    );
  }

  async unpinFeatureLevel(): Promise<FeatureLevel> {
    const { unpinFeatureLevel } = Admin.method;
    return (await this.#invoke(LEADER_REPEATABLE, unpinFeatureLevel, {}))
      .featureLevel!;
  }
}

function checkFeatureLevel(value: unknown, name: string): number {
  const level = wholeNumber(value, name);
  if (level >= 1 && level < 2 ** 32) return level;
  throw invalidArgumentError(name, {
    actual: `${level}`,
    expected: "a feature level",
  });
}
