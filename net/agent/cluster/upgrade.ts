/** Supplies an upgrade of the feature level with what gossip says about the members. */
import { PREVIOUS_RELEASE_LEVEL } from "../../../core/cluster/features/feature_levels.ts";
import { collectClaims } from "../../../core/membership/identity_claims.ts";
import {
  type NodeView,
  toNodeViews,
} from "../../../core/membership/node_view.ts";
import { findMember } from "../../../core/raft/configuration.ts";
import type { FenceReason } from "../../../core/replica/health/fence.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { UpgradeOptions } from "../../../core/replica/types.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";
import type { AgentOptions } from "../agent_config.ts";
import type { Host } from "../host.ts";
import { findDrainedNodes } from "../unfit_leader.ts";

/** The sources of `createUpgradeOptions`. */
export interface UpgradeSources {
  readonly options: Pick<AgentOptions, "featureLevelPin">;
  readonly host: Pick<Host, "logger">;
  readonly members: () => readonly MemberView[];
  readonly hasStopped: (id: string) => boolean;
}

/** Returns the options with which a replica upgrades its cluster. */
export function createUpgradeOptions(
  { options, host, members, hasStopped }: UpgradeSources,
): UpgradeOptions {
  return {
    pinnedLevel: options.featureLevelPin,
    findMember(id) {
      const node = collectClaims(toNodeViews(members()), {
        conflictedNames: new Set(),
      }).findNode(id);
      return node && {
        supportedLevel: node.supportedLevel,
        pinnedLevel: node.pinnedLevel,
        isDrained: findDrainedNodes(members()).has(id),
        hasStopped: hasStopped(id),
      };
    },
    onRaised: (previousLevel, { level, version }) =>
      host.logger.info("raised the feature level", {
        previous_level: previousLevel,
        feature_level: level,
        min_version: version,
      }),
  };
}

/**
 * Returns the reason to fence this node if a member runs a release before the previous
 * one. That member would misread the requests that this node forwards.
 */
export function findUnsupportedUpgrade(
  replica: Replica,
  nodes: readonly NodeView[],
): FenceReason | undefined {
  const { level } = replica.sections.features;
  // Such a member stops by itself when it applies a level that it does not support.
  if (level >= PREVIOUS_RELEASE_LEVEL) return undefined;
  const { configuration } = replica.status();
  const names = nodes.filter(({ id, status, supportedLevel }) =>
    status === "alive" && supportedLevel < PREVIOUS_RELEASE_LEVEL &&
    findMember(configuration, id) !== undefined
  ).map(({ name }) => name).join(", ");
  if (names === "") return undefined;
  return {
    kind: "older_release",
    text:
      `the release on ${names} is too old for a rolling upgrade. Stop ${names}, and start every node with the new release`,
  };
}
