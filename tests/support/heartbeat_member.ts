/** A client-side model of a member that sends ConsumerGroupHeartbeat requests. */
import { CONSUMER_GROUP_HEARTBEAT } from "../../net/protocol/kafka/messages/consumer_groups.ts";
import type { InputOf, ValueOf } from "../../net/protocol/kafka/schema.ts";
import type { KafkaClient } from "./kafka_client.ts";

type Request = InputOf<typeof CONSUMER_GROUP_HEARTBEAT.request>;
type Response = ValueOf<typeof CONSUMER_GROUP_HEARTBEAT.response>;

/** A member that adopts each assignment at once, and always sends all fields. */
export class HeartbeatMember {
  epoch = 0;
  assignment: NonNullable<Response["assignment"]>["topicPartitions"] = [];
  readonly #kafka: Pick<KafkaClient, "request">;
  readonly #fields: Request;

  /** `fields` has the group ID, the member ID and the subscription. */
  constructor(kafka: Pick<KafkaClient, "request">, fields: Request) {
    this.#kafka = kafka;
    this.#fields = fields;
  }

  /** The assigned partitions, as sorted strings of the form TOPIC_ID/INDEX. */
  get owned(): string[] {
    return this.assignment.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => `${topicId.toHex()}/${partition}`)
    ).sort();
  }

  /** Sends a heartbeat, which joins the group if the epoch is 0. */
  async heartbeat(overrides: Request = {}): Promise<Response> {
    const response = await this.#kafka.request(CONSUMER_GROUP_HEARTBEAT, 1, {
      memberEpoch: this.epoch,
      rebalanceTimeoutMs: 300_000,
      topicPartitions: this.assignment,
      ...this.#fields,
      ...overrides,
    });
    if (response?.errorCode === 0) {
      this.epoch = response.memberEpoch;
      this.assignment = response.assignment?.topicPartitions ?? this.assignment;
    }
    return response;
  }

  /** Drops the assignment, so that the next heartbeat joins again. */
  reset(): void {
    this.epoch = 0;
    this.assignment = [];
  }
}
