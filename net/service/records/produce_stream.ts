/**
 * Serves a stream of produce requests, and responds to them in order. Requests
 * that have already arrived are appended as one batch, but a request is never
 * delayed to fill a batch.
 */
import { isProglogError } from "../../../core/errors.ts";
import { STREAM_IN_FLIGHT_BYTES_MAX } from "../../../core/limits.ts";
import { withChildSpan } from "../../../core/trace.ts";
import { checkCredential } from "../access/guard.ts";
import type { FenceStamp } from "../../write_fence.ts";
import { readStamp } from "../requests/write_fences.ts";
import type { Node } from "../node.ts";
import type {
  Call,
  ProduceRequest,
  ProduceResponse,
  RequestStream,
  Sink,
} from "../types.ts";
import { authorizeProduce, type ProduceTask } from "./produce.ts";
import { batchableRecords, ProduceBatch } from "./produce_batch.ts";
import { ProducePipeline } from "./produce_pipeline.ts";

/** Maximum number of messages traced per stream. */
const TRACED_MESSAGES_MAX = 100;

/**
 * The two directions of a produce stream. The sink takes several consecutive
 * responses at once.
 */
export interface ProduceChannel {
  readonly requests: RequestStream<ProduceRequest>;
  readonly sink: Sink<readonly ProduceResponse[]>;
}

/** Serves a produce stream until all requests have a response, or one has failed. */
export async function produceStream(
  node: Node,
  call: Call,
  { requests, sink }: ProduceChannel,
): Promise<void> {
  // A stream is ordered across logs, so all its requests go to the same leader.
  const { forwarder, accessWatcher, writeFences } = node.raftGroup;
  const stamp = readStamp(call);
  // No request then waits for a write of a lower epoch, and could lose its place.
  if (stamp !== undefined) await writeFences.waitForTurn(call, stamp);
  const bytesMax = STREAM_IN_FLIGHT_BYTES_MAX;
  const pipeline = new ProducePipeline(forwarder, call, { sink, bytesMax });
  const reader = new RequestReader(node, call, pipeline);
  // Each request names its own log, so an idle stream has only a credential to check.
  const stopWatch = accessWatcher.watch(call.peer, {
    authorize: () => checkCredential(call.peer),
    onDenied: (error) => pipeline.rejectNext(error),
  });
  try {
    // Report a failure at once: a client that is waiting for responses may send
    // no further request.
    await Promise.race([reader.readAll(requests), pipeline.failed]);
  } finally {
    stopWatch();
    pipeline.close();
  }
}

/** Authorizes and batches the requests of a stream, and feeds them to its pipeline. */
class RequestReader {
  readonly #node: Node;
  readonly #call: Call;
  readonly #pipeline: ProducePipeline;
  readonly #stamp: FenceStamp | undefined;
  #batch: ProduceBatch | undefined;
  #count = 0;

  constructor(node: Node, call: Call, pipeline: ProducePipeline) {
    this.#node = node;
    this.#call = call;
    this.#pipeline = pipeline;
    this.#stamp = readStamp(call);
  }

  /** Resolves when every request has its response. */
  async readAll(requests: RequestStream<ProduceRequest>): Promise<void> {
    try {
      for await (const first of requests) {
        await this.#pipeline.waitForCapacity();
        let request: ProduceRequest | undefined = first;
        while (request !== undefined && this.#add(request) === "batched") {
          request = requests.takeReady?.();
        }
        this.#flush();
      }
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // The requests before a malformed or forbidden one still get their responses.
      this.#flush();
      this.#pipeline.rejectNext(error);
    }
    await this.#pipeline.waitUntilAllSent();
  }

  #add(request: ProduceRequest): "batched" | "alone" {
    const call = this.#call;
    this.#count += 1;
    const trace = this.#count <= TRACED_MESSAGES_MAX ? call.trace : undefined;
    const task = authorizeProduce(this.#node, call, request);
    const records = trace === undefined ? batchableRecords(task) : undefined;
    if (records === undefined) {
      this.#flush();
      const execute = () => withChildSpan(trace, "execute", task.execute);
      const { length } = request.encoded ?? request.records;
      const traced = trace ? { ...task, execute } : task;
      this.#pipeline.add(this.#withFence(traced), length);
      return "alone";
    }
    if (this.#batch?.accepts(task.log, records) !== true) this.#flush();
    this.#batch ??= new ProduceBatch(task);
    this.#batch.add(records);
    return "batched";
  }

  #flush(): void {
    const batch = this.#batch;
    if (batch === undefined) return;
    this.#batch = undefined;
    this.#pipeline.add(
      this.#withFence(batch.seal(this.#call)),
      batch.bytes,
      batch,
    );
  }

  /** Returns a task that runs in its client's order, if the stream has a stamp. */
  #withFence(task: ProduceTask): ProduceTask {
    const stamp = this.#stamp;
    if (stamp === undefined) return task;
    const { writeFences } = task.raftGroup;
    const execute = () => writeFences.run(this.#call, stamp, task.execute);
    return { ...task, execute };
  }
}
