/** Verifies the archive on the receiving node, and streams the progress. */
import type { ArchiveProblem } from "../../../core/archive/types.ts";
import type { Logs } from "../../../core/cluster/logs/logs.ts";
import type * as api from "../../rpc/gen/proglog/v1/storage_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { waitForCapacity } from "../records/fetch_stream.ts";
import type { Sink } from "../types.ts";
import { authorizeAdmin } from "./admin_access.ts";
import { rethrowStoreError } from "./archive_probe.ts";
import type { StorageContext } from "./enable_archive.ts";

const PROGRESS_INTERVAL_MS = 200;
/** The limits that keep a report below the default size limit of clients. */
const PROBLEMS_MAX = 100;
const RANGES_PER_PROBLEM_MAX = 100;

/** Checks the archive, and sends progress messages followed by one report. */
export async function verifyArchive(
  { node, storage, call }: StorageContext,
  { deep }: Plain<api.VerifyRequest>,
  sink: Sink<Fields<api.VerifyResponse>>,
): Promise<void> {
  const { replica, clock, timeSlicer } = node.raftGroup;
  let sentAtMs = -Infinity;
  const report = await storage.verify({
    deep,
    signal: call.signal,
    pause: async () => {
      await timeSlicer.yieldIfDue();
      call.signal.throwIfAborted();
    },
    onProgress: (progress) => {
      const nowMs = clock.monotonicMs();
      if (nowMs - sentAtMs < PROGRESS_INTERVAL_MS) return;
      if (call.isClosed || !sink.hasCapacity()) return;
      sentAtMs = nowMs;
      sink.send({ progress });
    },
  }).catch(rethrowStoreError);
  const problems = report.problems.slice(0, PROBLEMS_MAX)
    .map((problem) => describeProblem(problem, replica.logs));
  await waitForCapacity(sink);
  // The caller may have lost its access during a long verification.
  authorizeAdmin(node, call);
  sink.send({
    report: { ...report, problems, problemCount: report.problems.length },
  });
}

function describeProblem(
  problem: ArchiveProblem,
  logs: Logs,
): Fields<api.ArchiveProblem> {
  const lost = problem.lost.slice(0, RANGES_PER_PROBLEM_MAX)
    .map((range) => ({ ...range, log: logs.get(range.logId)?.name }));
  return { ...problem, lost, lostRangeCount: problem.lost.length };
}
