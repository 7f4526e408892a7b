// The counters ratelimit_service_rate_limit_*. envoyproxy/ratelimit joins the domain and the entries with dots, and its
// labels are the first three parts of that name, also if a dot stood within an entry.

import { toBytes } from "../../frontends/envoy/descriptor-key.ts";
import type { DescriptorRule } from "../../frontends/envoy/envoy-settings.ts";
import type { AnsweredRequest } from "../../frontends/envoy/rate-limit-service.ts";
import type { DescriptorEntry } from "../../frontends/envoy/read-request.ts";
import { findRule } from "../../frontends/envoy/rule-tree.ts";
import type { Metric } from "../../telemetry/exposition.ts";

const COUNTERS = {
  total_hits: "Hits of a rule.",
  within_limit: "Hits within the limit.",
  near_limit: "Hits within the limit, but above NEAR_LIMIT_RATIO of it.",
  over_limit: "Hits over the limit.",
  shadow_mode: "Hits over the limit that shadow mode allowed.",
};

type RuleCounts = Record<keyof typeof COUNTERS, number> & { labels: Record<string, string> };

/** Most names with callers' values. Further values are counted under the name of their rule. */
export const MAX_DETAILED = 2_000;
/** Most names of all kinds. Further ones are counted as "other". */
const MAX_NAMES = 10_000;
const MAX_NAME_LENGTH = 1_024;

export class RuleMetrics {
  readonly #series = new Map<string, RuleCounts>();
  readonly #nearRatio: number;
  #detailed = 0;

  /** @param nearLimit such as 0.8 or "80%". */
  constructor(nearLimit: number | string = 0.8) {
    this.#nearRatio =
      typeof nearLimit === "string" ? Number.parseFloat(nearLimit) / 100 : nearLimit;
  }

  count({ request, domain, calls }: AnsweredRequest, hasFailed: boolean): void {
    for (const [index, call] of calls.entries()) {
      if (call === undefined || call.kind === "refund") continue;
      const { entries } = request.descriptors[index]!;
      const rules: DescriptorRule[] = [];
      if (!call.request.limits) findRule(domain.tree, entries, rules);
      const series = this.#find(request.domain, entries, rules);
      const { decision, isDenied, alternative } = call;
      const isOver = isDenied || decision?.shadow || alternative === "exhausted";
      // Otherwise the denials of a budget, which have a cost of 0, would not show.
      const hits = call.hits || (isOver ? 1 : 0);
      series.total_hits += hits;
      if (hasFailed) continue;
      if (decision?.shadow) series.shadow_mode += hits;
      if (isOver) series.over_limit += hits;
      else {
        series.within_limit += hits;
        const { limit = 0, remaining = 0 } = decision ?? {};
        const above = limit - remaining - Math.floor(limit * this.#nearRatio);
        if (above > 0) series.near_limit += Math.min(hits, above);
      }
    }
  }

  *read(): Generator<Metric> {
    for (const [name, help] of Object.entries(COUNTERS) as [keyof typeof COUNTERS, string][]) {
      const used = [...this.#series.values()].filter((series) => series[name] > 0);
      const samples = used.map((series) => ({ labels: series.labels, value: series[name] }));
      yield { name: `ratelimit_service_rate_limit_${name}`, help, type: "counter", samples };
    }
  }

  /** @param rules the rule of each entry; none if Envoy has sent the limit. */
  #find(domain: string, entries: DescriptorEntry[], rules: DescriptorRule[]): RuleCounts {
    const isDetailed = rules.length === 0 || rules.at(-1)!.original?.isDetailed;
    const nameOf = (withValues: boolean) => {
      const parts = entries.slice(0, 2).map(({ key, value }, index) => {
        const { value: fixed = "", shared, original } = rules[index] ?? {};
        const isShown = withValues && !shared && (isDetailed || original?.showsValue);
        const shown = isShown ? value : toBytes(fixed);
        return shown === "" ? key : `${key}_${shown}`;
      });
      const whole = [domain, ...parts].join(".").slice(0, MAX_NAME_LENGTH);
      return Buffer.from(whole, "latin1")
        .toString()
        .replace(/\d{1,3}(\.\d{1,3}){3}|[:|]/g, (text) => text.replace(/\D/g, "_"))
        .split(".", 3)
        .join(".")
        .replace(/\.+$/, "");
    };
    const name = nameOf(true);
    const known = this.#series.get(name);
    if (known !== undefined) return known;
    const plain = nameOf(false);
    if (name === plain || this.#detailed === MAX_DETAILED) return this.#add(plain);
    this.#detailed += 1;
    return this.#add(name);
  }

  #add(wanted: string): RuleCounts {
    const name = this.#series.has(wanted) || this.#series.size < MAX_NAMES ? wanted : "other.other";
    if (this.#series.has(name)) return this.#series.get(name)!;
    const [domain, key1, key2] = name.split(".");
    const labels = { domain: domain!, key1: key1 ?? "", ...(key2 && { key2 }) };
    const counts = { total_hits: 0, within_limit: 0, near_limit: 0, over_limit: 0, shadow_mode: 0 };
    this.#series.set(name, { labels, ...counts });
    return this.#series.get(name)!;
  }
}
