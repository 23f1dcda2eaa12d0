/**
 * A gRPC client and server joined in memory: every call kind without sockets,
 * real time or TLS. The clock stands still until a test moves it.
 */
import type { Clock, Scheduler } from "../../core/env.ts";
import { GrpcClient } from "../../net/protocol/grpc/grpc_client.ts";
import { ClientConnection } from "../../net/protocol/grpc/client_connection.ts";
import { DeadlineQueue } from "../../net/protocol/grpc/call_times.ts";
import {
  GrpcServer,
  type GrpcServerOptions,
} from "../../net/protocol/grpc/server.ts";
import {
  createClientConnection,
  defaultHttp2Limits,
} from "../../net/protocol/http2/mod.ts";
import type { Peer } from "../../net/protocol/grpc/types.ts";
import type { WireProtocol } from "../../net/transport/types.ts";
import { VirtualTime } from "./virtual_time.ts";

export interface GrpcPair {
  readonly client: GrpcClient;
  readonly clientWire: ClientConnection;
  readonly serverWire: WireProtocol;
  readonly server: GrpcServer;
  readonly time: VirtualTime;
  /** While true nothing moves between the two. */
  isCut: boolean;
  /** Moves what waited while the two were cut. */
  join(): void;
}

export function makeGrpcPair(
  options: Omit<GrpcServerOptions, "clock" | "scheduler"> & {
    readonly clientMessageSizeMaxBytes?: number;
    /** Who the server takes the client for; default the client "root". */
    readonly peer?: Peer;
    /** The time of both, where it is not the test's to move. */
    readonly world?: Clock & Scheduler;
  },
): GrpcPair {
  const manual = new VirtualTime();
  const time = options.world ?? manual;
  const server = new GrpcServer({ ...options, clock: time, scheduler: time });
  let isScheduled = false;
  const wake = () => {
    if (isScheduled) return;
    isScheduled = true;
    queueMicrotask(() => {
      isScheduled = false;
      if (!pair.isCut) shuttle();
    });
  };
  const shuttle = () => {
    const moved = move(clientWire, serverWire) + move(serverWire, clientWire);
    if (moved > 0) wake();
  };
  const move = (from: WireProtocol, to: WireProtocol) => {
    const output = from.takeOutput();
    for (const bytes of output) to.receive(bytes.slice(), time.monotonicMs());
    return output.length;
  };
  const peer = options.peer ??
    { subject: "root", role: "client", address: "memory" };
  const serverWire = server.accept(peer, wake);
  const clientWire = new ClientConnection({
    session: createClientConnection({
      limits: defaultHttp2Limits,
      nowMs: time.monotonicMs(),
    }),
    deadlines: new DeadlineQueue(time, time),
    messageSizeMaxBytes: options.clientMessageSizeMaxBytes ?? 4 * 1024 * 1024,
    wake,
  });
  const client = new GrpcClient({
    connection: clientWire,
    clock: time,
    authority: "memory",
    scheme: "https",
  });
  const pair: GrpcPair = {
    client,
    clientWire,
    serverWire,
    server,
    time: manual,
    isCut: false,
    join: () => {
      pair.isCut = false;
      wake();
    },
  };
  wake();
  return pair;
}
