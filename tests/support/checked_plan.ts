/**
 * Makes every lookup of a `RequestPlan` assert that its result agrees with the current
 * state. Importing this module enables the check for the whole process.
 */
import { findLogState } from "../../net/service/logs/live_logs.ts";
import { findLiveTopic } from "../../net/service/logs/live_topics.ts";
import { RequestPlan } from "../../net/service/request_plan.ts";
import { getTopicEpoch } from "../../net/service/topics/topic_epochs.ts";

const { findLog, findTopic, findPartition } = RequestPlan.prototype;

Object.assign(RequestPlan.prototype, {
  findLog(caller, name, action) {
    const planned = findLog.call(this, caller, name, action);
    check(planned?.logId === findLogState(this.host.replica, name)?.id, "log");
    if (planned === undefined) return undefined;
    checkPermission(this.host, { caller, name, action });
    check(planned.name === name, "name");
    const bytesMax = this.host.getRecordBytesMax(planned.logId);
    check(planned.recordBytesMax === bytesMax, "limit");
    return checkLog(this.host, planned);
  },
  findTopic(caller, name, action) {
    const planned = findTopic.call(this, caller, name, action);
    const topic = findLiveTopic(this.host, name);
    check(planned?.logId === topic?.logIds[0], "topic");
    if (planned) checkPermission(this.host, { caller, name, action });
    return planned;
  },
  findPartition(topic, index) {
    const planned = findPartition.call(this, topic, index);
    const { logIds } = this.host.replica.topics.findByLog(topic.logId).topic;
    check(planned?.logId === logIds[index], "partition");
    return planned && checkLog(this.host, planned);
  },
});

function checkPermission({ guard }, { caller, name, action }): void {
  const decision = guard.rules?.decide(caller.subject, name, action);
  check(decision?.isAllowed ?? true, "permission");
}

function checkLog(host, planned) {
  const { logId } = planned;
  const { topics } = host.replica;
  check(planned.settings === topics.findByLog(logId).topic.settings, "setting");
  check(planned.epoch === getTopicEpoch(host.replica, logId), "epoch");
  return planned;
}

function check(isCurrent: boolean, what: string): void {
  if (!isCurrent) throw new Error(`The request plan has a stale ${what}`);
}
