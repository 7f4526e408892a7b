// An interval is ten seconds of one node's traffic and events: the unit in which a node adds to the history.

import { createHmac } from "node:crypto";
import { countedKey } from "tidegate/internal/options";
import { inSlices, mapSteps } from "../base/slices.ts";
import type { Timers } from "../base/timers.ts";
import { TALLY_KEYS, trimKeys } from "../traffic/key-rankings.ts";
import type { PolicyTally } from "../traffic/tally.ts";
import { EMPTY, type Span, type Step } from "./step.ts";
import { unpack } from "./step-codec.ts";

export interface Interval {
  /** Rises with each interval of a process. */
  readonly sequence: number;
  /** Its start, which decides the steps that it belongs to. */
  readonly sinceMs: number;
  /** A step with only the tallies. It is packed, to save memory, if it must wait behind another interval. */
  readonly traffic: Promise<Step | string>;
  /** The spans stay unpacked, so that an outage can still be marked as over while the interval waits. */
  readonly spans: readonly Span[];
}

/** In an application, these change when the dashboard publishes others. */
export interface RecorderSettings {
  /** In milliseconds. */
  readonly keep: number;
  readonly keys: "plain" | "hashed" | "off";
  /** Required if the keys are hashed. */
  readonly secret?: string | undefined;
}

export async function unpackTraffic(interval: Interval): Promise<Step> {
  const traffic = await interval.traffic;
  return typeof traffic === "string" ? unpack(traffic) : traffic;
}

/** Returns a step with the tallies of an interval, and only those of their keys that the history may keep. */
export async function toStoredTraffic(
  tallies: readonly PolicyTally[],
  sinceMs: number,
  { settings, timers }: { readonly settings: RecorderSettings; readonly timers: Timers },
): Promise<Step> {
  const converted = mapSteps(tallies, (tally) => {
    const topKeys = settings.keys === "off" ? [] : trimKeys(tally, TALLY_KEYS).keys;
    const keys = topKeys.map((keyTally) => ({
      ...keyTally,
      key: toStoredKey(keyTally.key, settings),
      sinceMs: keyTally.denials === undefined ? undefined : sinceMs,
    }));
    return { ...tally, keys };
  });
  return { ...EMPTY, tallies: await inSlices(converted, timers) };
}

export function toStoredKey(key: string, { keys, secret }: RecorderSettings): string {
  if (keys !== "hashed") return countedKey(key);
  const digest = createHmac("sha256", secret!).update(countedKey(key)).digest("hex");
  return `hash:${digest.slice(0, 16)}`;
}
