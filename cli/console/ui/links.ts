/** The URL fragments of the console's pages, and links to them. */
import type { ComponentChild } from "preact";
import {
  describePartition,
  type Partition,
} from "../../../core/text/vocabulary.ts";
import { html } from "./view.ts";

/** A view, such as "#topics", and the topic, group or queue that it shows. */
export interface Route {
  readonly view: string;
  readonly path: string;
}

/** Parses a URL fragment such as "#topics/orders". */
export function parseRoute(hash: string): Route {
  const [view = "", ...segments] = decodeFragment(splitFragment(hash).page)
    .split("/");
  return { view: view || "#overview", path: segments.join("/") };
}

/**
 * Splits a fragment such as "#topics/orders?search=plums" at its "?". Only the pages of
 * topics have parameters, because the names on other pages may contain that character.
 */
export function splitFragment(
  hash: string,
): { page: string; parameters: string } {
  const [, page = hash, parameters = ""] =
    /^(#(?:topics|logs)\/[^?]*)\?(.*)$/s.exec(hash) ?? [];
  return { page, parameters };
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

/** Renders a link to the page of a topic. */
export function renderTopicLink(name: string): ComponentChild {
  return html`<a href="#topics/${name}" title=${name}>${name}</a>`;
}

/** Returns the fragment of the page of a partition's log. */
export function formatPartitionLink(topic: string, partition: number): string {
  return partition === 0 ? `#logs/${topic}` : `#logs/${topic}/${partition}`;
}

/** Renders a link to the page of a partition, such as "partition 1 of topic orders". */
export function renderPartitionLink(target: Partition): ComponentChild {
  const link = formatPartitionLink(target.topic, target.partition);
  const text = describePartition(target);
  return html`<a href=${link} title=${text}>${text}</a>`;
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
