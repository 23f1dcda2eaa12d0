/** Tests the copy of Kafka Streams applications, with a model of Kafka as its source. */
import assert from "node:assert/strict";
import { Reporter } from "../../../../../cli/commands/copy/kafka/report.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { batches, createFixture } from "./copy_fixture.ts";

Deno.test("a copy of Streams applications", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client, source, start, advance, run, ends, write } = createFixture(
    cluster,
  );

  await t.step(
    "uses a placeholder for an application that the source does not show",
    async () => {
      source.add("app-counts-changelog", batches(0, 2));
      await cluster.create("app-counts-changelog", "own");
      assert.match(
        await run("app-*"),
        /^blocked\n.*in order\. Stop .*`proglog groups delete APPLICATION_ID`/,
      );
    },
  );

  await t.step(
    "resumes a killed copy of a repartition topic that was purged",
    async () => {
      const [partition] = source.add("killed-r-repartition", batches(0, 5));
      await advance(await start("killed-*"));
      partition.batches.push(...batches(5, 9));
      partition.startOffset = 7;
      assert.match(
        await run("killed-*"),
        /^can_switch\n.*deleted offsets 5 to 6/,
      );
    },
  );

  await t.step("says why a stopped application cannot move yet", async () => {
    const [input] = source.add("early-input", batches(0, 4));
    source.add("early-s-changelog", batches(0, 2));
    source.groups.set("early", new Map([["early-input/0", 2]]));
    const copy = await start("early-*");
    assert.equal(await advance(copy), "can_switch");
    input.batches.push(...batches(4, 6));
    await copy.refresh("do");
    let lines;
    new Reporter(copy, (_, text) => lines = text).printVerdict();
    assert.match(
      lines.join("\n"),
      /cannot move yet: early\n.*early: .*producers have stopped/,
    );
    source.groups.delete("early");
  });

  await t.step(
    "restarts a Streams application that has run on both clusters",
    async () => {
      const [input] = source.add("both-input", batches(0, 10));
      const [state] = source.add("both-s-changelog", batches(0, 2));
      source.groups.set("both", new Map([["both-input/0", 2]]));
      await run("both-*", "release");
      await client.groups.reset("both", { topics: ["both-input"], offset: 5 });
      assert.equal(await run("both-*"), "can_switch");
      source.groups.set("both", new Map([["both-input/0", 8]]));
      assert.match(
        await run("both-input"),
        /^blocked\n.*both: .* a Kafka Streams .*state directory/s,
      );

      for (const partition of [input, state]) {
        partition.batches.push(...batches(partition.batches.length, 11));
      }
      await write("both-input");
      await write("both-s-changelog");
      const result = await run("both-*");
      assert.match(
        result,
        /both-input: .*application both depends.*topics delete TOPIC`.*other topics/,
      );
      assert.doesNotMatch(result, /reset both /);
      const [stateRemedy] = result.match(/^both-s-changelog: .*/m);
      assert.match(stateRemedy, /wait until its group has no members/);
      assert.match(
        stateRemedy,
        /`proglog groups delete both`.* by their names are both-s-changelog\./,
      );
      assert.doesNotMatch(result, /APPLICATION_ID/);
      assert.doesNotMatch(stateRemedy, /never run there|To start again/);
      source.groups.delete("both");
    },
  );

  await t.step(
    "blocks a moved application whose state was never copied in full",
    async () => {
      source.add("cut-input", batches(0, 4));
      const [state] = source.add("cut-s-changelog", batches(0, 2));
      source.groups.set("cut", new Map([["cut-input/0", 2]]));
      await run("cut-*");
      state.batches.push(...batches(2, 4));
      source.groups.set("cut", new Map([["cut-input/0", 4]]));
      await client.groups.reset("cut", { topics: ["cut-input"], offset: 4 });
      assert.match(
        await run("cut-input"),
        /^blocked\n.*lacks .* state in cut-s-changelog.*output topics/s,
      );
      source.groups.delete("cut");
    },
  );

  await t.step(
    "moves a Streams application only with its current state and offsets",
    async () => {
      source.add("input", batches(0, 10));
      const [state] = source.add("tally-s-changelog", batches(0, 2));
      source.groups.set("tally", new Map([["input/0", 2]]));
      source.groupState = "Stable";
      const whileRunning = await run("tally-*");
      source.groupState = "Empty";
      assert.match(whileRunning, /^caught_up\n.*tally: .*still has members/s);
      state.batches.push(...batches(2, 4));
      source.groupState = "Stable";
      const withOldState = await run("input");
      source.groupState = "Empty";
      assert.match(withOldState, /^caught_up\n.*tally: .*still has members/s);
      assert.match(
        await run("input"),
        /^blocked\n.*tally: .*or state in tally-s-changelog/s,
      );
      source.groups.set("tally", new Map([["input/0", 4]]));
      assert.match(
        await run("tally-*"),
        /^blocked\n.*tally: .*or state in input/s,
      );
      for (const selection of ["input", "tally-*"]) {
        assert.match(await run(selection), /^can_switch/);
      }
      source.groups.delete("tally");
    },
  );

  await t.step(
    "adds no state under an application that runs on the target",
    async () => {
      source.add("idle-s-changelog", batches(0, 3));
      const running = [{
        name: "idle",
        memberCount: 1,
        topics: [{ topic: "x" }],
      }];
      const groups = {
        list: (filter) =>
          filter.names?.includes("idle") ? running : client.groups.list(filter),
      };
      const copy = await start("idle-s-changelog", { groups });
      assert.match(
        await advance(copy),
        /^blocked\n.*application idle runs/,
      );
      assert.equal(await ends("idle-s-changelog"), "0-0");
      assert.equal(await run("idle-s-changelog"), "can_switch");
    },
  );

  await t.step(
    "never advises to delete state whose input the target has deleted",
    async () => {
      source.add("only-input", batches(0, 6));
      const [state] = source.add("only-s-changelog", batches(0, 2));
      source.groups.set("only", new Map([["only-input/0", 5]]));
      await run("only-*", "release");
      await client.produce(["a", "b", "c"], { log: "only-input" });
      await write("only-s-changelog");
      await client.groups.reset("only", { topics: ["only-input"], offset: 9 });
      await client.trim({ log: "only-input", before: 9 });
      source.groups.set("only", new Map([["only-input/0", 6]]));
      state.batches.push(...batches(2, 3));
      const result = await run("only-s-*");
      assert.match(result, /^blocked\n.*only correct state/);
      assert.doesNotMatch(result, /topics delete/);
      state.batches.push(...batches(3, 9));
      assert.doesNotMatch(await run("only-input"), /Copy those topics again/);
      await client.groups.delete({ names: ["only"] });
      assert.match(
        await run("only-input"),
        /^blocked\n.*only: .*offset 6 .* before 9/s,
      );
      source.groups.delete("only");
    },
  );

  await t.step(
    "blocks an application whose state the source has deleted",
    async () => {
      source.add("redo-input", batches(0, 6));
      source.add("redo-s-changelog", batches(0, 2));
      source.groups.set("redo", new Map([["redo-input/0", 6]]));
      await run("redo-*", "release");
      source.topics.delete("redo-s-changelog");
      source.groups.set("redo", new Map([["redo-input/0", 0]]));
      assert.match(
        await run("redo-input"),
        /^blocked\nredo: .*redo-s-changelog.*deleted/,
      );
      await client.topics.delete("redo-s-changelog");
      assert.equal(await run("redo-input"), "can_switch");
      source.groups.delete("redo");
    },
  );

  await t.step(
    "gives a state topic to the group with the longest name",
    async () => {
      source.add("short-input", batches(0, 6));
      const [state] = source.add("short-v2-s-changelog", batches(0, 2));
      for (const name of ["short", "short-v2"]) {
        source.groups.set(name, new Map([["short-input/0", 6]]));
      }
      await run("short-*");
      state.batches.push(...batches(2, 3));
      const copy = await start("short-input");
      assert.doesNotMatch(await advance(copy), /^short: /m);
      const states = copy.listFindings().groups.map(({ name, state }) =>
        `${name} ${state}`
      );
      assert.deepEqual(states, ["short current", "short-v2 behind"]);
      const running = [{ name: "short", memberCount: 1, topics: [] }];
      const groups = {
        importOffsets: (request) => client.groups.importOffsets(request),
        describe: (name) => client.groups.describe(name),
        list: (filter) =>
          filter.names?.join() === "short"
            ? running
            : client.groups.list(filter),
      };
      assert.match(
        await advance(await start("short-v2-*", { groups })),
        /^can_switch/,
      );
      for (const name of ["short", "short-v2"]) source.groups.delete(name);
    },
  );

  await t.step(
    "keeps the state of an application that the source cannot rebuild",
    async () => {
      source.add("table-input", [storedBatch([record(0, "k", "v")])]);
      source.configs.set("table-input", { "cleanup.policy": "compact" });
      const [state] = source.add("table-s-changelog", batches(0, 2));
      source.groups.set("table", new Map([["table-input/0", 1]]));
      await run("table-*", "release");
      await client.produce([{ key: "k", value: "own" }], {
        log: "table-input",
      });
      await client.groups.reset("table", {
        topics: ["table-input"],
        offset: 2,
      });
      await write("table-s-changelog");
      state.batches.push(...batches(2, 3));
      const results = [await run("table-s-*")];
      source.groups.delete("table");
      results.push(await run("table-s-*"));
      for (const result of results) {
        assert.match(result, /^blocked\n.*only correct state/);
        assert.doesNotMatch(result, /topics delete/);
      }
    },
  );

  await t.step(
    "gives no state topic to a plain group with a longer name",
    async () => {
      source.add("shadow-input", batches(0, 6));
      const [state] = source.add("shadow-audit-s-changelog", batches(0, 2));
      const names = ["shadow", "shadow-audit"];
      for (const name of names) {
        source.groups.set(
          name,
          new Map([["shadow-input/0", 6]]),
        );
      }
      // Kafka Streams 4.4 commits this metadata for the partition time -1.
      source.metadata.set("shadow", "Av//////////");
      await run("shadow-*");
      state.batches.push(...batches(2, 3));
      const result = await run("shadow-input");
      assert.match(
        result,
        /^blocked\n.*shadow: .*or state in shadow-audit-s-changelog/s,
      );
      assert.doesNotMatch(result, /^shadow-audit: /m);
      for (const name of names) source.groups.delete(name);
    },
  );

  const LOSSES = {
    group: (name) => client.groups.delete({ names: [name] }),
    input: (name) => client.topics.delete(`${name}-input`),
  };
  for (const [part, remove] of Object.entries(LOSSES)) {
    await t.step(
      `blocks an application that has its own state after its ${part} was copied again`,
      async () => {
        const name = `lost${part}`;
        const topics = [`${name}-input`];
        source.add(topics[0], batches(0, 6), batches(0, 1));
        source.add(`${name}-s-changelog`, batches(0, 2));
        source.groups.set(
          name,
          new Map([[`${name}-input/0`, 2], [`${name}-input/1`, 0]]),
        );
        await run(`${name}-*`, "release");
        const member = new GroupClient(kafka, name);
        const claim = await member.join(topics[0]);
        await write(`${name}-s-changelog`);
        assert.match(
          await run(`${name}-*`),
          /^can_switch/,
          "before its first commit",
        );
        await member.commit(topics[0], 6, claim);
        await member.leave(claim);
        await remove(name);
        for (const selection of [topics[0], `${name}-s-changelog`]) {
          assert.match(
            await run(selection),
            /^blocked\n.*has written state to .*-s-changelog/s,
          );
        }
        await client.groups.reset(name, { topics, partitions: [1], offset: 0 });
        assert.match(
          await run(`${name}-*`),
          /^blocked/,
          "after a partial reset",
        );
        await client.groups.reset(name, { topics, offset: 6 });
        assert.match(await run(`${name}-*`), /^can_switch/);
        source.groups.delete(name);
      },
    );
  }

  await t.step(
    "blocks an application whose state is older than its offsets",
    async () => {
      source.add("half-input", batches(0, 6));
      source.add("half-s-changelog", batches(0, 2));
      source.groups.set("half", new Map([["half-input/0", 2]]));
      await run("half-*", "release");
      const member = new GroupClient(kafka, "half");
      const claim = await member.join("half-input");
      await member.commit("half-input", 6, claim);
      await member.leave(claim);
      assert.match(
        await run("half-*"),
        /^can_switch/,
        "input without an effect",
      );
      await write("half-s-changelog");
      await client.topics.delete("half-s-changelog");
      for (const selection of ["half-*", "half-s-changelog", "half-input"]) {
        assert.match(
          await run(selection),
          /^blocked\n.*its state in half-s-changelog was copied afterward/s,
          selection,
        );
      }
      await client.groups.reset("half", { topics: ["half-input"], offset: 2 });
      assert.match(await run("half-*"), /^can_switch/);
      source.groups.delete("half");
    },
  );

  await t.step(
    "adds no input under an application that runs without its state",
    async () => {
      const [input] = source.add("bare-in", batches(0, 4));
      source.add("bare-other", batches(0, 4));
      source.groups.set("bare", new Map([["bare-in/0", 4]]));
      await run("bare-in");
      input.batches.push(...batches(4, 9));
      source.add("bare-s-changelog", batches(0, 2));
      const member = new GroupClient(kafka, "bare");
      const claim = await member.join("bare-in");

      assert.match(await run("bare-*"), /^blocked\nbare-in: .*bare runs on/);
      assert.equal(await ends("bare-in"), "0-4");
      assert.equal(await ends("bare-other"), "0-4");

      await member.leave(claim);
      assert.match(await run("bare-*"), /^can_switch/);
      assert.equal(await ends("bare-in"), "0-9");
      source.groups.delete("bare");
    },
  );

  await t.step(
    "adds no input that a started application has processed on the source",
    async () => {
      const [input] = source.add("eager-in", batches(0, 4));
      source.add("eager-s-changelog", batches(0, 2));
      source.groups.set("eager", new Map([["eager-in/0", 4]]));
      await run("eager-*");
      input.batches.push(...batches(4, 9));
      source.groups.set("eager", new Map([["eager-in/0", 8]]));
      const problem = /^blocked\n.*eager: .* copied records twice/s;

      // A member has started, but has yet to commit.
      const partitions = [{ memberId: "m", committedOffset: 4, nextOffset: 4 }];
      const groups = {
        importOffsets: (request) => client.groups.importOffsets(request),
        list: (filter) => client.groups.list(filter),
        describe: () =>
          Promise.resolve({ topics: [{ topic: "eager-in", partitions }] }),
      };
      assert.match(await advance(await start("eager-in", { groups })), problem);
      assert.equal(await ends("eager-in"), "0-4");

      await client.groups.reset("eager", { topics: ["eager-in"], offset: 4 });
      assert.match(await run("eager-in"), problem);
      assert.equal(await ends("eager-in"), "0-4");

      await client.groups.delete({ names: ["eager"] });
      assert.match(await run("eager-*"), /^can_switch/);
      assert.equal(await ends("eager-in"), "0-9");
      source.groups.delete("eager");
    },
  );

  await t.step(
    "holds back an application while a transaction withholds its records",
    async () => {
      source.add("open-in", batches(0, 4));
      const [internal] = source.add("open-r-repartition", batches(0, 2));
      const [output] = source.add("open-out", batches(0, 2));
      source.groups.set("open", new Map([["open-in/0", 4]]));
      const copy = await start("open-*");
      const getState = async () => {
        await advance(copy);
        return copy.listFindings().groups[0].state;
      };
      for (const partition of [internal, output]) {
        partition.batches.push(...batches(2, 5));
        partition.openOffset = 2;
        assert.equal(await getState(), "behind");
        partition.openOffset = Infinity;
        assert.equal(await getState(), "current");
      }
      source.groups.delete("open");
    },
  );

  await t.step(
    "names the inputs of an application if only its state is selected",
    async () => {
      source.add("feed", batches(0, 9));
      source.add("lone-s-changelog", batches(0, 2));
      source.groups.set("lone", new Map([["feed/0", 5]]));
      assert.match(await run("lone-*"), /lone: It also uses feed/);
      source.groups.delete("lone");
    },
  );

  await t.step("takes no reader of a changelog for its owner", async () => {
    source.add("plain-db-changelog", batches(0, 9));
    source.groups.set("plain", new Map([["plain-db-changelog/0", 8]]));
    await run("plain-*", "release");
    await client.groups.reset("plain", {
      topics: ["plain-db-changelog"],
      offset: 2,
    });
    assert.match(
      await run("plain-*"),
      /^can_switch\nplain: .*offsets of its own/,
    );
    source.groups.delete("plain");
  });

  await t.step("notes a streams group only with its topics", async () => {
    for (const name of ["typed", "untyped"]) source.add(name, batches(0, 1));
    source.groups.set("typed", new Map([["typed/0", 1]]));
    source.groups.set("starting", new Map());
    source.groupType = "streams";
    const results = [await run("typed"), await run("untyped")];
    source.groupType = "consumer";
    for (const name of ["typed", "starting"]) source.groups.delete(name);
    assert.match(results[0], /typed: .*group.protocol=classic/);
    assert.equal(results[1], "can_switch");
  });
});
