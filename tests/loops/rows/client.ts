/** The rows of the client's long-running calls. */
import type { Cell } from "../support/cell.ts";
import type { Loop } from "../support/types.ts";

function text({ value }: { readonly value: Uint8Array }): string {
  return new TextDecoder().decode(value);
}

/** Returns a loop that calls `run` with the client of the input and its options. */
function withSource(
  run: (source, options: object, cell: Cell) => Promise<void>,
): Loop["run"] {
  return async (cell) => {
    await using client = cell.connect();
    const options = {
      signal: cell.signal,
      onWarning: ({ message }) => cell.notices.push(message),
    };
    if (cell.form === "topic") await run(client.topic("in"), options, cell);
    else await run(client, { ...options, log: "in" }, cell);
  };
}

function toAppend(cell: Cell, { value, headers }) {
  return { [cell.form]: "out", records: [{ value, headers }] };
}

/** The rows. */
export const LOOPS: readonly Loop[] = [{
  name: "records()",
  files: ["net/client/consumer.ts", "net/client/topic_reader.ts"],
  input: "source",
  output: "handler",
  run: withSource(async (source, options, cell) => {
    for await (const record of source.records({ ...options, follow: true })) {
      await cell.handle([text(record)]);
    }
  }),
}, {
  name: "subscribe()",
  files: ["net/client/subscription.ts", "net/client/topic_subscription.ts"],
  input: "source",
  output: "handler",
  lease: "cursor",
  run: withSource(async (source, options, cell) => {
    for await (const record of source.subscribe({ ...options, cursor: "c" })) {
      await cell.handle([text(record)]);
      record.ack();
    }
  }),
}, {
  name: "transform()",
  files: ["net/client/transform.ts"],
  input: "source",
  output: "target",
  lease: "cursor",
  run: withSource((source, options, cell) =>
    source.transform({ ...options, cursor: "c" }, async (records) => {
      await cell.handle(records.map(text));
      return records.map((record) => toAppend(cell, record));
    })
  ),
}, {
  name: "work()",
  files: ["net/client/work_session.ts", "net/client/topic_work_session.ts"],
  input: "source",
  output: "handler",
  lease: "queue",
  run: withSource((source, options, cell) =>
    source.work({ ...options, queue: "c", concurrency: 2 }).run((job) =>
      cell.handle([text(job)], job.attempt)
    )
  ),
}, {
  name: "work() with appends",
  files: ["net/client/work.ts"],
  input: "source",
  output: "target",
  lease: "queue",
  run: withSource((source, options, cell) =>
    source.work({ ...options, queue: "c", concurrency: 2 }).run(async (job) => {
      await cell.handle([text(job)], job.attempt);
      await job.done({ appends: [toAppend(cell, job)] });
    })
  ),
}, {
  name: "queue().work()",
  files: ["net/client/job_queue.ts"],
  input: "source",
  output: "handler",
  lease: "queue",
  exemptions: {
    log: "a job queue covers a topic",
    "SIGTERM on a full disk": "a job runs again if its result was not stored",
  },
  async run(cell) {
    await using client = cell.connect();
    await client.queue("in", { queue: "c" }).work(
      (job) => cell.handle([text(job)], job.attempt),
      {
        concurrency: 2,
        signal: cell.signal,
        onWarning: ({ message }) => cell.notices.push(message),
      },
    ).finished;
  },
}];
