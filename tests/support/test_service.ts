/** Builds a `Service` around a node, for tests that need no agent. */
import type { Clock, Scheduler } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { Metadata } from "../../net/protocol/grpc/metadata.ts";
import { GrpcTransport } from "../../net/gateway/grpc/grpc_transport.ts";
import { LOCAL_LEADER } from "../../net/service/requests/forward.ts";
import {
  RaftGroup,
  type RaftGroupOptions,
} from "../../net/service/raft_group.ts";
import { createAllowAllGuard } from "../../net/service/access/guard.ts";
import { LiveReaders } from "../../net/service/limits/live_readers.ts";
import { OpenStreams } from "../../net/service/limits/open_streams.ts";
import { SubjectLimits } from "../../net/service/limits/subject_limits.ts";
import type { Node } from "../../net/service/node.ts";
import { Service, type ServiceOptions } from "../../net/service/service.ts";
import type { Call } from "../../net/service/types.ts";
import { SeededRandom } from "../sim/world/random.ts";
import "./checked_plan.ts";
import { fakeCluster, fakeGroup } from "./fake_cluster.ts";

/** The source of time for a test service. */
export interface TestTime {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** Returns a service. By default it has no rate limits, tokens or audit log. */
export function createTestService(
  node: Node,
  options: TestTime & Partial<ServiceOptions>,
): Service {
  return new Service({
    node,
    process: {
      version: "0",
      status: () => {
        throw new Error("The test service has no process");
      },
    },
    limits: new SubjectLimits({ ...options, rules: [] }),
    streams: new OpenStreams(),
    liveReaders: new LiveReaders(node.raftGroup.timeSlicer),
    ...options,
  });
}

/** Returns a node with one group. By default it leads, has no logs, and permits everything. */
export function createTestNode(
  name: string,
  options: TestTime & Partial<RaftGroupOptions>,
): Node {
  const noPeer = () =>
    Promise.reject(new ProglogError("unavailable", "There is no other node"));
  const group = new RaftGroup({
    timeSlicer: new TimeSlicer(options),
    replica: fakeGroup(),
    log: () => undefined,
    guard: createAllowAllGuard(),
    leaders: { leader: () => LOCAL_LEADER },
    transport: new GrpcTransport(noPeer),
    random: new SeededRandom(1),
    ...options,
  });
  return {
    ...fakeCluster(name),
    fencedError: undefined,
    guard: group.guard,
    raftGroup: group,
    servers: () => [],
  };
}

/** Returns a call of the client "root" that belongs to no protocol. */
export function createTestCall(overrides: Partial<Call> = {}): Call {
  return {
    peer: { subject: "root", role: "client", address: "test" },
    path: "/test",
    metadata: new Metadata(),
    deadlineMs: undefined,
    signal: new AbortController().signal,
    isClosed: false,
    ...overrides,
  };
}
