/**
 * Tests every client activity in `activities/` against every cluster event in
 * `events/`, and checks each result against its cell in `table.ts`. Each event
 * and timing has its own cluster, which all activities share, and everything
 * runs concurrently.
 *
 * Set `COMBINATIONS` to a regular expression to select cells by name, such as
 * "worker, rename".
 */
import assert from "node:assert/strict";
import { Cell, forEach } from "./support/cell.ts";
import { Cluster } from "./support/cluster.ts";
import { isolateCommands } from "./support/commands.ts";
import type { Activity, Event, Outcome, Timing } from "./support/types.ts";
import { TABLE } from "./table.ts";

const ACTIVITIES = await importAll<Activity>("activities", "activity");
const EVENTS = await importAll<Event>("events", "event");
const TIMINGS: readonly Timing[] = ["connected", "disconnected"];
const SELECTION = new RegExp(Deno.env.get("COMBINATIONS") ?? "");

Deno.test("the table has exactly one cell for every activity and event", () => {
  assert.deepEqual(Object.keys(TABLE).sort(), [...ACTIVITIES.keys()]);
  for (const [activity, row] of Object.entries(TABLE)) {
    assert.deepEqual(Object.keys(row).sort(), [...EVENTS.keys()], activity);
  }
});

Deno.test("every activity continues correctly after every event, or ends with a clear error", async (t) => {
  using _ = isolateCommands();
  const running = [];
  for (const [name, { timings = TIMINGS, agents = 1 }] of EVENTS) {
    for (const timing of timings) {
      if (agents > 1) {
        // All agents share one event loop, and other clusters would delay the
        // heartbeats of this one enough to cause elections.
        await Promise.all(running);
        running.push(await runEvent(name, timing, () => {}));
        continue;
      }
      // Starting all clusters at once would starve them on a busy machine.
      const started = Promise.withResolvers<void>();
      const run = runEvent(name, timing, started.resolve);
      running.push(run);
      await Promise.race([started.promise, run]);
    }
  }
  const results = await Promise.all(running);
  assert.ok(results.flat().length > 0, `No cell matches ${SELECTION}`);
  for (const { title, failure } of results.flat()) {
    await t.step(title, () => {
      if (failure !== undefined) throw failure;
    });
  }
});

/** Runs every activity against one event with one timing. */
async function runEvent(
  eventName: string,
  timing: Timing,
  onStarted: () => void,
) {
  const event = EVENTS.get(eventName)!;
  const formatTitle = (activity: string) =>
    `${activity}, ${eventName}, ${timing}`;
  const names = [...ACTIVITIES.keys()]
    .filter((name) => SELECTION.test(formatTitle(name)));
  if (names.length === 0) return [];
  const cluster = new Cluster();
  const cells = names.map((name) =>
    new Cell(cluster, name, ACTIVITIES.get(name)!)
  );
  try {
    await cluster.open(event.agents ?? 1);
    await forEach(cells, (cell) => cell.begin(eventName));
    onStarted();
    if (timing === "disconnected") {
      cluster.proxy!.cut();
      await forEach(cells, (cell) => cell.waitForDisconnection());
      await forEach(cells, (cell) => cell.send("during", 2));
    }
    await event.apply(cluster, cells, timing);
    cluster.proxy?.resume();
    await forEach(cells, (cell) => {
      const activity = names[cells.indexOf(cell)];
      return cell.check(expectedOutcome(activity, eventName, timing), event);
    });
  } catch (error) {
    for (const cell of cells) cell.failure ??= error;
  }
  await Promise.all(
    cells.map((cell) => cell.close().catch((error) => cell.failure ??= error)),
  );
  await cluster.close();
  return cells.map(({ failure }, index) => ({
    title: formatTitle(names[index]),
    failure,
  }));
}

function expectedOutcome(
  activity: string,
  event: string,
  timing: Timing,
): Outcome {
  const cell = TABLE[activity]?.[event];
  const outcome = cell !== undefined && "kind" in cell ? cell : cell?.[timing];
  assert.ok(outcome !== undefined, "The table has no entry for this cell");
  return outcome;
}

/**
 * Imports the export `name` from every module in a directory, keyed and sorted
 * by file name.
 */
async function importAll<T>(directory: string, name: string) {
  const url = new URL(`${directory}/`, import.meta.url);
  const files = [...Deno.readDirSync(url)].map((entry) => entry.name);
  const found = new Map<string, T>();
  for (const stem of files.map((file) => file.replace(/\.ts$/, "")).sort()) {
    found.set(stem, (await import(new URL(`${stem}.ts`, url).href))[name]);
  }
  return found;
}
