/** The URL fragments of the console's pages, and links to them. */
import type { ComponentChild } from "preact";
import { html } from "./view.ts";

/** A view, such as "#logs", and the log, topic, group or queue that it shows. */
export interface Route {
  readonly view: string;
  readonly path: string;
}

/** Parses a URL fragment such as "#logs/orders". */
export function parseRoute(hash: string): Route {
  const [view = "", ...segments] = decodeFragment(hash).split("/");
  return { view: view || "#cluster", path: segments.join("/") };
}

function decodeFragment(hash: string): string {
  try {
    return decodeURIComponent(hash);
  } catch (_) {
    return hash; // A typed URL may have a literal "%".
  }
}

/** Returns the fragment of a group's page. A group ID may have any character. */
export function formatGroupLink(name: string): string {
  return `#groups/${encodeURIComponent(name)}`;
}

/** Returns the topic that a log's name suggests: "orders" for "orders/7". */
export function stripPartition(log: string): string {
  return log.replace(/\/\d+$/, "");
}

/** Renders a link to the page of a topic. */
export function renderTopicLink(name: string): ComponentChild {
  return html`<a href="#topics/${name}" title=${name}>${name}</a>`;
}

/** Returns the fragment of the page of a partition's log. */
export function formatPartitionLink(topic: string, partition: number): string {
  return partition === 0 ? `#logs/${topic}` : `#logs/${topic}/${partition}`;
}

const TOPIC_TABS = ["Records", "Partitions", "Groups", "Settings"];

/** Renders the tabs of a topic. The records of a single partition are on its log's page. */
export function renderTopicTabs(
  { name, partitionCount }: {
    readonly name: string;
    readonly partitionCount: number;
  },
  currentTab: string,
): ComponentChild {
  const links = TOPIC_TABS.map((title) => {
    const tab = title.toLowerCase();
    const link = tab === "records" && partitionCount === 1
      ? `#logs/${name}`
      : `#topics/${name}:${tab}`;
    const current = tab === currentTab ? "page" : undefined;
    return html`<a href=${link} aria-current=${current}>${title}</a>`;
  });
  return html`<nav class="sections" aria-label="Topic">${links}</nav>`;
}
