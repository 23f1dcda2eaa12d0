/**
 * Decides by their IDs which jobs of a transaction are added. The jobs with one ID take
 * effect in order, so only the last that is added needs a record.
 *
 * The entry of an ID stores the tokens of the last adds that took it. A retry finds its
 * token there, even if another job has replaced its own in the meantime. It then writes
 * nothing, and gets the same report as the first attempt.
 */
import type { TransactNewJob, TransactRequest } from "../../rpc/types.ts";
import {
  findLiveJob,
  type JobOrigin,
  type RegisteredJob,
} from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";

/** Maximum number of tokens in the entry of an ID. */
const TOKENS_MAX = 8;
/** An odd number that spreads the sequence numbers of a producer over 64 bits. */
const SEQUENCE_MULTIPLIER = 0x9e37_79b9_7f4a_7c15n;

/** The jobs that a request has not added. See TransactResponse in transactions.proto. */
export interface JobReport {
  readonly existingIds: readonly string[];
  readonly skippedJobs: readonly number[];
}

/** The report of a request that has skipped no job. */
export const NO_JOB_REPORT: JobReport = { existingIds: [], skippedJobs: [] };

/** The effect that the new jobs of a request will have. */
export interface JobSelection {
  /** The request, with only those jobs that need a record. */
  readonly request: TransactRequest;
  /** The origins to store with the IDs of those jobs. */
  readonly origins: ReadonlyMap<TransactNewJob, JobOrigin>;
  /** The jobs that will lose their IDs. */
  readonly replaced: readonly RegisteredJob[];
  readonly report: JobReport;
}

/** A new job of a request. */
interface Candidate {
  readonly job: TransactNewJob;
  /** Its position among the new jobs of all appends. */
  readonly position: number;
  /** The number that identifies it in a retry, or 0. */
  readonly token: bigint;
}

/** The jobs of a request that have one ID in one topic, in order. */
interface Claim {
  readonly topic: string;
  readonly id: string;
  readonly candidates: Candidate[];
}

/** Selects the jobs that a request adds. The caller must have locked their keys. */
export async function selectJobs(
  raftGroup: RaftGroup,
  request: TransactRequest,
  signal: AbortSignal,
): Promise<JobSelection> {
  const report = new ReportBuilder();
  const selected = new Set<TransactNewJob>();
  const origins = new Map<TransactNewJob, JobOrigin>();
  const replaced: RegisteredJob[] = [];
  let origin: JobOrigin | undefined;
  for (const claim of listClaims(request)) {
    const pause = raftGroup.timeSlicer.yieldIfDue();
    if (pause !== undefined) await pause;
    const known = await findKnownJob(raftGroup, claim, signal);
    const isFirstAdded = known === undefined ||
      hasToken(known, claim.candidates[0]!);
    const added = report.add(claim, { isFirstAdded });
    const last = added.at(-1);
    if (last === undefined || hasToken(known, last)) continue;
    selected.add(last.job);
    if (known !== undefined) replaced.push(known);
    origin = toOrigin(added, known, origin);
    if (origin !== undefined) origins.set(last.job, origin);
  }
  const appends = request.appends.map((append) => ({
    ...append,
    newJobs: append.newJobs?.filter((job) => selected.has(job)),
  }));
  return {
    request: { ...request, appends },
    origins,
    replaced,
    report: report.finish(),
  };
}

/** Returns the report of a request that an earlier attempt has applied. */
export async function findJobReport(
  raftGroup: RaftGroup,
  request: TransactRequest,
  signal: AbortSignal,
): Promise<JobReport> {
  const report = new ReportBuilder();
  for (const claim of listClaims(request)) {
    await raftGroup.timeSlicer.yieldIfDue();
    const known = await findKnownJob(raftGroup, claim, signal);
    report.add(claim, { isFirstAdded: hasToken(known, claim.candidates[0]!) });
  }
  return report.finish();
}

/** Returns the job that has an ID in a topic, if both exist. */
export function findKnownJob(
  raftGroup: RaftGroup,
  { topic, id }: Pick<Claim, "topic" | "id">,
  signal: AbortSignal,
): Promise<RegisteredJob | undefined> | undefined {
  const ownerId = raftGroup.replica.logs.findId(topic);
  if (ownerId === undefined) return undefined;
  return findLiveJob(raftGroup, { ownerId, id }, signal);
}

/** Groups the new jobs of a request by their topic and ID. */
function listClaims(request: TransactRequest): Iterable<Claim> {
  const requestToken = toRequestToken(request);
  const claims = new Map<string, Claim>();
  let position = 0;
  for (const { topic, newJobs = [] } of request.appends) {
    for (const job of newJobs) {
      const key = `${topic} ${job.id}`;
      const claim = claims.get(key) ?? { topic, id: job.id, candidates: [] };
      claims.set(key, claim);
      // A job that is skipped must not share the token of a later one that replaces its ID.
      const token = job.token ||
        (job.replace && requestToken ? requestToken ^ 1n : requestToken);
      claim.candidates.push({ job, position: position++, token });
    }
  }
  return claims.values();
}

/** Returns the token that a producer gives to the jobs of a request, or 0 without one. */
function toRequestToken({ producerId, sequence }: TransactRequest): bigint {
  const spread = BigInt(sequence) * SEQUENCE_MULTIPLIER;
  return BigInt.asUintN(64, producerId ^ spread);
}

/** Reports whether an earlier attempt has added a job. */
function hasToken(
  known: RegisteredJob | undefined,
  { token }: Candidate,
): boolean {
  return known?.origin?.tokens.includes(token) === true;
}

/**
 * Returns the origin of an ID that `added` take from `known`, or undefined if there is
 * nothing to store. It returns `previous` if that is equal, so that entries share a value.
 */
function toOrigin(
  added: readonly Candidate[],
  known: RegisteredJob | undefined,
  previous: JobOrigin | undefined,
): JobOrigin | undefined {
  const tokens = added.map(({ token }) => token).filter((token) =>
    token !== 0n
  );
  if (known !== undefined) {
    const all = new Set([...known.origin?.tokens ?? [], ...tokens]);
    const replaces = { partition: known.partition, offset: known.offset };
    return { tokens: [...all].slice(-TOKENS_MAX), replaces };
  }
  if (tokens.length === 0) return undefined;
  const isEqual = previous !== undefined && previous.replaces === undefined &&
    previous.tokens.length === 1 && tokens.length === 1 &&
    previous.tokens[0] === tokens[0];
  return isEqual ? previous : { tokens: tokens.slice(-TOKENS_MAX) };
}

/** Collects the jobs that a request skips. */
class ReportBuilder {
  readonly #existingIds: string[] = [];
  readonly #skippedJobs: number[] = [];

  /** Records the jobs of a claim that are skipped, and returns the others. */
  add(
    { id, candidates }: Claim,
    { isFirstAdded }: { readonly isFirstAdded: boolean },
  ): Candidate[] {
    const added: Candidate[] = [];
    for (const [index, candidate] of candidates.entries()) {
      if (candidate.job.replace || (index === 0 && isFirstAdded)) {
        added.push(candidate);
        continue;
      }
      this.#skippedJobs.push(candidate.position);
      if (index === 0) this.#existingIds.push(id);
    }
    return added;
  }

  finish(): JobReport {
    const skippedJobs = this.#skippedJobs.sort((a, b) => a - b);
    return { existingIds: this.#existingIds, skippedJobs };
  }
}
