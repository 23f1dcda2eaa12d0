/**
 * The leader of the queue simulator. It runs production queues on one replica, and injects
 * the faults of a cluster: slow and cold reads, slow and failed writes, and elections.
 */
import { ProglogError } from "../../../core/errors.ts";
import { NodeBudget } from "../../../core/node_budget.ts";
import { toGroupReplica } from "../../../net/agent/group_part.ts";
import { withColdReads } from "../../support/cold_reads.ts";
import { createLeaderQueues } from "../../support/leader_queues.ts";

/** The sizes from which each leader takes its memory for jobs. */
const JOB_MEMORY_BYTES = [8_000, 30_000, 1e9];

/** Returns a view of a group that passes each of its writes to `commit`. */
export function interceptWrites(group, commit) {
  const { atomicWriter } = group;
  return {
    ...group,
    isLeader: true,
    execute: (...args) => commit(() => group.execute(...args)),
    atomicWriter: {
      execute: (...args) =>
        commit(() => atomicWriter.execute(...args), "atomic"),
      flush: (...args) => commit(() => atomicWriter.flush(...args)),
      publish: (...args) => atomicWriter.publish(...args),
      get copyBytesMax() {
        return atomicWriter.copyBytesMax;
      },
    },
  };
}

/** The current leader of a replica, and its successors. */
export class SimLeader {
  /** The queues of the current leader. */
  queues;
  /** The probability that an atomic write fails without an election. */
  writeFailureRate = 0;
  readonly #log;
  readonly #sim;
  /** Incremented on every leader change. */
  #term = 0;
  /** The number of writes that will be committed, and have not been applied yet. */
  #applyingCount = 0;
  /** The commit of a write that has timed out. Later writes follow it in the Raft log. */
  #lateCommit;

  /** Creates the first leader. `sim` provides time, randomness, coverage and the trace. */
  constructor(log, sim) {
    this.#log = log;
    this.#sim = sim;
    this.queues = this.#lead();
  }

  /** Replaces the leader. */
  async change() {
    this.#term += 1;
    this.#sim.coverage.leaders += 1;
    this.queues.close();
    // A new leader has applied everything that the previous one committed.
    await this.#sim.time.until(() => this.#applyingCount === 0);
    // Workers may have opened the queue on the previous leader meanwhile.
    this.queues.close();
    this.queues = this.#lead();
  }

  #lead() {
    const [log, term, { time, random }] = [this.#log, this.#term, this.#sim];
    const jobs = random.pick(JOB_MEMORY_BYTES);
    this.#sim.addTrace(`leader ${term} has ${jobs} bytes for jobs`);
    const commit = (write, kind) => this.#commit(term, write, kind);
    const logById = (id) => this.#withFaults(log.log(id), commit);
    return createLeaderQueues({
      time,
      replica: { ...interceptWrites(toGroupReplica(log, {}), commit), logById },
      nodeBudget: new NodeBudget(undefined, { jobs }),
      log: (name) => {
        const id = log.sections.logs.findId(name);
        return id === undefined ? undefined : logById(id);
      },
    });
  }

  #withFaults(log, commit) {
    const overrides = {
      propose: (proposal) => commit(() => log.propose(proposal)),
      findLatest: async (...args) => {
        const found = await log.findLatest(...args);
        await this.#missCache();
        return found;
      },
    };
    return new Proxy(withColdReads(log, () => this.#missCache()), {
      get: (target, name) => overrides[name] ?? target[name],
    });
  }

  /** Makes one read in five cold. A few wait long enough for a leader change. */
  #missCache() {
    const { random, coverage } = this.#sim;
    if (random.below(5) > 0) return undefined;
    coverage.coldReads += 1;
    return this.#pause(random.below(50) === 0 ? 500 : 10);
  }

  /**
   * Runs `write` with random delays before and after it. If the leader changes
   * before, the entry is lost. If it changes after, the outcome is unknown.
   */
  async #commit(term, write, kind) {
    await this.#pause(20);
    while (this.#lateCommit !== undefined) await this.#lateCommit;
    if (term !== this.#term) throw new ProglogError("not_leader", "Replaced");
    if (kind === "atomic" && this.#sim.random.chance(this.writeFailureRate)) {
      throw this.#fail(write);
    }
    this.#applyingCount += 1;
    const result = await write().finally(() => this.#applyingCount -= 1);
    await this.#pause(20);
    if (term === this.#term) return result;
    throw new ProglogError("unavailable", "Replaced");
  }

  /** Returns the error of a write that is rejected, or that times out and commits later. */
  #fail(write) {
    const { random, coverage } = this.#sim;
    if (random.chance(0.5)) {
      this.#sim.addTrace("a write is rejected");
      coverage.rejectedWrites += 1;
      return new ProglogError("disk_full", "The disk is full");
    }
    this.#sim.addTrace("a write times out");
    coverage.lateCommits += 1;
    this.#applyingCount += 1;
    this.#lateCommit = this.#pause(random.pick([1, 200, 1_500])).then(write)
      .finally(() => {
        this.#sim.addTrace("the write commits");
        this.#applyingCount -= 1;
        this.#lateCommit = undefined;
      });
    return new ProglogError("unavailable", "The write has timed out");
  }

  #pause(maxMs) {
    const { time, random } = this.#sim;
    return new Promise((resolve) => time.after(random.below(maxMs), resolve));
  }
}
