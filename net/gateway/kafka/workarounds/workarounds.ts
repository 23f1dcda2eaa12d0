/** Combines the workarounds for client libraries that mishandle a failover. */
import type { Route } from "../route.ts";
import { KafkaJsWorkaround } from "./kafkajs.ts";
import { LibrdkafkaWorkaround } from "./librdkafka.ts";
import type { Workaround, WorkaroundContext } from "./workaround.ts";

/** The running workarounds of a Kafka port. */
export class Workarounds {
  readonly #all: readonly Workaround[];
  readonly #unsubscribe: () => void;

  constructor(context: WorkaroundContext) {
    this.#all = [
      new KafkaJsWorkaround(context),
      new LibrdkafkaWorkaround(context),
    ];
    this.#unsubscribe = context.service.transactions.onElection(() => {
      for (const workaround of this.#all) workaround.handleElection();
    });
  }

  /** Returns routes that apply the workarounds. */
  wrap(routes: readonly Route[]): Route[] {
    return routes.map((route) =>
      this.#all.reduce((inner, workaround) => workaround.wrap(inner), route)
    );
  }

  /** Stops observing elections, and cancels all timers. */
  stop(): void {
    this.#unsubscribe();
    for (const workaround of this.#all) workaround.stop?.();
  }
}
