/**
 * The client side of the node simulator. It runs all workloads during the
 * safety phase, and checks that they finish in bounded time afterward.
 */
import { Clients } from "../replica/clients.ts";
import { fail } from "../world/fail.ts";
import { SeededRandom } from "../world/random.ts";
import { ClientMachine } from "./client_machine.ts";
import { AccessModel } from "./model/access_model.ts";
import { ClusterModel } from "./model/cluster_model.ts";
import { CounterModel } from "./model/counter_model.ts";
import { EnqueueModel } from "./model/enqueue_model.ts";
import { ShareModel } from "./model/share_model.ts";
import { Register } from "./model/register.ts";
import type { NodeWorld } from "./node_world.ts";
import {
  ACCESS_AGE_MAX_MS,
  type NodeSimOptions,
  type WorkloadName,
} from "./options.ts";
import { AccessOperator } from "./workloads/access/operator.ts";
import { AccessClient, MarkerWriter } from "./workloads/access/sessions.ts";
import { AppendTimeClient } from "./workloads/append_times.ts";
import {
  CursorChecker,
  SubscriberWorkload,
} from "./workloads/cursor_workload.ts";
import { GroupOperator } from "./workloads/group_operator.ts";
import { Guest } from "./workloads/guest.ts";
import { HttpWriter, StreamReader } from "./workloads/http_clients.ts";
import { Importer } from "./workloads/importer.ts";
import { JobApplication } from "./workloads/job_application.ts";
import { ReminderApplication } from "./workloads/reminder_application.ts";
import { KafkaGroupMember, KafkaReader } from "./workloads/kafka_consumers.ts";
import { KafkaHeartbeatMember } from "./workloads/kafka_heartbeat_member.ts";
import { CachingKafkaProducer } from "./workloads/kafka_caching.ts";
import { IdempotentKafkaProducer } from "./workloads/kafka_idempotent.ts";
import { PlainKafkaProducer } from "./workloads/kafka_producers.ts";
import { REQUEST_TIMEOUT_MS } from "./workloads/kafka_session.ts";
import { ThrottledKafkaProducer } from "./workloads/kafka_throttled.ts";
import {
  ConsumerWorkload,
  produceOneAtATime,
  ProducerWorkload,
  readOnce,
  readRepeatedly,
  TailWorkload,
} from "./workloads/log_workloads.ts";
import { NativeClient, QueueWorker } from "./workloads/native_clients.ts";
import { PlainStreamWorkload } from "./workloads/plain_stream_workload.ts";
import { RecreatedTopic } from "./workloads/recreated_topic.ts";
import { ScheduleClients } from "./workloads/schedules.ts";
import { ShareMember } from "./workloads/share_member.ts";
import {
  TopicCursorModel,
  TopicFollower,
  TopicReader,
  TopicSubscriber,
  TopicWriter,
} from "./workloads/topic_clients.ts";
import { TopicOperator } from "./workloads/topic_operator.ts";
import { TopicSettingsClient } from "./workloads/topic_settings.ts";
import { BackupOperator } from "./workloads/transactions/backup_operator.ts";
import {
  CounterClient,
  CounterProducer,
} from "./workloads/transactions/counter.ts";
import {
  KeyConditionClient,
  KEYED_TOPIC,
} from "./workloads/transactions/key_conditions.ts";
import { KafkaProcessor } from "./workloads/transactions/kafka_processor.ts";
import {
  LedgerProcessor,
  NativeTransactor,
} from "./workloads/transactions/native_writers.ts";
import { TransactionOperator } from "./workloads/transactions/operator.ts";
import {
  BalanceReader,
  HttpLedgerReader,
  KafkaLedgerReader,
  NativeLedgerReader,
} from "./workloads/transactions/readers.ts";
import {
  type Workload,
  type WorkloadContext,
  WorkloadRunner,
} from "./workloads/workload.ts";

const MACHINE_NAMES = ["client1", "client2"];
/** Maximum delay between two requests of a producer that calls replicas directly. */
const DIRECT_PAUSE_MAX_MS = 1_500;
/** The number of requests that each producer sends in the liveness phase. */
const LAST_REQUEST_COUNT = 3;
/** Maximum time for the clients to finish after the cluster has converged. */
const FINISH_MAX_MS = 30_000;
/**
 * The additional time for each node that never heals. A simulated Kafka client can
 * wait for it as a listed broker, and again as a bootstrap address.
 */
const OUTSIDER_MS = 2 * REQUEST_TIMEOUT_MS;
const CLOSE_MAX_MS = 5_000;

