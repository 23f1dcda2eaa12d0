/**
 * Decides which schemas a visitor may use by their IDs. The registry's login belongs to
 * the console, and a request can name any ID, so access to some topic proves nothing.
 */
import { isLogName } from "../../core/names.ts";
import { SECOND_MS } from "../../core/timing/time.ts";
import type { ProglogClient } from "../../net/client/client.ts";
import { toSourceTopic } from "../schemas/topic_names.ts";
import type { Schemas, TopicField } from "../schemas/types.ts";

/** Maximum number of schemas whose topics are cached. */
const CACHED_SCHEMAS_MAX = 1_000;
/** The time after which the registry is asked about a schema again. */
const CACHE_MS = 30 * SECOND_MS;
/** Maximum number of other topics on which a visitor's access to one schema is checked. */
const CHECKED_TOPICS_MAX = 20;

type SchemaId = number | string;

/** Resolves to the reason why a visitor may not use a schema, or to undefined if it may. */
export type SchemaCheck = (
  id: SchemaId,
  field: TopicField,
) => Promise<string | undefined>;

/** The rule for a console's visitors: a schema is open to the users of its topics. */
export class SchemaAccess {
  readonly #schemas: Schemas;
  readonly #cache = new Map<
    string,
    { readonly topics: readonly string[]; readonly untilMs: number }
  >();

  constructor(schemas: Schemas) {
    this.#schemas = schemas;
  }

  /** Returns the check for one request, whose visitor has access to the topic that it names. */
  createCheck(client: ProglogClient): SchemaCheck {
    const verdicts = new Map<string, Promise<boolean>>();
    let readsAll: Promise<boolean> | undefined;
    return async (id, field) => {
      readsAll ??= mayAccess(client, "consume", { name: "", isPrefix: true });
      if (await readsAll) return undefined;
      const key = toKey(id, field);
      if (!verdicts.has(key)) {
        verdicts.set(key, this.#decide(client, id, field));
      }
      return await verdicts.get(key)
        ? undefined
        : `schema ${id} is not registered for a topic that you may use`;
    };
  }

  async #decide(
    client: ProglogClient,
    id: SchemaId,
    field: TopicField,
  ): Promise<boolean> {
    const topics = await this.#listTopics(id, field);
    if (topics.includes(field.topic)) return true;
    for (const name of topics.slice(0, CHECKED_TOPICS_MAX)) {
      for (const action of ["consume", "produce"] as const) {
        if (await mayAccess(client, action, { name })) return true;
      }
    }
    return false;
  }

  /** Returns the topics for which a schema is registered. That of `field` comes first. */
  async #listTopics(
    id: SchemaId,
    field: TopicField,
  ): Promise<readonly string[]> {
    const key = toKey(id, field);
    const cached = this.#cache.get(key);
    if (cached && performance.now() < cached.untilMs) return cached.topics;
    const { subjects, topicSubjects } = await this.#schemas.listSubjects(
      id,
      field,
    );
    const topics = subjects.map(toTopic).filter((name) => isLogName(name));
    const isOwn = topics.includes(toSourceTopic(field.topic)) ||
      subjects.some((subject) => topicSubjects.includes(subject));
    if (isOwn) topics.unshift(field.topic);
    if (this.#cache.size >= CACHED_SCHEMAS_MAX) this.#cache.clear();
    const untilMs = performance.now() + CACHE_MS;
    if (subjects.length > 0) this.#cache.set(key, { topics, untilMs });
    return topics;
  }
}

/**
 * Returns the topic in a subject such as "orders-value" or "orders-shop.Order". A subject
 * that is only the name of a record counts as a topic of that name.
 */
function toTopic(subject: string): string {
  return subject.replace(/^:[^:]*:/, "").replace(/-[^-]*$/, "");
}

function toKey(id: SchemaId, { topic, role }: TopicField): string {
  return `${id} ${role} ${topic}`;
}

async function mayAccess(
  { access }: ProglogClient,
  action: "consume" | "produce",
  pattern: { readonly name: string; readonly isPrefix?: boolean },
): Promise<boolean> {
  const resource = { kind: "log", ...pattern } as const;
  return (await access.explain({ action, resource })).isAllowed;
}
