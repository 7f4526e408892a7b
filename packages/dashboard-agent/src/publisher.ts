// Keeps the policies of a limiter published, and follows the dashboard's settings of the history.

import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import { type Problems, PUBLISH_EVERY_MS, type Publication, publish } from "tidegate-control";
import { systemTimers as timers, withoutOverlap } from "tidegate-control/base";
import type { CodePolicies } from "./code-policies.ts";
import type { HistorySettings } from "./history-settings.ts";

interface PublisherOptions {
  readonly redis: RedisCommands;
  readonly prefix: string;
  readonly code: CodePolicies;
  readonly problems: Problems;
  /** Receives the settings that Redis returns for each heartbeat. */
  readonly history: HistorySettings;
  readonly facts: Pick<Publication, "application" | "hasHashTag" | "region">;
}

/** One state of the application's policies. */
interface Version {
  readonly source: CodePolicies["published"];
  readonly json: string;
  readonly sinceMs: number;
  heartbeatDueMs: number;
}

export class Publisher {
  readonly #options: PublisherOptions;
  #version: Version | undefined;

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  /** Call it every second. Calls Redis if the code has changed, or a heartbeat is due. Never rejects. */
  readonly publishIfDue = withoutOverlap(async () => {
    const { redis, prefix, problems, history } = this.#options;
    const nowMs = timers.now();
    try {
      const version = this.#updateVersion(nowMs);
      if (nowMs < version.heartbeatDueMs) return;

      const settings = await publish(redis, prefix, {
        json: version.json,
        ageMs: nowMs - version.sinceMs,
      });
      version.heartbeatDueMs = nowMs + PUBLISH_EVERY_MS;
      history.update(settings);
      problems.set("applications", history.problems);
    } catch (error) {
      this.#reportFailure(error, nowMs);
    }
  });

  /** Starts a new version if the code has changed its policies. Returns the current one. */
  #updateVersion(nowMs: number): Version {
    const { code, facts } = this.#options;
    const source = code.published;
    if (this.#version?.source === source) return this.#version;

    const publication: Publication = { format: 1, ...facts, ...source };
    this.#version = {
      source,
      json: JSON.stringify(publication),
      sinceMs: nowMs,
      heartbeatDueMs: nowMs,
    };
    return this.#version;
  }

  /** A short failure is no problem, and an outage is already reported as a failure to sync. */
  #reportFailure(error: unknown, nowMs: number): void {
    const { problems } = this.#options;
    const isOverdue = nowMs - (this.#version?.heartbeatDueMs ?? 0) > PUBLISH_EVERY_MS;
    if (isOverdue && problems.of("sync").length === 0) {
      problems.reportRecurring("applications", `cannot publish the policies: ${messageOf(error)}`);
    }
  }
}
