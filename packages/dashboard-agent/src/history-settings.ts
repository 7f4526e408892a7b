// The settings by which an application records its history. They follow those that the dashboard has put into Redis.

import {
  fingerprintOf,
  HISTORY_DEFAULTS,
  type RecorderSettings,
  type SharedHistorySettings,
} from "tidegate-control";
import { historySecret } from "./runtime/host.ts";

const NO_SECRET =
  "this process's keys are left out of the history, because the dashboard requires hashed keys; set " +
  "TIDEGATE_HISTORY_SECRET to the dashboard's history.secret";

/** The Recorder writes no step that has expired, so this turns the history off. */
const KEEP_NOTHING = Number.NEGATIVE_INFINITY;

export class HistorySettings implements RecorderSettings {
  readonly secret = historySecret();
  /** The defaults apply until a dashboard sets others. Those stay if Redis loses them. */
  #requested: SharedHistorySettings = {
    ...HISTORY_DEFAULTS,
    keys: this.secret ? "hashed" : "plain",
  };
  /** No key is recorded until Redis has answered, since the dashboard may forbid that. */
  #keys: RecorderSettings["keys"] = "off";

  get keep(): number {
    return this.#requested.enabled ? this.#requested.keep : KEEP_NOTHING;
  }

  get keys(): RecorderSettings["keys"] {
    return this.#keys;
  }

  get problems(): string[] {
    return this.#requested.enabled && this.#lacksSecret() ? [NO_SECRET] : [];
  }

  /** Call it with each answer of Redis, even if that has no settings. */
  update(fromDashboard: Partial<SharedHistorySettings> | undefined): void {
    this.#requested = { ...this.#requested, ...fromDashboard };
    this.#keys = this.#lacksSecret() ? "off" : this.#requested.keys;
  }

  /** Hashed keys need a secret: the dashboard's, if it has one. With another, each key would have two hashes. */
  #lacksSecret(): boolean {
    if (this.#requested.keys !== "hashed") return false;
    const ours = fingerprintOf(this.secret);
    const required = this.#requested.fingerprint ?? ours;
    return ours === undefined || ours !== required;
  }
}
