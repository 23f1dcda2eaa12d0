/**
 * The options `log` and `topic`, which select what a call reads or changes. A call that
 * serves one log refuses a topic with several partitions.
 */
import { ProglogError } from "../../core/errors.ts";
import { quoteName } from "../../core/names.ts";
import {
  type Check,
  type Checks,
  invalidArgumentError,
  nonEmptyText,
  omittable,
  whenPresent,
} from "../../core/text/arguments.ts";
import { Logs } from "../rpc/gen/proglog/v1/logs_pb.ts";
import type { LeaderCall } from "./unary.ts";

/**
 * Selects a log or a topic. Without either property, a call uses the topic "default". A
 * name that is empty, null or undefined is an error, and so are two names.
 */
export interface LogSelector {
  /** The name of a log, which is one partition of a topic. */
  readonly log?: string;
  /**
   * The name of a topic, instead of `log`. A call that can serve only one partition
   * fails with `invalid_argument` if the topic has several.
   */
  readonly topic?: string;
}

/** The options of a call of `TopicClient`, together with the name of the topic. */
export type WithTopic<Options> = Options & { readonly topic: string };

/**
 * {@link LogSelector} after validation.
 * @internal
 */
export interface CheckedSelector {
  readonly log?: string | undefined;
  readonly topic?: string | undefined;
}

/**
 * Validators for the fields of {@link LogSelector}.
 * @internal
 */
export const SELECTOR_CHECKS = {
  log: insteadOf("topic", whenPresent("log", nonEmptyText)),
  topic: insteadOf("log", whenPresent("topic", nonEmptyText)),
} satisfies Checks<LogSelector>;

/**
 * Validators for the filter of a listing, in which undefined selects all logs.
 * @internal
 */
export const LOG_FILTER_CHECKS = {
  log: insteadOf("topic", omittable(nonEmptyText)),
  topic: insteadOf("log", omittable(nonEmptyText)),
} satisfies Checks<LogSelector>;

/** Returns a check for a name that must be absent if the option `other` has a value. */
function insteadOf(
  other: keyof LogSelector,
  check: Check<string | undefined>,
): Check<string | undefined> {
  return (value, name, options) => {
    if ((options?.[other] ?? null) === null) return check(value, name, options);
    if ((value ?? null) === null) return undefined;
    throw invalidArgumentError(name, {
      actual: "both",
      expected: '"log" or "topic"',
    });
  };
}

/**
 * Returns the topic that `options` selects, if any, and the other options. Throws
 * `invalid_argument`.
 * @internal
 */
export function splitTopic<Options extends object>(
  options: Options,
): [topic: string | undefined, others: Omit<Options, keyof LogSelector>] {
  const fields = Object(options);
  const { log: _log, topic, ...others } = fields;
  return [SELECTOR_CHECKS.topic(topic, "topic", fields), others];
}

/**
 * Returns the name of the selected log, or "" for the default one. Throws
 * `invalid_argument` for a topic with several partitions. `topicCall` is the call that
 * covers such a topic, if there is one.
 * @internal
 */
export async function resolveLog(
  callLeader: LeaderCall,
  { log = "", topic }: CheckedSelector,
  { call, topicCall }: { readonly call: string; readonly topicCall?: string },
): Promise<string> {
  if (topic === undefined) return log;
  const { partitionCount = 1, topic: name = topic } = await callLeader(
    Logs.method.describe,
    { name: topic },
  );
  if (partitionCount <= 1) return topic;
  const alternative = topicCall === undefined ? "" : `use ${topicCall}, or `;
  throw new ProglogError(
    "invalid_argument",
    `Cannot use topic ${
      quoteName(name)
    } in ${call}: it has ${partitionCount} partitions, and the call serves one; ${alternative}pass a partition as "log", such as ${
      quoteName(`${name}/1`)
    }`,
    {
      details: { kind: "several_partitions", argument: "topic" },
      outcome: "not_done",
    },
  );
}
