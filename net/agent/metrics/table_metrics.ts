/** Metrics of the tables that all subjects share. */
import type { EvictionBound } from "../../../core/cluster/tables.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import type { Labels, Metric, Sample } from "../../telemetry/metrics.ts";
import type { TableReport } from "../table_usage.ts";
import { oncePerScrape } from "./per_scrape.ts";

/** Returns the size and the limit of each table, in total and for its main holders. */
export function createTableMetrics(
  report: () => Steps<readonly TableReport[]>,
): readonly Metric[] {
  const { prepare, get: getTables } = oncePerScrape(report);
  const readTables = (field: "used" | "limit" | "omittedHolders"): Sample[] =>
    getTables().map((table) => ({
      labels: toLabels(table),
      value: table[field],
    }));
  const readHolders = (field: "used" | "quota"): Sample[] =>
    getTables().flatMap((table) =>
      table.holders.filter((holder) => holder[field] > 0).map((holder) => ({
        labels: { ...toLabels(table), subject: holder.subject },
        value: holder[field],
      }))
    );
  return [
    {
      name: "proglog_table_entries",
      help: "Entries of a table that all users share.",
      type: "gauge",
      prepare,
      read: () => readTables("used"),
    },
    {
      name: "proglog_table_limit_entries",
      help: "Limit of a shared table, without its headroom.",
      type: "gauge",
      prepare,
      read: () => readTables("limit"),
    },
    {
      name: "proglog_table_subject_entries",
      help: "Entries that a user holds in a shared table.",
      type: "gauge",
      prepare,
      read: () => readHolders("used"),
    },
    {
      name: "proglog_table_subject_quota_entries",
      help: "Quota of a user in a shared table, if it has one.",
      type: "gauge",
      prepare,
      read: () => readHolders("quota"),
    },
    {
      name: "proglog_table_omitted_subjects",
      help: "Users that hold entries of a shared table but have no series.",
      type: "gauge",
      prepare,
      read: () => readTables("omittedHolders"),
    },
  ];
}

/** Returns the usage and the early evictions of the limits that evict old entries. */
export function createEvictionMetrics(
  getBounds: () => readonly EvictionBound[],
): readonly Metric[] {
  const read = (getValue: (bound: EvictionBound) => number): Sample[] =>
    getBounds().map((bound) => ({
      labels: { bound: bound.name },
      value: getValue(bound),
    }));
  return [
    {
      name: "proglog_eviction_bound_used_ratio",
      help: "Used fraction of a limit that evicts old entries.",
      type: "gauge",
      read: () => read(({ used, limit }) => used / limit),
    },
    {
      name: "proglog_early_evictions_total",
      help: "Entries that a limit evicted before their expiry.",
      type: "counter",
      read: () => read(({ evictions }) => evictions),
    },
  ];
}

function toLabels({ name, port }: TableReport): Labels {
  return port === "" ? { table: name } : { table: name, port };
}
