/** The queues of one leader, with their ledgers, in virtual time. */
import { NodeBudget } from "../../core/node_budget.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { LeaderTerm } from "../../net/service/leader_term.ts";
import { Ledgers } from "../../net/service/ledger/ledgers.ts";
import { LeaderQueues } from "../../net/service/queues/leader_queues.ts";
import { SeededRandom } from "../sim/world/random.ts";

/**
 * Returns the queues of a new leader. `log` finds a log by its name.
 * Their property `host` has the parts of a Raft group that they use.
 */
export function createLeaderQueues(
  { replica, log, time, nodeBudget = undefined },
) {
  const timers = { clock: time, scheduler: time };
  const host = { ...timers, replica, log, timeSlicer: new TimeSlicer(timers) };
  const ledgers = new Ledgers({
    ...host,
    leaderTerm: new LeaderTerm(host),
    random: new SeededRandom(1),
    nodeBudget: new NodeBudget(),
  });
  const queues = new LeaderQueues({ ...host, ledgers, nodeBudget });
  return Object.assign(queues, { host: { ...host, ledgers } });
}
