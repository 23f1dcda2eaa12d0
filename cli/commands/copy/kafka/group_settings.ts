/** Finds the groups that have settings of their own on the source, which a copy leaves out. */
import { isProglogError } from "../../../../core/errors.ts";
import { LIST_CONFIG_RESOURCES } from "../../../../net/protocol/kafka/messages/admin.ts";
import { DESCRIBE_CONFIGS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { formatCommand } from "../../../text/command_line.ts";
import type { Clusters, Problem } from "./types.ts";

const GROUPS_PER_REQUEST = 200;
/** Kafka's codes for a group as a resource, and as the source of a value. */
const GROUP = { resourceType: 32, configSource: 8 };

/**
 * Returns a notice for each group with settings. It returns none if the source cannot list
 * them, as before Kafka 4.1 or for a user without DescribeConfigs on the cluster.
 */
export async function readGroupSettings(
  clusters: Clusters,
): Promise<Problem[]> {
  try {
    return await describeGroups(clusters, await listGroups(clusters));
  } catch (error) {
    // No record and no offset depends on the notices, so they must not fail a copy.
    if (!isProglogError(error)) throw error;
    return [];
  }
}

async function listGroups({ source, signal }: Clusters): Promise<string[]> {
  const { resources } = await source.send(
    LIST_CONFIG_RESOURCES,
    { resourceTypes: [GROUP.resourceType] },
    // Version 0 lists only the subscriptions to client metrics.
    { signal, versionMin: 1 },
  );
  return Array.from(resources, ({ resourceName }) => resourceName).sort();
}

async function describeGroups(
  { source, signal }: Clusters,
  names: readonly string[],
): Promise<Problem[]> {
  const problems: Problem[] = [];
  for (let start = 0; start < names.length; start += GROUPS_PER_REQUEST) {
    const resources = names.slice(start, start + GROUPS_PER_REQUEST).map(
      (resourceName) => ({ resourceType: GROUP.resourceType, resourceName }),
    );
    const { results } = await source.send(
      DESCRIBE_CONFIGS,
      { resources },
      { signal },
    );
    for (const { resourceName: name, configs } of results) {
      const settings = configs
        .filter(({ configSource }) => configSource === GROUP.configSource)
        .map(({ name, value }) => `${name}=${value}`).sort();
      if (settings.length === 0) continue;
      const command = formatCommand("groups set", [name, "KEY=VALUE"]);
      const message = `The copy leaves out its settings: ${
        settings.join(", ")
      }. Set those that it needs with \`${command}\``;
      problems.push({ kind: "group", name, message, isBlocking: false });
    }
  }
  return problems;
}
