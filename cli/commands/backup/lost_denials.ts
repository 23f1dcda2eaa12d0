/** Warns if `backup restore --topic` copies records to a name that their denials do not cover. */
import { matchesPattern } from "../../../core/cluster/access/grant_index.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { GrantInfo } from "../../../net/access_types.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  groupByTopic,
  type LogSelection,
  type SelectionContext,
} from "./restore_logs.ts";

/**
 * Resolves to a warning for each topic whose former name has a denial that its new name lacks.
 * If the denials cannot be listed, each warning says that instead.
 */
export async function describeLostDenials(
  { client, contents, status }: SelectionContext & {
    readonly client: ProglogClient;
  },
  selections: readonly LogSelection[],
): Promise<string[]> {
  const renamed = [...groupByTopic(contents, selections)]
    .flatMap(([topic, partitions]) => {
      const source = partitions.find(({ name }) => name === topic)?.log.name;
      return source === undefined || source === topic ? [] : { source, topic };
    });
  if (renamed.length === 0) return [];
  const denials = status && await listDenials(client);
  if (denials === undefined) {
    return renamed.map(({ source, topic }) =>
      `warning: cannot list the denials, so one on topic ${source} may not cover its copy ${topic}. An operator can check that with \`proglog access list\``
    );
  }
  const listRules = (name: string): Set<string> =>
    new Set(
      denials.filter(({ resource }) => matchesPattern(resource, name))
        .map(({ principal, action }) => JSON.stringify([principal, action])),
    );
  return renamed
    .filter(({ source, topic }) =>
      !listRules(source).isSubsetOf(listRules(topic))
    )
    .map(({ source, topic }) =>
      `warning: topic ${source} has a denial that does not cover its copy ${topic}. Find it with \`proglog access list\`, and repeat it with \`proglog access deny\``
    );
}

/** Resolves to the cluster's denials on topics, or to undefined if they are unknown. */
async function listDenials(
  { access }: ProglogClient,
): Promise<GrantInfo[] | undefined> {
  const denials: GrantInfo[] = [];
  try {
    for await (const entry of access.list({ kinds: ["grant"] })) {
      if (entry.kind !== "grant" || entry.effect !== "deny") continue;
      if (entry.resource.kind === "log") denials.push(entry);
    }
  } catch (error) {
    // An older agent stores no denials, and a warning must not stop a restore.
    if (!isProglogError(error)) throw error;
    if (["permission_denied", "unavailable"].includes(error.code)) {
      return undefined;
    }
  }
  return denials;
}
