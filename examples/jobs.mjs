import { createClient } from "@proglog/client";

export function open(connection) {
  const client = createClient(connection);
  const options = { attemptsMax: 3, retryMs: 200, resultTtlMs: 7 * 86_400_000 };
  const queue = client.queue("mail", options);
  const add = (id, data, delayMs) => queue.add(data, { id, delayMs });
  const status = (id) => queue.get(id);
  const work = (send) =>
    queue.work((job) => send(job.data), { concurrency: 8 });
  const schedule = (cron) =>
    queue.schedule("nightly", { cron, data: { nightly: true } });
  return { add, status, work, schedule, close: () => client.close() };
}
