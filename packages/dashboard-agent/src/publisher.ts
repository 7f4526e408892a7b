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

/** One state of the application's policies. */
interface Version {
  readonly source: CodePolicies["published"];
  readonly json: string;
  readonly sinceMs: number;
  heartbeatDueMs: number;
}

export class Publisher {
  /** The settings of the Recorder. No key is recorded until Redis has answered, since the dashboard may forbid that. */
  readonly history: { -readonly [Name in keyof RecorderSettings]: RecorderSettings[Name] } = {
    keep: HISTORY_DEFAULTS.keep,
    keys: "off",
    secret: historySecret(),
  };
  readonly #options: PublisherOptions;
  #version: Version | undefined;
  /** The defaults apply until a dashboard sets others. Those stay if Redis loses them. */
  #requested: SharedHistorySettings = {
    ...HISTORY_DEFAULTS,
    keys: this.history.secret ? "hashed" : "plain",
  };

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  /** Call it every second. Calls Redis if the code has changed, or a heartbeat is due. Never rejects. */
  readonly publishIfDue = withoutOverlap(async () => {
    const { redis, prefix } = this.#options;
    const nowMs = timers.now();
    try {
      const version = this.#updateVersion(nowMs);
      if (nowMs < version.heartbeatDueMs) return;

      const settings = await publish(redis, prefix, {
        json: version.json,
        ageMs: nowMs - version.sinceMs,
      });
      version.heartbeatDueMs = nowMs + PUBLISH_EVERY_MS;
      this.#applySettings(settings);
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

  #applySettings(fromDashboard: Partial<SharedHistorySettings> | undefined): void {
    this.#requested = { ...this.#requested, ...fromDashboard };
    const { enabled, keep, keys, fingerprint } = this.#requested;

    // With another secret than the dashboard's, each key would have two hashes.
    const ourFingerprint = fingerprintOf(this.history.secret);
    const hasRightSecret =
      ourFingerprint !== undefined && ourFingerprint === (fingerprint ?? ourFingerprint);
    const lacksSecret = keys === "hashed" && !hasRightSecret;

    // The Recorder writes no step that has expired, so this turns the history off.
    this.history.keep = enabled ? keep : Number.NEGATIVE_INFINITY;
    this.history.keys = lacksSecret ? "off" : keys;
    this.#options.problems.set("applications", enabled && lacksSecret ? [NO_SECRET] : []);
  }

  /** A short failure is no problem, and an outage is already reported as a failure to sync. */
  #reportFailure(error: unknown, nowMs: number): void {
    const { problems } = this.#options;
    const isOverdue = nowMs - (this.#version?.heartbeatDueMs ?? 0) > PUBLISH_EVERY_MS;
    if (isOverdue && problems.of("sync").length === 0) {
      problems.recur("applications", "", `cannot publish the policies: ${messageOf(error)}`);
    }
  }
}
