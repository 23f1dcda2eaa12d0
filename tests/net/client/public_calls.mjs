/**
 * A valid use of every public call of the client. public_calls_test.ts varies the
 * arguments, and tests/interop/client_calls.mjs runs the rows in order on Node.
 *
 * A row has these fields:
 * - `args`: the arguments;
 * - `fails`: the error of the call on a single node, if it cannot succeed there;
 * - `unchecked`: the reason why the call does not validate its arguments.
 */

/** The names of the samples' logs and topics. */
export const TARGETS = ["orders", "events", "spare", "renamed", "keys"];

/** The error with which a handler ends a loop. */
const STOP = "stopped by the handler";

/** Returns the rows by the name of their call. `archive` is the URL of a directory. */
export function listCalls(archive = "file:///archive") {
  const log = "orders";
  const record = {
    key: "k",
    value: "v",
    headers: [{ name: "h", value: "1" }],
    timestampMs: 1,
  };
  const records = [record, { key_base64: "aw==", json: {} }];
  const cursor = { log, cursor: "c" };
  const queue = { log, queue: "q" };
  const appends = [{ log: "spare", records: ["x"] }];
  const onCommit = () => {
    throw new Error(STOP);
  };
  const batch = { baseOffset: 0, count: 1 };
  const subject = "shop";
  const role = { kind: "role", name: "staff" };
  const rule = { resource: { kind: "cluster" }, action: "describe" };
  // An agent without TLS refuses changes of access.
  const changeAccess = (argument) => ({
    args: [argument, {}],
    fails: "invalid_argument",
  });
  return {
    "createClient": { args: [{ addrs: ["127.0.0.1:1"] }] },
    "decodeJson": { args: [{ value: "1" }] },
    "decodeRecords": { args: [new Uint8Array(0)] },
    "includeNewRecords": {
      args: [{}],
      unchecked: "the call that receives its result checks it",
    },
    "isProglogError": { args: [{}], unchecked: "it accepts any value" },
    "outcomeOf": {
      args: [{ details: {} }],
      unchecked: "it only reads an error",
    },
    "offsetAfter": { args: [batch], unchecked: "it runs for every batch" },
    "recordOffset": { args: [batch, 0], unchecked: "it runs for every record" },
    "RecordBuilder.add": { args: [record] },
    "RecordBuilder.addValue": {
      args: [new Uint8Array(2), { start: 1, end: 2 }],
    },
    "RecordBuilder.take": {},

    "Logs.create": { args: [log, { labels: {} }] },
    "Logs.ensure": { args: ["spare", {}] },
    "Logs.list": { args: [{}] },
    "Logs.describe": { args: [log] },
    "Logs.alter": { args: ["spare", { retentionMs: 1e9 }, "do"] },
    "Topics.create": { args: ["events", { partitionCount: 2 }, "do"] },
    "Topics.ensure": { args: ["events", {}] },
    "Topics.list": { args: [{}] },
    "Topics.describe": { args: ["events", { partitions: true }] },
    "Topics.grow": { args: ["events", 3, "do"] },

    "ProglogClient.produce": { args: [records, { log }] },
    "ProglogClient.producer": {
      args: [{ log, identity: { id: 1n, epoch: 1 } }],
    },
    "Producer.send": { args: [records, {}] },
    "Producer.waitForCapacity": {},
    "Producer.close": {},
    "ProglogClient.consume": { args: [{ log }] },
    "ProglogClient.records": { args: [{ log }] },
    "ProglogClient.topic": { args: ["events"] },
    "TopicClient.produce": { args: [records, {}] },
    "TopicClient.producer": { args: [{}] },
    "TopicProducer.send": { args: [records, {}] },
    "TopicProducer.waitForCapacity": {},
    "TopicProducer.close": {},
    "TopicClient.records": { args: [{}] },

    "Cursors.put": { args: [cursor] },
    "Cursors.get": { args: [cursor] },
    "Cursors.list": { args: [{ log }] },
    "Cursors.commit": { args: [{ ...cursor, nextOffset: 1 }] },
    "ProglogClient.transact": {
      args: [{ appends, commits: [{ ...cursor, nextOffset: 2 }] }],
    },
    "Cursors.shift": { args: [{ ...cursor, by: -1 }, "do"] },
    "Cursors.reset": { args: [{ ...cursor, offset: 0 }, "do"] },
    "ProglogClient.subscribe": { args: [cursor] },
    "Cursors.delete": { args: [cursor, "do"] },
    "Subscription.batches": {},
    "Subscription.ack": { args: [0] },
    "Subscription.flush": {},
    "TopicClient.subscribe": { args: [{ cursor: "c" }] },
    "TopicSubscription.flush": {},
    "ProglogClient.transform": {
      args: [{ log, cursor: "t", recordsMax: 1, onCommit }, () => appends],
      fails: STOP,
    },
    "TopicClient.transform": {
      args: [{ cursor: "t", recordsMax: 1, onCommit }, () => appends],
      fails: STOP,
    },

    "ProglogClient.work": { args: [{ log, queue: "w" }] },
    "TopicClient.work": { args: [{ queue: "w" }] },
    "Work.run": { args: [() => {}] },
    "Work.close": { args: [{}] },
    "Job.done": { args: [{ appends }] },
    "Job.retry": { args: [{}] },
    "Job.postpone": { args: [{}] },
    "Job.dead": { args: ["reason"] },
    "Job.release": {},
    "Queues.put": { args: [queue] },
    "Queues.pause": { args: [queue] },
    "Queues.resume": { args: [queue] },
    "Queues.list": { args: [{ log }] },
    "Queues.jobs": { args: [queue] },
    "Queues.job": { args: [{ ...queue, offset: 0 }] },
    "Queues.retry": { args: [{ ...queue, offset: 0 }] },
    "Queues.discard": { args: [{ ...queue, offset: 0 }, "reason"] },
    "Queues.retryJobs": { args: [{ ...queue, offsets: [1] }, "do"] },
    "Queues.discardJobs": { args: [{ ...queue, offsets: [1] }, "do"] },
    "Queues.requeue": { args: [log] },
    "Queues.open": { args: [{ topic: "mail" }] },
    "Queues.putSchedule": { args: ["mail", "s", { cron: "0 3 * * *" }] },
    "Queues.schedules": { args: ["mail"] },
    "Queues.runSchedule": { args: ["mail", "s"] },
    "Queues.deleteSchedule": { args: ["mail", "s"] },

    "ProglogClient.queue": { args: ["mail", {}] },
    "JobQueue.open": {},
    "JobQueue.add": { args: [1, { id: "a" }], unchecked: "any value is data" },
    "JobQueue.addBulk": { args: [[{ id: "b" }]] },
    "JobQueue.tryAdd": {
      args: [1, { id: "a" }],
      unchecked: "any value is data",
    },
    "JobQueue.tryAddBulk": { args: [[{ id: "b" }]] },
    "JobQueue.get": { args: ["a"] },
    "JobQueue.cancel": { args: ["a"] },
    "JobQueue.retry": { args: ["a", {}] },
    "JobQueue.waitFor": { args: ["a", {}], fails: "conflict" },
    "JobQueue.work": { args: [() => {}, {}] },
    "JobQueue.schedule": {
      args: ["s", { everyMs: 60_000 }],
      unchecked: "Queues.putSchedule checks them",
    },
    "JobQueue.schedules": {},
    "JobQueue.runSchedule": {
      args: ["s"],
      unchecked: "Queues.runSchedule checks it",
    },
    "JobQueue.unschedule": {
      args: ["s"],
      unchecked: "Queues.deleteSchedule checks it",
    },
    "JobQueue.pause": {},
    "JobQueue.resume": {},

    "Groups.reset": {
      args: ["g", { topics: ["events"], start: "earliest" }, "do"],
    },
    "Groups.shift": {
      args: ["g", { topics: ["events"], by: 1 }, "do"],
    },
    "Groups.set": { args: ["g", { "proglog.rate.max": "5" }, "do"] },
    "Groups.list": { args: [{}] },
    "Groups.describe": { args: ["g"] },
    "Groups.delete": { args: [{ topic: "events" }, "do"] },
    "Access.list": { args: [{ kinds: ["user"] }] },
    "Access.listPage": { args: [{ subject }] },
    "Access.explain": { args: [rule] },
    "Access.listHolders": { args: [rule.resource] },
    "Access.change": changeAccess([{ operation: "put", entry: role }]),
    "Access.put": changeAccess(role),
    "Access.remove": changeAccess(role),
    "Access.createUser": changeAccess({ subject, grants: [rule], token: {} }),
    "Access.disableUser": changeAccess(subject),
    "Access.enableUser": changeAccess(subject),
    "Access.createToken": changeAccess({ subject }),
    "Access.setPassword": changeAccess({ subject, password: "a long secret" }),
    "Access.recover": {
      args: [{ subject, credential: { kind: "token" } }],
      fails: "permission_denied",
    },

    "OpenTransactions.list": {},
    "OpenTransactions.abort": {
      args: [{ id: "none" }],
      fails: "not_found",
    },

    "Topics.set": {
      args: ["events", { configs: { "retention.ms": "-1" } }, "do"],
    },
    "ProglogClient.get": { args: ["k", { log: "keys" }] },
    "TopicClient.get": { args: ["k", {}] },
    "ProglogClient.trim": { args: [{ log, before: 1 }] },
    "TopicClient.trim": { args: [{ before: new Date(1) }] },
    "Logs.rename": { args: ["spare", "renamed"] },
    "Logs.delete": { args: ["renamed", "do"] },
    "Logs.deleteTopic": { args: [log, "do"] },
    "Topics.delete": { args: ["events", "do"] },

    "Storage.enable": { args: [{ url: archive }] },
    "Storage.configure": { args: [{ backupIntervalMs: 60_000 }] },
    "Storage.verify": { args: [{}] },
    "Storage.claim": { args: [{ dryRun: true }] },
    "Storage.resetBackup": { args: [{ dryRun: true }] },
    "Storage.acceptLoss": { args: [{ log: "keys", dryRun: true }] },
    "Storage.erase": {},
    "Storage.fork": {},

    "ProglogClient.servers": {},
    "ProglogClient.status": {},
    "ProglogClient.events": {},
    "ProglogClient.rates": {},
    "ProglogClient.members": {},
    "ProglogClient.setLogLevel": { args: ["info"] },
    "ProglogClient.pinFeatureLevel": { args: [undefined] },
    "ProglogClient.unpinFeatureLevel": {},
    "ProglogClient.raiseFeatureLevel": { args: [undefined, "dry_run"] },
    "ProglogClient.gossipKey": {
      args: [{ operation: 0 }],
      fails: "invalid_argument",
    },
    "ProglogClient.transferLeader": { args: [{}], fails: "invalid_argument" },
    "ProglogClient.removeNode": {
      args: [{ node: "none" }],
      fails: "not_found",
    },
    "ProglogClient.forceElection": { args: ["dry_run"] },
    "ProglogClient.dismissLoss": { args: ["dry_run"] },
    "ProglogClient.leave": {
      args: ["none", "dry_run"],
      fails: "invalid_argument",
    },
    "ProglogClient.drain": { args: [{ mode: "dry_run" }] },
    "ProglogClient.close": {},
  };
}

