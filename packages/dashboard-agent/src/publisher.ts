// Keeps the policies of an application published, and follows the dashboard's settings of the history.

import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import {
  fingerprintOf,
  HISTORY_DEFAULTS,
  type Problems,
  PUBLISH_EVERY_MS,
  type Publication,
  publish,
  type RecorderSettings,
  type SharedHistorySettings,
} from "tidegate-control";
import { systemTimers as timers, withoutOverlap } from "tidegate-control/base";
import type { CodePolicies } from "./code-policies.ts";
import { historySecret } from "./runtime/host.ts";

interface PublisherOptions {
  readonly redis: RedisCommands;
  readonly prefix: string;
  readonly code: CodePolicies;
  readonly problems: Problems;
  readonly facts: Pick<Publication, "application" | "hasHashTag" | "region">;
}

const NO_SECRET =
  "this process's keys are left out of the history, because the dashboard requires hashed keys; set " +
  "TIDEGATE_HISTORY_SECRET to the dashboard's history.secret";

export class Publisher {
  /** Changes in place. No key is recorded until Redis has answered, since the dashboard may forbid that. */
  readonly history: RecorderSettings = {
    ...HISTORY_DEFAULTS,
    keys: "off",
    secret: historySecret(),
  };
  readonly #options: PublisherOptions;
  #version: { of: object; json: string; sinceMs: number; dueMs: number } | undefined;
  /** The defaults apply until a dashboard sets others. Those stay if Redis loses them. */
  readonly #wanted: SharedHistorySettings = {
    ...HISTORY_DEFAULTS,
    keys: this.history.secret ? "hashed" : "plain",
  };

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  /** Call it every second. Calls Redis if the code has changed, or a heartbeat is due. Never rejects. */
  readonly publishIfDue = withoutOverlap(async () => {
    const { redis, prefix, code, problems, facts } = this.#options;
    const nowMs = timers.now();
    try {
      if (this.#version?.of !== code.published) {
        const json = JSON.stringify({
          format: 1,
          ...facts,
          ...code.published,
        } satisfies Publication);
        this.#version = { of: code.published, json, sinceMs: nowMs, dueMs: nowMs };
      }
      const { json, sinceMs, dueMs } = this.#version;
      if (nowMs < dueMs) return;
      Object.assign(this.#wanted, await publish(redis, prefix, { json, ageMs: nowMs - sinceMs }));
      this.#version.dueMs = nowMs + PUBLISH_EVERY_MS;
      const { enabled, keep, keys, fingerprint } = this.#wanted;
      const own = fingerprintOf(this.history.secret);
      // With another secret, each key would have two hashes.
      const lacksSecret = keys === "hashed" && (own === undefined || own !== (fingerprint ?? own));
      Object.assign(this.history, {
        keep: enabled ? keep : Number.NEGATIVE_INFINITY,
        keys: lacksSecret ? "off" : keys,
      });
      problems.set("applications", enabled && lacksSecret ? [NO_SECRET] : []);
    } catch (error) {
      // A short failure is no problem, and an outage is reported as that of the sync.
      const isOverdue = nowMs - (this.#version?.dueMs ?? 0) > PUBLISH_EVERY_MS;
      if (isOverdue && problems.of("sync").length === 0)
        problems.recur("applications", "", `cannot publish the policies: ${messageOf(error)}`);
    }
  });
}