/** The client machines of a run and their workloads. */
export class ClientWorkloads {
  readonly model: ClusterModel;
  /** The workload that takes backups, if the run has it. */
  backupOperator: BackupOperator | undefined;
  readonly #world: NodeWorld;
  readonly #options: NodeSimOptions;
  readonly #producers: ProducerWorkload[] = [];
  readonly #consumers: ConsumerWorkload[] = [];
  readonly #subscribers: SubscriberWorkload[] = [];
  readonly #tails: TailWorkload[] = [];
  readonly #cursor = new CursorChecker();
  readonly #runner = new WorkloadRunner();
  readonly #machines: readonly ClientMachine[];
  readonly #random: SeededRandom;

  constructor(world: NodeWorld, options: NodeSimOptions) {
    this.#world = world;
    this.#options = options;
    this.model = new ClusterModel(world);
    this.#random = new SeededRandom(options.seed ^ 0xc11e27);
    world.clients.push(...MACHINE_NAMES);
    this.#machines = MACHINE_NAMES.map((name) =>
      new ClientMachine(world, name, this.#random.fork())
    );
  }

  /** Starts the operator, and the workloads that the options select. */
  start(): void {
    const [first, second] = this.#machines;
    const committed = new Register("the offset", this.#world.events, "-1 ");
    const completedJobs = new Set<number>();
    const starters: Record<WorkloadName, () => void> = {
      direct: () =>
        new Clients(this.#world, DIRECT_PAUSE_MAX_MS).start(this.#options),
      producers: () => {
        this.#startOnAll(this.#producers, (it) => new ProducerWorkload(it));
        first.run(() => produceOneAtATime(first));
      },
      consumers: () => {
        this.#startOnAll(this.#consumers, (it) => new ConsumerWorkload(it));
        second.run(() => readRepeatedly(second));
        const tail = new TailWorkload(second);
        this.#tails.push(tail);
        second.run(() => tail.run());
      },
      subscribers: () =>
        this.#startOnAll(
          this.#subscribers,
          (it) => new SubscriberWorkload(it, this.#cursor),
        ),
      plain_streams: () =>
        first.run(() =>
          new PlainStreamWorkload(first, this.#random.fork()).run()
        ),
      native: () => this.#startOne(NativeClient),
      queue: () => this.#startPair(QueueWorker, completedJobs),
      share_group: () => this.#startPair(ShareMember, new ShareModel()),
      jobs: () => {
        this.#startPair(JobApplication, new Map());
        this.#startOne(ReminderApplication);
      },
      kafka_plain: () => {
        this.#startOne(PlainKafkaProducer);
        this.#startOne(CachingKafkaProducer);
      },
      kafka_idempotent: () => this.#startOne(IdempotentKafkaProducer),
      kafka_throttled: () => this.#startOne(ThrottledKafkaProducer),
      kafka_reader: () => this.#startOne(KafkaReader),
      kafka_group: () => this.#startPair(KafkaGroupMember, committed),
      kafka_consumer_protocol: () =>
        this.#startPair(KafkaHeartbeatMember, {
          committed: new Register("the last commit", this.#world.events, ""),
          leases: new Map(),
        }),
      recreated_topic: () => this.#startOne(RecreatedTopic),
      http_writer: () => this.#startOne(HttpWriter),
      stream_reader: () => this.#startOne(StreamReader),
      group_operator: () => this.#startOne(GroupOperator),
      guest: () => this.#startOne(Guest),
      access: () => this.#startAccess(),
      topic_settings: () => this.#startOne(TopicSettingsClient),
      topic_writer: () => this.#startOne(TopicWriter),
      topic_readers: () => {
        this.#startOne(TopicReader);
        this.#startOne(TopicFollower);
      },
      topic_subscribers: () =>
        this.#startPair(TopicSubscriber, new TopicCursorModel()),
      transaction_operator: () => this.#startOne(TransactionOperator),
      kafka_transactions: () => this.#startPair(KafkaProcessor, undefined),
      native_transactions: () => this.#startPair(NativeTransactor, undefined),
      ledger_transform: () => this.#startPair(LedgerProcessor, "cursor"),
      ledger_queue: () => this.#startPair(LedgerProcessor, "queue"),
      ledger_kafka_reader: () => this.#startOne(KafkaLedgerReader),
      ledger_native_reader: () => this.#startOne(NativeLedgerReader),
      ledger_http_reader: () => this.#startOne(HttpLedgerReader),
      balance_reader: () => this.#startOne(BalanceReader),
      append_times: () => this.#startOne(AppendTimeClient),
      importer: () => this.#startOne(Importer),
      schedules: () =>
        this.#runner.start(first, new ScheduleClients(this.#machines)),
      counter: () => {
        const counter = new CounterModel();
        this.#startPair(CounterClient, counter);
        const context = { machine: first, model: this.model };
        this.#runner.start(first, new CounterProducer(context, counter));
      },
      key_conditions: () => {
        const counter = new CounterModel();
        this.#startPair(KeyConditionClient, {
          counter,
          jobs: new EnqueueModel(),
        });
        const context = { machine: first, model: this.model };
        this.#runner.start(
          first,
          new CounterProducer(context, counter, KEYED_TOPIC),
        );
      },
      backup: () => this.backupOperator = this.#startOne(BackupOperator),
    };
    this.#startOne(TopicOperator);
    for (const name of this.#options.workloads) starters[name]();
  }

