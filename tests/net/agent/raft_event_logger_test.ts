/** Tests the log lines written for Raft events. */
import assert from "node:assert/strict";
import { term } from "../../../core/ids.ts";
import { RaftEventLogger } from "../../../net/agent/raft_event_logger.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";

Deno.test("RaftEventLogger logs repeated election attempts once, with the reason", () => {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line.slice(24));
  const logger = createLogger({ level: "info", format: "text", write });
  const voter = { id: "0a", name: "log1", address: "", role: "voter" } as const;
  const view = { term: 4, configuration: { members: [voter] } };
  const log = new RaftEventLogger(logger, () => view);
  log.log({ kind: "leader_changed", leaderId: voter.id, term: term(4) });
  for (let n = 0; n < 100; n++) {
    for (const role of ["pre_candidate", "follower"] as const) {
      log.log({ kind: "role_changed", role, term: term(4) });
    }
  }
  assert.deepEqual(lines, [
    "info  leader changed leader=log1 leader_id=0a term=4\n",
    'info  standing for election term=4 reason="no contact with log1"\n',
  ]);
  log.log({ kind: "leader_changed", leaderId: voter.id, term: term(4) });
  log.log({ kind: "role_changed", role: "candidate", term: term(5) });
  assert.match(lines.at(-1), /reason="log1 is transferring leadership"/);
  log.log({ kind: "leader_changed", leaderId: voter.id, term: term(4) });
  log.log({ kind: "stepped_down", reason: "quorum_lost" });
  log.log({ kind: "role_changed", role: "pre_candidate", term: term(5) });
  assert.match(lines.at(-1), /reason="no leader .* stepped down"/);
});

Deno.test("RaftEventLogger logs the leader of a joining node once it knows its name", () => {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line.slice(24));
  const logger = createLogger({ level: "info", format: "text", write });
  const voter = { id: "0a", name: "log1", address: "", role: "voter" } as const;
  const view = { term: 4, configuration: { members: [] } };
  const log = new RaftEventLogger(logger, () => view);
  log.log({ kind: "leader_changed", leaderId: voter.id, term: term(4) });
  const configuration = { members: [voter] };
  log.log({ kind: "configuration_changed", configuration });
  log.log({ kind: "configuration_changed", configuration });
  assert.deepEqual(lines.filter((line) => line.includes("leader")), [
    "info  leader changed leader=log1 leader_id=0a term=4\n",
  ]);
});

Deno.test("RaftEventLogger logs the term that a sole voter wins while it opens", () => {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line);
  const logger = createLogger({ level: "info", format: "text", write });
  const log = new RaftEventLogger(logger, () => undefined);
  log.log({ kind: "role_changed", role: "leader", term: term(3) });
  log.log({ kind: "leader_changed", leaderId: "0a", term: term(3) });
  assert.match(lines.at(-1), /leader changed .* term=3/);
});

Deno.test("RaftEventLogger logs a leader with its own term, although a later one has begun", () => {
  const lines: string[] = [];
  const write = (line: string) => lines.push(line);
  const logger = createLogger({ level: "info", format: "text", write });
  const voter = { id: "0a", name: "log1", address: "", role: "voter" } as const;
  // A delayed heartbeat and a TimeoutNow arrive together, and start a campaign.
  const view = { term: 4, configuration: { members: [voter] } };
  const log = new RaftEventLogger(logger, () => view);
  log.log({ kind: "leader_changed", leaderId: voter.id, term: term(3) });
  assert.match(lines.at(-1), /leader changed leader=log1 .* term=3/);
});
