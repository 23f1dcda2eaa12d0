/**
 * The list of current problems at the top of the Overview page. Causes precede their
 * symptoms: first the cluster and its nodes, then stuck queues, then jobs.
 */
import type { ComponentChild } from "preact";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { listCredentialNotices } from "../../shared/credential_expiry.ts";
import { listKafkaNotices } from "../../shared/kafka_notices.ts";
import { STUCK_QUEUE_REMEDY } from "../../shared/stuck_queues.ts";
import {
  describeCorrectedClock,
  describeLocalSkew,
  describeWrongAges,
  findWrongClocks,
  getClusterTimeMs,
} from "../../shared/wrong_clocks.ts";
import { getSkewMs } from "./clock.ts";
import type { Cluster } from "./cluster_state.ts";
import type { Finding } from "./findings.ts";
import type { Queue } from "./messages.ts";
import type { PollState } from "./polling.ts";
import { type ProblemFilter, QueueNotices } from "./queue_problems.ts";
import { html, renderFailure, renderInlineCode } from "./view.ts";

/** Problems that have one remedy. */
export interface MergedFinding extends Pick<Finding, "severity" | "remedy"> {
  /** Each distinct problem, with the nodes that have it. */
  readonly problems: readonly {
    readonly nodes: readonly string[];
    readonly text: string;
  }[];
}

interface Props {
  readonly cluster: Cluster;
  readonly findings: PollState<readonly Finding[]>;
  readonly queues: PollState<readonly Queue[]>;
  /** A description of each queue that assigns no job. */
  readonly stuckQueues: readonly string[];
}

/** Renders each current problem with its remedy, or nothing if there is none. */
export function Problems({ cluster, findings, queues, stuckQueues }: Props) {
  const { data = [], failure } = findings;
  const merged = mergeFindings([...data, ...stuckQueues.map(toStuckFinding)]);
  // Without a leader, the failure to list the queues is only a symptom. If they were listed
  // before, their table reports it.
  const queueFailure = cluster.leader === undefined || queues.data?.length
    ? ""
    : queues.failure;
  return html`
    <section class="notices" aria-label="Problems">
      ${renderFailure(failure && `Cannot check the nodes. ${failure}`)}
      ${merged.map(renderFinding)}
      ${renderFailure(
        queueFailure && `The state of the queues is unknown. ${queueFailure}`,
      )}
      <${QueueNotices} queues=${queues.data ?? []}
        isShown=${createProblemFilter(cluster, stuckQueues)} />
      ${renderNotices(cluster)}
    </section>
  `;
}

/** Reports whether the leader's clock is wrong, which determines the age of every job. */
export function isLeaderClockWrong(cluster: Cluster): boolean {
  return describeLeaderClock(cluster) !== undefined;
}

/** Renders the warnings about the clocks that affect the times and ages on every page. */
export function renderClockNotices(cluster: Cluster): ComponentChild {
  const skewMs = getSkewMs();
  const localSkew = skewMs === 0 ? undefined : describeLocalSkew(skewMs);
  const ageWarning = describeLeaderClock(cluster) ??
    describeCorrectedClock(cluster.leader);
  return [ageWarning, localSkew]
    .filter((text) => text !== undefined)
    .map((text) => html`<p class="notice warn">${capitalize(text)}.</p>`);
}

/** Returns the warning about ages if the leader's clock is wrong. */
function describeLeaderClock({ nodes, leader }: Cluster): string | undefined {
  for (const [node, problem] of findWrongClocks(nodes, Date.now())) {
    if (node.status !== leader) continue;
    return describeWrongAges({ leader: node.server.id, problem });
  }
  return undefined;
}

/** Merges the findings that have the same remedy, at the position of the first. */
export function mergeFindings(findings: readonly Finding[]): MergedFinding[] {
  const byRemedy = Map.groupBy(findings, ({ remedy }) => remedy);
  return Array.from(byRemedy, ([remedy, related]) => ({
    severity: related[0]!.severity,
    remedy,
    problems: Array.from(
      Map.groupBy(related, ({ problem }) => problem),
      ([text, copies]) => ({
        nodes: copies.map(({ node }) => node).filter((node) => node !== ""),
        text,
      }),
    ),
  }));
}

function toStuckFinding(problem: string): Finding {
  return { severity: "care", node: "", problem, remedy: STUCK_QUEUE_REMEDY };
}

/** Returns a filter that omits the queue problems which another finding explains. */
function createProblemFilter(
  cluster: Cluster,
  stuckQueues: readonly string[],
): ProblemFilter {
  const areAgesWrong = isLeaderClockWrong(cluster);
  return ({ kind }, { workers, running, oldestAttempts }) => {
    if (kind === "holds_retention") return !areAgesWrong;
    // The count of deleted jobs never falls, so only the queue's pages show it.
    if (kind !== "old_job") return kind !== "deleted_jobs";
    const isIdle = workers > 0 && running === 0 && oldestAttempts === 0;
    return !areAgesWrong && !(isIdle && stuckQueues.length > 0);
  };
}

function renderFinding({ severity, problems, remedy }: MergedFinding) {
  const lines = problems.map(({ nodes, text }) => {
    if (nodes.length === 0) {
      return html`<p>${renderInlineCode(capitalize(text))}</p>`;
    }
    const names = html`<strong>${nodes.join(", ")}</strong>`;
    return html`<p>${names}: ${renderInlineCode(text)}</p>`;
  });
  return html`
    <div class="notice ${severity === "down" ? "bad" : "warn"}">
      ${lines}
      <p class="quiet">${renderInlineCode(remedy)}</p>
    </div>
  `;
}

function renderNotices({ nodes }: Cluster) {
  const lines = [
    ...listKafkaNotices(nodes),
    ...listCredentialNotices(nodes, getClusterTimeMs(nodes, Date.now())),
  ]
    .map((notice) => html`<p>${renderInlineCode(notice)}</p>`);
  return lines.length > 0 && html`<div class="notice info">${lines}</div>`;
}
