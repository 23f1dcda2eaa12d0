/** The queues of a topic on their leader, in virtual time. */
import assert from "node:assert/strict";
import { encodeSettingsChange } from "../../../../core/cluster/named_settings.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { findQueueLimits } from "../../../../core/cluster/queues/queue_limits.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { createLeaderQueues } from "../../../support/leader_queues.ts";
import { makeLogService } from "../../../support/log_service.ts";

/** The topic "mail" with the queue "workers". `lead` simulates a leader change. */
export class TopicFixture {
  log;
  time;
  queues;

  static async create(partitionCount) {
    const fixture = new TopicFixture();
    const { log, time } = await makeLogService();
    Object.assign(fixture, { log, time });
    await fixture.execute(encodeTopicCommand({
      ...{ kind: "create", name: "mail", createdBy: "", partitionCount },
      ...{ change: {}, configs: new Map() },
    }));
    for (let partition = 0; partition < partitionCount; partition++) {
      const bytes = encodeQueueCommand({
        ...{ kind: "open", offset: 0, createdBy: "", retryMs: 50 },
        ...fixture.getRef(partition),
      });
      await fixture.execute({ section: QUEUES, bytes });
    }
    fixture.lead();
    return fixture;
  }

  async execute(command) {
    const result = await this.time.settled(this.log.execute(command));
    assert.ok(result.ok, result.message);
  }

  getRef(partition) {
    const { logIds } = this.log.sections.topics.find("mail");
    return { logId: logIds[partition], name: "workers" };
  }

  getState(partition) {
    return this.log.sections.queues.get(this.getRef(partition));
  }

  open(partition) {
    return this.queues.open(this.getState(partition));
  }

  lead(replica = toGroupReplica(this.log, {})) {
    this.queues?.close();
    this.queues = createLeaderQueues({
      replica,
      time: this.time,
      log: (name) => this.log.findLog(name),
    });
  }

  async add(partition, count) {
    const record = { value: new Uint8Array(1), headers: [] };
    const records = encodeRecords(Array(count).fill(record));
    const log = this.log.log(this.getRef(partition).logId);
    await this.time.settled(log.propose({ records, count }));
  }

  /** Changes limits as PutQueue does. */
  async setLimits(limits) {
    const row = this.getRef(0);
    const previous = findQueueLimits(this.log.sections, row) ?? {};
    const settings = new Map(
      Object.entries(limits).map(([key, value]) => [key, String(value || "")]),
    );
    await this.execute(encodeSettingsChange({ ...row, settings }));
    this.queues.limitsChanged(row, previous);
  }

  async [Symbol.asyncDispose]() {
    this.queues.close();
    await this.log.stop();
  }
}
