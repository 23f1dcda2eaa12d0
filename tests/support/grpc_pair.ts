/**
 * Connects a gRPC client and server in memory, without sockets, TLS or real
 * time. The clock advances only when the test advances it.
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

/** A connected client and server. */
export interface GrpcPair {
  readonly client: GrpcClient;
  readonly clientWire: ClientConnection;
  readonly serverWire: WireProtocol;
  readonly server: GrpcServer;
  readonly time: VirtualTime;
  /** While true, no bytes are transferred in either direction. */
  isCut: boolean;
  /** Ends a partition and transfers the bytes that were queued during it. */
  join(): void;
}

/**
 * Creates a server with the given options and a client that is connected to it.
 */
export function makeGrpcPair(
  options: Omit<GrpcServerOptions, "clock" | "scheduler"> & {
    readonly clientMessageSizeMaxBytes?: number;
    /**
     * The client's identity, as the server sees it. Defaults to the client
     * "root".
     */
    readonly peer?: Peer;
    /**
     * A clock and scheduler for both sides, to use instead of the pair's own
     * `time`.
     */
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