/**
 * Makes a call, takes the first item if it returns a sequence, and closes what it opened.
 * `api` is the client's module, and `withJob` runs a function with a job.
 */
export async function invoke({ api, client, withJob }, name, args = []) {
  const [method, type = "module"] = name.split(".").reverse();
  if (type === "Job") return await withJob((job) => job[method](...args));
  const [log, topic] = [
    "orders",
    client.topic(method === "get" ? "keys" : "events"),
  ];
  const receiver = {
    module: () => api,
    ProglogClient: () => client,
    Access: () => client.access,
    OpenTransactions: () => client.transactions,
    RecordBuilder: () => new api.RecordBuilder(),
    Producer: () => client.producer({ log }),
    Subscription: () => client.subscribe({ log, cursor: method }),
    TopicClient: () => topic,
    TopicProducer: () => topic.producer(),
    TopicSubscription: () => topic.subscribe({ cursor: method }),
    JobQueue: () => client.queue("mail"),
    Work: () => client.work({ log, queue: method }),
  }[type]?.() ?? client[type.toLowerCase()];
  if (name === "Work.run" && typeof args[0] === "function") {
    return await receiver.run(() => receiver.close(), ...args.slice(1));
  }
  const result = await receiver[method](...args);
  if (name === "JobQueue.work") {
    await Promise.all([result.close(), result.finished]);
  }
  if (result?.[Symbol.asyncIterator]) {
    for await (const item of result) {
      item.ack?.();
      break;
    }
  }
  await result?.[Symbol.asyncDispose]?.();
  if (receiver !== client) await receiver[Symbol.asyncDispose]?.();
}
