/**
 * Orders the calls of one client that change the same job, schedule or queue, even if the
 * application does not await them. The write fence orders only a call whose outcome is
 * unknown, and `JobBatcher` only the additions to a topic.
 *
 * Invariants:
 * 1. A change starts after the earlier changes of its object have ended, and a change of
 *    a job also after the earlier additions to its topic.
 * 2. An addition starts after the earlier changes of its jobs have ended.
 * 3. Additions to a topic start in the order of the calls, and may overlap.
 *
 * For example, in `cancel("a"); add("a"); add("b"); cancel("b")`, the first addition waits
 * for the end of the cancellation, the second for the start of the first, and the last
 * call for the end of the second.
 */

/** The object that a call changes in a topic. */
export interface ChangedObject {
  readonly kind: "job" | "schedule" | "queue";
  readonly id: string;
}

/** The unfinished changes and additions of one client. */
export class CallOrder {
  /** The end of the last change of each object. None of the promises rejects. */
  readonly #changes = new Map<string, Promise<void>>();
  /** The end of the last addition to each topic. */
  readonly #additions = new Map<string, Promise<void>>();
  /** The start of the last addition to each topic, if it is waiting. */
  readonly #starts = new Map<string, Promise<void>>();

  /** Runs a call that changes an object. */
  change<T>(
    topic: string,
    object: ChangedObject,
    call: () => Promise<T>,
  ): Promise<T> {
    const key = toKey(topic, object);
    const result = Promise.all([
      this.#changes.get(key),
      object.kind === "job" ? this.#additions.get(topic) : undefined,
    ]).then(call);
    track(this.#changes, key, result);
    return result;
  }

  /** Runs a call that adds jobs. Unless it must wait, it starts synchronously. */
  add<T>(
    topic: string,
    jobs: readonly { readonly id: string }[],
    call: () => Promise<T>,
  ): Promise<T> {
    const earlier = this.#changes.size === 0
      ? []
      : jobs.flatMap(({ id }) =>
        this.#changes.get(toKey(topic, { kind: "job", id })) ?? []
      );
    const previousStart = this.#starts.get(topic);
    let result: Promise<T>;
    if (earlier.length === 0 && previousStart === undefined) result = call();
    else {
      const start = Promise.all([previousStart, ...earlier]);
      result = start.then(call);
      track(this.#starts, topic, start);
    }
    track(this.#additions, topic, result);
    return result;
  }
}

function toKey(topic: string, { kind, id }: ChangedObject): string {
  return `${kind} ${topic} ${id}`;
}

/** Stores the end of `work` under a key, until then or until a later one replaces it. */
function track(
  ends: Map<string, Promise<void>>,
  key: string,
  work: Promise<unknown>,
): void {
  const forget = (): void => {
    if (ends.get(key) === end) ends.delete(key);
  };
  const end = work.then(forget, forget);
  ends.set(key, end);
}
