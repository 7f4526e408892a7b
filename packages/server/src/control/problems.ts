// The current problems of a node, for the dashboard. Each is logged once when it begins.

import type { Logger } from "../telemetry/logger.ts";

export const TOPICS = ["file", "restart", "changes", "sync", "save", "quota"] as const;
type Topic = (typeof TOPICS)[number];

export class Problems {
  readonly #byTopic = new Map<Topic, readonly string[]>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Replaces the problems of a topic. */
  set(topic: Topic, problems: readonly string[]): void {
    const before = this.of(topic);
    this.#byTopic.set(topic, problems);
    for (const problem of problems) {
      if (!before.includes(problem)) this.#logger.warn({ topic }, problem);
    }
    if (before.length > 0 && problems.length === 0) {
      this.#logger.info({ topic, problem: before[0] }, "the problem has ended");
    }
  }

  of(topic: Topic): readonly string[] {
    return this.#byTopic.get(topic) ?? [];
  }

  all(): string[] {
    return TOPICS.flatMap((topic) => this.of(topic));
  }
}
