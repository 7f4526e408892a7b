// A call may check several keys, in several stores. If one of them was down, the combined decision must show that in
// its `source`, even if its numbers come from a healthy store.

import { type Decision, isCounted, type Source } from "./decision.ts";

/** The sources of decisions that were made while the store was down, from the most to the least permissive. */
const DEGRADED_SOURCES: readonly Source[] = ["fail-open", "fallback", "fail-closed"];

/**
 * Gives a combined decision the most permissive degraded source of its parts. It keeps its own source if that already
 * shows an outage or overload.
 */
export function withDegraded(decision: Decision, parts: readonly Decision[]): Decision {
  if (decision.source === "fallback" || !isCounted(decision)) return decision;

  // For speed: nearly always, all parts have the same healthy source.
  if (haveOnlySource(parts, decision.source)) return decision;

  for (const source of DEGRADED_SOURCES) {
    if (hasSource(parts, source)) return { ...decision, source };
  }
  return decision;
}

function haveOnlySource(parts: readonly Decision[], only: Source): boolean {
  for (const { source } of parts) {
    if (source !== only) return false;
  }
  return true;
}

function hasSource(parts: readonly Decision[], wanted: Source): boolean {
  for (const { source, allowed } of parts) {
    // A shadow policy allows even when it fails closed. It must not make a denial by a limit look like an outage.
    const effectiveSource = source === "fail-closed" && allowed ? "fail-open" : source;
    if (effectiveSource === wanted) return true;
  }
  return false;
}
