// The current problems of a node, for the dashboard. Each is logged once when it begins.

import type { Logger } from "../base/logger.ts";
import type { Timers } from "../base/timers.ts";

/**
 * In display order. The dashboard collapses all problems but the first, and Envoy's lead because they disable limits.
 */
export const TOPICS = [
  "xds",
  "envoy",
  "forward-auth",
  "file",
  "applications",
  "restart",
  "changes",
  "version",
  "sync",
  "lost",
  "store",
  "clock",
  "save",
  "counts",
  "quota",
  "denials",
  "webhook",
] as const;
type Topic = (typeof TOPICS)[number];

/** A problem from recur() has ended if it has not recurred for this long. */
const RECUR_MS = 30_000;

export class Problems {
  readonly #byTopic = new Map<Topic, readonly string[]>();
  /** The start of each current problem, oldest first. */
  readonly #starts = new Map<string, string>();
  /** By topic and kind. */
  readonly #recurring = new Map<string, { topic: Topic; text: string; atMs: number }>();
  readonly #logger: Logger;
  readonly #timers: Pick<Timers, "now" | "timestamp">;

  constructor(logger: Logger, timers: Pick<Timers, "now" | "timestamp">) {
    this.#logger = logger;
    this.#timers = timers;
  }

  /** Like recur(), for a topic with only one kind of recurring problem. */
  reportRecurring(topic: Topic, text: string): void {
    this.recur(topic, "", text);
  }

  /** Reports a problem that ends by itself. Each kind keeps its first message while it recurs, to be logged once. */
  recur(topic: Topic, kind: string, text: string): void {
    const name = `${topic} ${kind}`;
    const earlier = this.#recurring.get(name);
    this.#recurring.set(name, { topic, text: earlier?.text ?? text, atMs: this.#timers.now() });
    if (earlier === undefined) this.set(topic, [...this.of(topic), text]);
  }

  /** Ends the problems that no longer recur. Call it every second, or more often. */
  expire(): void {
    for (const [name, { topic, text, atMs }] of this.#recurring) {
      if (this.#timers.now() - atMs <= RECUR_MS) continue;
      this.#recurring.delete(name);
      const remaining = this.of(topic).filter((other) => other !== text);
      this.set(topic, remaining);
    }
  }

  /** Replaces the problems of a topic. */
  set(topic: Topic, problems: readonly string[]): void {
    const before = this.of(topic);
    this.#byTopic.set(topic, problems);

    const ended = before.filter((problem) => !problems.includes(problem));
    for (const problem of ended) this.#starts.delete(problem);

    const begun = problems.filter((problem) => !before.includes(problem));
    for (const problem of begun) {
      this.#starts.set(problem, this.#timers.timestamp());
      this.#logger.warn({ topic }, problem);
    }

    if (before.length > 0 && problems.length === 0) {
      this.#logger.info({ topic, problem: before[0] }, "the problem is resolved");
    }
  }

  of(topic: Topic): readonly string[] {
    return this.#byTopic.get(topic) ?? [];
  }

  /** The start of the oldest problem. */
  get since(): string | undefined {
    return this.#starts.values().next().value;
  }

  all(): string[] {
    return TOPICS.flatMap((topic) => this.of(topic));
  }
}
