// Reports the descriptors that match no rule, since their requests pass without a limit. A descriptor is a list of
// keys with values. Values may be secret or personal, so only keys are shown.

import { nearest, show } from "tidegate/internal/options";
import type { FrontendContext } from "../../frontend.ts";
import type { DescriptorRule } from "../envoy-settings.ts";
import type { DescriptorEntry } from "../read-request.ts";
import { type IndexedDomain, traceRules } from "../rule-tree.ts";

/** Clients may choose the keys, so the number of messages of each kind in a period is bounded, as is their size. */
const MAX_MESSAGES = 5;
const PERIOD_MS = 600_000;
const MAX_KEYS = 8;
const MAX_KEY_LENGTH = 64;

export class UnmatchedReport {
  readonly #context: FrontendContext;
  // What has been reported in this period. An id consists of the domain and the keys.
  readonly #problemsById = new Map<string, string>();
  readonly #loggedIds = new Set<string>();
  #periodEndMs = 0;

  constructor(context: FrontendContext) {
    this.#context = context;
  }

  add(domainName: string, domain: IndexedDomain, entries: readonly DescriptorEntry[]): void {
    this.#startPeriodIfDue();

    const { matched, isKeyKnown } = traceRules(domain.tree, entries);
    const keys = entries.slice(0, MAX_KEYS).map(({ key }) => key.slice(0, MAX_KEY_LENGTH));
    const id = `${domainName} ${keys}`;

    if (isKeyKnown) {
      // Rules for only some values are common, so an unknown value gets just one line in the log.
      if (this.#loggedIds.has(id) || this.#loggedIds.size >= MAX_MESSAGES) return;
      this.#loggedIds.add(id);
      this.#context.logger.info({}, describeUnmatched(domainName, domain, keys, matched));
      return;
    }

    // An unknown key is probably a mistake. The dashboard shows it for as long as it recurs.
    if (!this.#problemsById.has(id) && this.#problemsById.size >= MAX_MESSAGES) return;
    const message =
      this.#problemsById.get(id) ?? describeUnmatched(domainName, domain, keys, matched);
    this.#problemsById.set(id, message);
    this.#context.node.control.problems.recur("envoy", id, message);
  }

  #startPeriodIfDue(): void {
    const { timers } = this.#context;
    if (timers.now() < this.#periodEndMs) return;

    this.#problemsById.clear();
    this.#loggedIds.clear();
    this.#periodEndMs = timers.now() + PERIOD_MS;
  }
}

function describeUnmatched(
  domainName: string,
  domain: IndexedDomain,
  keys: readonly string[],
  matched: readonly DescriptorRule[],
): string {
  const unmatchedKey = keys[matched.length] ?? "";
  return (
    `a descriptor with the keys ${formatKeys(keys)} matches no rule of the domain ${show(domainName)}, ` +
    `so it has no limit; ${describeNearestRule(domain, matched, unmatchedKey)}`
  );
}

/** @param matched the rules of the entries before the one with `unmatchedKey`. */
function describeNearestRule(
  domain: IndexedDomain,
  matched: readonly DescriptorRule[],
  unmatchedKey: string,
): string {
  const lastMatched = matched.at(-1);
  const nextRules =
    lastMatched === undefined ? domain.descriptors : (lastMatched.descriptors ?? []);
  const nextKeys = [...new Set(nextRules.map((rule) => rule.key))];
  if (nextKeys.includes(unmatchedKey))
    return `the rules for ${show(unmatchedKey)} are for other values`;

  const keys = matched.map((rule) => rule.key);
  const suggestion = nearest(unmatchedKey, nextKeys) ?? nextKeys[0];
  if (suggestion !== undefined) keys.push(suggestion);

  if (keys.length === 0) return "the domain has no rules";
  return `the nearest rule has the keys ${formatKeys(keys)}: correct the keys, or add a rule without a limit`;
}

function formatKeys(keys: readonly string[]): string {
  return `[${keys.map((key) => show(key)).join(", ")}]`;
}
