/** Counts the work per turn of the event loop in an agent whose tables are all full. */
import assert from "node:assert/strict";
import {
  type Task,
  TaskScheduler,
} from "../../../core/replica/tasks/scheduler.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import { scale } from "../../support/scale.ts";
import { startAgedAgent } from "./support/aged_agent.ts";
import {
  listHttpRequests,
  listKafkaRequests,
} from "./support/table_requests.ts";
import { TurnMeter } from "./support/turn_meter.ts";

const { share, workMax } = scale({
  small: { share: 0.04, workMax: 5_000 },
  full: { share: 1, workMax: 40_000 },
});
const PAGE_SIZE = 10;
/** The additional budget of the requests that have large steps of a bounded size. */
const EXTRA_WORK: Record<string, number> = {
  // A step describes all settings of up to 128 topics.
  "Kafka DescribeConfigs by name": 12_000,
  // A step reads or ranks the series of one metric.
  "/metrics": 5_000,
  "/metrics?again": 5_000,
};

/** Starts an agent, and returns it with a function for each background task that runs it. */
async function startWithTasks() {
  const tasks: [name: string, run: () => Promise<void>][] = [];
  const { add } = TaskScheduler.prototype;
  TaskScheduler.prototype.add = function (definition): Task {
    const task = add.call(this, definition);
    tasks.push([`task ${definition.name}`, async () => {
      if (definition.isDue?.() !== false) await task.run();
    }]);
    return task;
  };
  try {
    return { agent: await startAgedAgent({ share, partitionCount: 2 }), tasks };
  } finally {
    TaskScheduler.prototype.add = add;
  }
}

Deno.test("no request or task exceeds the work of a turn when all tables are full", async () => {
  const started = await startWithTasks();
  await using agent = started.agent;
  await using client = await KafkaClient.connect(agent.kafkaPort);
  const httpRequests = listHttpRequests(agent, PAGE_SIZE);
  const actions = [
    ...started.tasks,
    ...listKafkaRequests(agent, client),
    ...httpRequests,
  ];
  // The first call loads the protobuf descriptors.
  await httpRequests[0]![1]();
  await using meter = new TurnMeter(workMax);
  meter.driveClock(agent.clock);
  const { logs } = agent.replica.sections;
  const scan = await meter.measure(() =>
    Promise.resolve(Array.from(logs.ids(), (id) => logs.name(id)))
  );
  assert.ok(scan.work > workMax, "the meter detects a pass over the logs");
  const failures: string[] = [];
  for (const [name, action] of actions) {
    const { work, stack } = await meter.measure(action);
    const isWithinBudget = work <= workMax + (EXTRA_WORK[name] ?? 0);
    if (!isWithinBudget) failures.push(`${name}: ${work} units\n${stack}`);
  }
  assert.ok(failures.length === 0, failures.join("\n"));
});