  #startAccess(): void {
    const access = new AccessModel(this.#world, ACCESS_AGE_MAX_MS);
    const [machine] = this.#machines;
    for (const Type of [AccessOperator, MarkerWriter]) {
      this.#runner.start(
        machine,
        new Type({ machine, model: this.model }, access),
      );
    }
    this.#startPair(AccessClient, access);
  }

  /** Starts a workload on a random machine. */
  #startOne<T extends Workload>(Type: new (context: WorkloadContext) => T): T {
    const machine = this.#random.pick(this.#machines);
    const workload = new Type({ machine, model: this.model });
    this.#runner.start(machine, workload);
    return workload;
  }

  /** Starts a workload on each machine, with state that they share. */
  #startPair<Shared>(
    Type: new (context: WorkloadContext, shared: Shared) => Workload,
    shared: Shared,
  ): void {
    for (const machine of this.#machines) {
      const context = { machine, model: this.model };
      this.#runner.start(machine, new Type(context, shared));
    }
  }

  /** Starts a workload of the default log on each machine, and adds it to `list`. */
  #startOnAll<T extends { run(): Promise<void> }>(
    list: T[],
    create: (machine: ClientMachine) => T,
  ): void {
    for (const machine of this.#machines) {
      const workload = create(machine);
      list.push(workload);
      machine.run(() => workload.run());
    }
  }

  /**
   * Checks that pending and new requests complete in time, then closes the
   * clients. Call it after the cluster has converged.
   */
  async finish(): Promise<void> {
    const world = this.#world;
    const fromMs = world.events.nowMs;
    for (const producer of this.#producers) {
      for (let n = 0; n < LAST_REQUEST_COUNT; n++) producer.send();
    }
    this.#runner.finish();
    let readCount = 0;
    for (const machine of this.#machines) {
      machine.run(() => readOnce(machine).then(() => void (readCount += 1)));
    }
    const isDone = () =>
      readCount === this.#machines.length && !this.#findUnfinished();
    const endMs = fromMs + FINISH_MAX_MS + world.outsiders.size * OUTSIDER_MS;
    await this.#until(isDone, endMs);
    // A fetch during this wait extends it, because the quota throttles it too.
    let throttleMs = 0;
    while (!isDone() && throttleMs < this.#getThrottleMs()) {
      throttleMs = this.#getThrottleMs();
      await this.#until(isDone, endMs + throttleMs);
    }
    if (!isDone()) {
      fail(
        `Clients: ${this.#findUnfinished() ?? "a read"} did not finish in time`,
      );
    }
    world.addTrace(`clients are done after ${world.events.nowMs - fromMs} ms`);
    for (const consumer of this.#consumers) consumer.stop();
    for (const subscriber of this.#subscribers) subscriber.stop();
    for (const tail of this.#tails) tail.stop();
    let closedCount = 0;
    for (const machine of this.#machines) {
      machine.run(() => machine.client.close().then(() => void closedCount++));
    }
    const isClosed = () => closedCount === this.#machines.length;
    await this.#until(isClosed, world.events.nowMs + CLOSE_MAX_MS);
    if (!isClosed()) fail("Clients: a client did not close in time");
  }

  /**
   * Returns the time that the quota of the Kafka clients allots to the bytes that
   * they have fetched. Exemption: one fetch can throttle them for that long.
   */
  #getThrottleMs(): number {
    const quota = this.#options.limits.find((it) =>
      it.subject === "kafka" && it.resource === "bytes"
    );
    return quota ? 1_000 * this.model.kafkaFetchedBytes / quota.max : 0;
  }

  /** Returns the name of a workload that has not finished, if any. */
  #findUnfinished(): string | undefined {
    const open = this.#producers.findIndex(({ isIdle }) => !isIdle);
    if (open >= 0) return `producer ${open + 1}`;
    const { knownEnd: end, deletions } = this.#world.history;
    // A reader receives nothing from a log that was trimmed to its end.
    if (deletions.permittedStart >= end) return this.#runner.unfinishedName;
    const lagging = this.#consumers.findIndex(({ nextOffset }) =>
      nextOffset < end
    );
    if (lagging >= 0) return `follower ${lagging + 1}`;
    const isBehind = this.#subscribers.length > 0 &&
      this.#cursor.processedEnd < end;
    return isBehind ? "the cursor" : this.#runner.unfinishedName;
  }

  async #until(isDone: () => boolean, endMs: number): Promise<void> {
    const world = this.#world;
    while (!isDone() && await world.step(endMs)) {
      if (world.violation !== undefined) throw world.violation;
    }
  }
}
