import assert from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { ProglogError } from "../../../core/errors.ts";
import { streamsRouter } from "../../../net/agent/stream_calls.ts";
import {
  CallCounts,
  type CountedMethod,
  TurnClock,
} from "../../../net/protocol/grpc/call_times.ts";
import { STATUS } from "../../../net/protocol/grpc/status.ts";
import type { HttpResponse } from "../../../net/protocol/http/types.ts";
import { statusOf } from "../../../net/rpc/error_status.ts";
import { LogInfoSchema } from "../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const PEER = { subject: "root", role: "client", address: "test" } as const;
const INFO = toBinary(
  LogInfoSchema,
  create(LogInfoSchema, {
    name: "a",
    id: 1,
    settings: { labels: { "stream.type": "text/plain" } },
  }),
);

Deno.test("a long poll at a node that loses its leader ends as one without news", async () => {
  const time = new VirtualTime();
  const counts = new CallCounts(new TurnClock(time));
  const follow = new CallCounts(new TurnClock(time));
  const methods = new Map<string, CountedMethod>([
    ["/proglog.v1.Logs/Describe", {
      kind: "unary",
      handle: () => INFO,
      counts,
    }],
    ["/log.v1.Log/ConsumeStream", {
      counts: follow,
      kind: "server_stream",
      handle: () =>
        Promise.reject(new ProglogError("unavailable", "no leader is known")),
    }],
  ]);
  const router = streamsRouter({
    methods: () => methods,
    statusOf,
    clock: time,
    scheduler: time,
    messageSizeMaxBytes: 1_000,
  });
  const route = router({
    method: "GET",
    path: "/v1/stream/a",
    query: "offset=now&live=long-poll",
    headers: [],
    peer: PEER,
  });
  const statuses: number[] = [];
  const answer: Partial<HttpResponse> = {
    isClosed: false,
    signal: new AbortController().signal,
    start: (status) => void statuses.push(status),
    write: () => true,
    end: () => undefined,
  };
  assert.ok(route);
  await route.handle(new Uint8Array(0), answer as HttpResponse);
  assert.deepEqual(statuses, [204]);
  assert.equal(counts.ended[STATUS.OK], counts.started);
  assert.deepEqual([follow.started, follow.ended[STATUS.UNAVAILABLE]], [1, 1]);
});
