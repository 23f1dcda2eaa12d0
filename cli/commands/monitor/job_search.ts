/**
 * Lists jobs for the checks of `proglog doctor`. Such a listing may read from the archive,
 * so each check has a time limit, and reports what it has found until then.
 */
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { ClientOptions } from "../../options/options.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import { listMissingGrants } from "../../shared/filtered_listing.ts";
import { findWrongClocks } from "../../shared/wrong_clocks.ts";
import type { SearchLimit } from "./search_limit.ts";

/** The cluster that is searched, and the time limit. */
export interface SearchScope {
  readonly snapshot: ClusterSnapshot;
  readonly options: ClientOptions;
  readonly limit: SearchLimit;
}

/**
 * A function that runs one search. `nowMs` is the leader's time in the snapshot. When the
 * time is up, the client is closed, and the function must handle the error of its listing.
 */
type Finder<Search, Result> = (
  client: ProglogClient,
  search: Search,
  nowMs: number,
) => Promise<Result | undefined>;

/**
 * Runs searches in order, and returns the results that they find in time. It runs none while
 * the leader's clock is wrong, or if the user may not read all topics.
 */
export async function searchJobs<Search, Result>(
  searches: readonly Search[],
  find: Finder<Search, Result>,
  { snapshot: { nodes }, options, limit }: SearchScope,
): Promise<Result[]> {
  const leader = nodes.find(({ role }) => role === "leader");
  if (searches.length === 0 || !leader?.status?.nowMs) return [];
  if (findWrongClocks(nodes, Date.now()).has(leader)) return [];
  // A denied listing would appear in the audit log.
  const resource = { kind: "log", name: "", isPrefix: true } as const;
  const missing = await listMissingGrants(options, [{
    action: "consume",
    resource,
  }]);
  if (missing.length > 0) return [];
  const nowMs = Number(leader.status.nowMs);
  return await withClient(
    { ...options, isQuiet: true },
    (client) =>
      limit.run("jobs", client, async (isExpired) => {
        const results: Result[] = [];
        for (const search of searches) {
          if (isExpired()) break;
          const result = await find(client, search, nowMs);
          if (result !== undefined) results.push(result);
        }
        return results;
      }),
  );
}
