// Names the descriptors that match no rule, since their requests pass without a limit. Values may be secret or
// personal, so only keys are shown.

import { nearest, show } from "tidegate/internal/options";
import type { FrontendContext } from "../frontend.ts";
import type { DescriptorRule } from "./envoy-settings.ts";
import type { IndexedDomain } from "./descriptor-calls.ts";
import type { DescriptorEntry } from "./read-request.ts";
import { findMismatch } from "./rule-tree.ts";

/** Callers may choose keys. So a period names only this many descriptors with a wrong key, and as many others. */
const MAX_NAMED = 5;
const PERIOD_MS = 600_000;
const MAX_KEYS = 8;
const MAX_KEY_LENGTH = 64;

export function createUnmatchedReport({ timers, logger, node }: FrontendContext) {
  /** The messages of this period, by domain and keys. */
  const [ofKeys, ofValues] = [new Map<string, string>(), new Map<string, string>()];
  let endMs = 0;
  return (name: string, domain: IndexedDomain, entries: readonly DescriptorEntry[]): void => {
    if (timers.now() >= endMs) {
      for (const messages of [ofKeys, ofValues]) messages.clear();
      endMs = timers.now() + PERIOD_MS;
    }
    const { matched, hasKey } = findMismatch(domain.tree, entries);
    const keys = entries.slice(0, MAX_KEYS).map(({ key }) => key.slice(0, MAX_KEY_LENGTH));
    const shape = `${name} ${keys}`;
    const messages = hasKey ? ofValues : ofKeys;
    if (!messages.has(shape)) {
      if (messages.size >= MAX_NAMED) return;
      const sent = `a descriptor with the keys ${list(keys)} matches no rule of the domain ${show(name)}`;
      messages.set(
        shape,
        `${sent}, so it has no limit; ${describeNearest(domain, matched, keys[matched.length] ?? "")}`,
      );
      // Rules for only some values are common, so this is no problem for the dashboard.
      if (hasKey) logger.info({}, messages.get(shape)!);
    }
    if (!hasKey) node.control.problems.recur("envoy", shape, messages.get(shape)!);
  };
}

/** @param matched the rules of the entries before the one with this key. */
function describeNearest(
  domain: IndexedDomain,
  matched: readonly DescriptorRule[],
  key: string,
): string {
  const { descriptors = [] } = matched.at(-1) ?? domain;
  const candidates = [...new Set(descriptors.map((rule) => rule.key))];
  if (candidates.includes(key)) return `the rules for ${show(key)} are for other values`;
  const keys = [
    ...matched.map((rule) => rule.key),
    nearest(key, candidates) ?? candidates[0] ?? [],
  ].flat();
  const remedy = "correct the keys, or add a rule without a limit";
  return keys.length === 0
    ? "the domain has no rules"
    : `the nearest rule has the keys ${list(keys)}: ${remedy}`;
}

const list = (keys: readonly string[]) => `[${keys.map((key) => show(key)).join(", ")}]`;
